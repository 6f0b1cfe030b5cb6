"""Keeps a site from replacing a host's settings that its owner has never seen."""

import re
from typing import Dict, List, Optional, Sequence, Set

from . import unit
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


def refuse_node_without_routes(service: Service) -> None:
    if service.role == "node" and "alertmanager.yml" not in service.files:
        if not unit.is_in_use("node"):
            raise Failure(
                "a new node needs node/alertmanager.yml in the site. Copy that file there, with "
                "the files that it refers to, and run `tocsin site` again."
            )


def refuse_unknown_settings(service: Service, files: Dict[str, str], flags: Sequence[str]) -> None:
    """`files` and `flags` are the changes of a plan."""
    applied = (read(REVISION) or b"").decode().strip()
    if applied in service.revisions or not unit.is_in_use(service.role):
        return

    def replaces_settings(name: str) -> bool:
        is_edit = files[name] == "change" and name not in CERTIFICATE_FILES
        return is_edit and settings(read(CONFIG / name)) != settings(service.files.get(name))

    # An older copy would also bring back old certificates and deleted files.
    differing = [f"{CONFIG}/{name}" for name in sorted(files) if applied or replaces_settings(name)]
    differing += [line.partition(" ")[2] for line in flags]
    if not differing:
        return

    cause = (
        f"Another copy of the site, of {applied}, was applied to this host. Get that copy"
        if applied
        else "This site was never applied to this host. Take the host's files into the site "
        "(web.yml, access.yml, lb.yml, /etc/default/tocsin-node, and the others into node/), run "
        "`tocsin site`, and confirm what is left of the differences in the same way"
    )
    raise Failure(
        f"the site differs from this host in: {', '.join(differing)}. To overwrite the host's "
        f"settings, add -e tocsin_overwrite=true; --check then shows the changes. {cause}."
    )


def settings(content: Optional[bytes]) -> List[bytes]:
    return [line for line in (content or b"").splitlines() if not line.startswith(b"#")]
