"""Reads the public parts of PEM files."""

import base64
import re
from pathlib import Path
from typing import List

from .host import read
from .tree import digest

CERTIFICATE = re.compile(b"-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----")
# In DER: the tag of the optional version, and the OID of authorityKeyIdentifier.
VERSION_TAG = 0xA0
AUTHORITY_KEY = bytes.fromhex("0603551d23")


def content(path: Path) -> bytes:
    """Empty for an absent file, which the check of the configuration names, and for a directory."""
    return b"" if path.is_dir() else read(path) or b""


def public_part(pem: bytes) -> str:
    return "\n".join(found[0].decode("ascii", "ignore") for found in CERTIFICATE.finditer(pem))


def issuer(pem: bytes) -> str:
    """Identifies the CA at the top of a chain by its name and key. Empty if that is unknown."""
    try:
        der = base64.b64decode(CERTIFICATE.findall(pem)[-1])
        signed = values(values(der)[0])[0]
        name = values(signed)[3 if signed[0] == VERSION_TAG else 2]
        key = values(signed.partition(AUTHORITY_KEY)[2])[:1]
    except (IndexError, ValueError):
        return ""
    return digest(b"".join([name, *key]))[:8]


def values(der: bytes) -> List[bytes]:
    """The contents of consecutive DER elements."""
    found = []
    while der:
        start = 2
        length = der[1]
        if length > 0x80:
            start += length - 0x80
            length = int.from_bytes(der[2:start], "big")

        found.append(der[start:start + length])
        der = der[start + length:]
    return found
