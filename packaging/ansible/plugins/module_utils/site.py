"""Keeps a site from replacing a host's settings that its owner has never seen, or its secrets."""

import re
import ssl
import tempfile
from typing import Dict, List, Optional, Sequence, Set

from . import leftovers, tree, unit
from .host import CONFIG, STAGE, Failure, read
from .service import Service

# The revision of the site that was last applied. tocsin-setup reads this file too.
REVISION = STAGE.parent / "site-revision"
CERTIFICATE_FILES = ("ca.crt", "tocsin.crt", "tocsin.key")
CERTIFICATE = re.compile(rb"(?s)-----BEGIN CERTIFICATE-----(.*?)-----END")


def refuse_foreign_authority(wanted: bytes) -> None:
    present = read(CONFIG / "ca.crt")
    if present is not None and not certificates(present) & certificates(wanted):
        raise Failure(
            "the site has another CA than this host, so nobody would trust its certificates. "
            'Use the original site, or see "If the site is lost" in the manual.'
        )


def certificates(pem: bytes) -> Set[bytes]:
    return {b"".join(body.split()) for body in CERTIFICATE.findall(pem)}


def require_secrets(files: tree.Files, token_hash: str) -> None:
    """Where the site's copy lacks a secret, the host must have the one that the site expects."""
    token = (read(CONFIG / "host.token") or b"").strip()
    lacking = []
    if "host.token" not in files and f"sha256:{tree.digest(token)}" != token_hash:
        lacking.append("token")
    if "tocsin.key" not in files and not has_key_of(files["tocsin.crt"]):
        lacking.append("key")

    if lacking:
        raise Failure(
            f"neither this host nor this copy of the site has the host's {' and '.join(lacking)}. "
            "Apply the site from the copy that has added the host or replaced the keys. If that "
            "copy is lost, run `tocsin site --replace-keys` in a copy that has ca.key."
        )


def has_key_of(certificate: bytes) -> bool:
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        file.write(certificate)
        try:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(file.name, str(CONFIG / "tocsin.key"), password="")
        except (FileNotFoundError, ssl.SSLError):
            return False
    return True


def applied_revision() -> str:
    """Empty if no site was ever applied to this host."""
    return (read(REVISION) or b"").decode().strip()


def refuse_superseded_files(service: Service) -> None:
    names = leftovers.superseded(service.files, service.ignored)
    if names:
        raise Failure(
            f"this copy of the site has an earlier content of {', '.join(names)} than the host. "
            "Git ignores such a file, so no pull updates it. Get the newer file, or delete yours "
            "to keep the host's. To go back to your content, add -e tocsin_overwrite=true."
        )


def refuse_node_without_routes(service: Service) -> None:
    if service.role == "node" and "alertmanager.yml" not in service.files:
        if not unit.is_in_use("node"):
            raise Failure(
                "a new node needs node/alertmanager.yml in the site. Copy that file there, with "
                "the files that it refers to, and run `tocsin site` again."
            )


def refuse_empty_folder(service: Service) -> None:
    """An empty node/ is more likely a submodule that was not fetched than a wish to delete all."""
    if service.role == "node" and service.leftovers and not service.site["has_own_files"]:
        raise Failure(
            f"the site's folder node is empty, so this run would delete "
            f"{', '.join(service.leftovers)}. If that is meant, add -e tocsin_delete=NAME."
        )


def refuse_unknown_settings(service: Service, files: Dict[str, str], flags: Sequence[str]) -> None:
    """`files` and `flags` are the changes of a plan."""
    applied = applied_revision()
    if applied in service.site["known_revisions"] or not unit.is_in_use(service.role):
        return

    def replaces_settings(name: str) -> bool:
        if name in service.leftovers:
            return True
        is_edit = files[name] == "change" and name not in CERTIFICATE_FILES
        return is_edit and settings(read(CONFIG / name)) != settings(service.files.get(name))

    # An older copy would also bring back old certificates and deleted files.
    differing = [f"{CONFIG}/{name}" for name in sorted(files) if applied or replaces_settings(name)]
    differing += [line.partition(" ")[2] for line in flags]
    if not differing:
        return

    cause = (
        f"Another copy of the site, with the revision {applied}, was applied to this host. Pull or "
        "get that copy, and run `tocsin site`. If you have pulled, the owner of that copy has yet "
        "to commit with `git add -A`, and to push"
        if applied
        else "This site was never applied to this host. Take the host's files into the site "
        "(web.yml, access.yml, lb.yml, /etc/default/tocsin-node, and the others into node/), and "
        "run `tocsin site`"
    )
    raise Failure(
        f"the site differs from this host in: {', '.join(differing)}. {cause}. To overwrite the "
        "host's settings instead, add -e tocsin_overwrite=true; --check then shows the changes."
    )


def settings(content: Optional[bytes]) -> List[bytes]:
    return [line for line in (content or b"").splitlines() if not line.startswith(b"#")]
