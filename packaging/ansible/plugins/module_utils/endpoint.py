"""What a node demands of its clients, and whether a balancer's server meets those demands."""

import contextlib
import ssl
from pathlib import Path
from typing import Callable, Optional
from urllib.parse import urlsplit

from . import certificates
from .host import CONFIG, Json
from .service import flag_value
from .tree import digest

# OpenSSL's X509_V_FLAG_PARTIAL_CHAIN: the balancer trusts any certificate in its CA file.
PARTIAL_CHAIN = 0x80000
HANDSHAKE_ROUNDS = 5


class Endpoint:
    def __init__(self, settings: Json, locate: Callable[[Path], Path]) -> None:
        web = settings["web"] if isinstance(settings["web"], dict) else {}
        access = settings["access"] if isinstance(settings["access"], dict) else None
        self.tls: Json = web.get("tls_server_config") or {}
        self.directory = (CONFIG / flag_value(settings, "web.config.file")).parent
        self.locate = locate

        listeners = [flag for flag in settings["flags"] if flag.startswith("--web.listen-address=")]
        self.ports = [flag.rpartition(":")[2] for flag in listeners] or ["9093"]

        external = urlsplit(flag_value(settings, "web.external-url")).path
        prefix = (flag_value(settings, "web.route-prefix") or external).strip("/")
        has_users = bool(web.get("basic_auth_users"))

        self.check_status = 401 if has_users and access is None else 200
        self.entrance: Json = {
            "port": self.ports[0],
            "scheme": "https" if self.tls.get("cert_file") or self.tls.get("cert") else "http",
            "prefix": f"/{prefix}" if prefix else "",
            "login": login_of_senders(has_users, access),
            "certificate": (self.tls.get("client_auth_type") or "").startswith("Require"),
            "issuer": certificates.issuer(self.pem("cert")),
        }

    def pem(self, key: str) -> bytes:
        file = self.tls.get(f"{key}_file")
        if file:
            return certificates.content(self.locate(self.directory / file))
        return str(self.tls.get(key) or "").encode()

    def differs_from(self, other: "Endpoint") -> bool:
        """Whether a balancer that works with one endpoint may fail with the other."""
        return (
            self.entrance != other.entrance
            or self.check_status != other.check_status
            or self.tls != other.tls
            or any(self.pem(key) != other.pem(key) for key in ("cert", "client_ca"))
        )

    def shown_entrance(self) -> Json:
        """For results, which only compare the prefix and must not show a flag's value."""
        prefix = self.entrance["prefix"]
        return {**self.entrance, "prefix": prefix and digest(prefix.encode())[:8]}

    def objection(self, server: Json, authorities: Json) -> Optional[str]:
        """Why a server of `balancer.describe` cannot use this node."""
        has_tls = self.entrance["scheme"] == "https"
        if has_tls != server["tls"]:
            advice = "add `tls` to the server" if has_tls else "remove the server's `tls`"
            return f"the node speaks {self.entrance['scheme']}; {advice} in lb/lb.yml"
        if self.entrance["certificate"] and not server["has_certificate"]:
            return "the node requires a client certificate; set the server's `tls.cert_file`"

        if server["statuses"]:
            if self.check_status not in server["statuses"] and server["prefix"] is not None:
                return f"add {self.check_status} to `health_check.expect` in lb/lb.yml"
            if self.check_status == 200 and server["prefix"] not in (None, self.entrance["prefix"]):
                return "begin `health_check.path` in lb/lb.yml with the node's route prefix"
            if self.check_status == 200 and server["page"] not in ("", "healthy", "ready"):
                return "end `health_check.path` in lb/lb.yml with /-/healthy"

        if server["authority"]:
            return self.distrust(authorities[server["authority"]], server["server_name"])
        return None

    def distrust(self, authority: str, name: str) -> Optional[str]:
        """Makes a handshake in memory, so that the key stays on the node."""
        node = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        try:
            files = [self.locate(self.directory / self.tls[it]) for it in ("cert_file", "key_file")]
            node.load_cert_chain(files[0], files[1], password="")
            balancer = trusting(authority)
        except (KeyError, TypeError, ValueError, OSError):
            # The check of the configuration names unusable files. Inline keys are not tried.
            return None

        to_node = ssl.MemoryBIO()
        to_balancer = ssl.MemoryBIO()
        client = balancer.wrap_bio(to_balancer, to_node, server_hostname=name)
        server = node.wrap_bio(to_node, to_balancer, server_side=True)
        try:
            for side in [client, server] * HANDSHAKE_ROUNDS:
                with contextlib.suppress(ssl.SSLWantReadError):
                    side.do_handshake()
        except (ssl.SSLError, ssl.CertificateError) as error:
            return (
                f"the node's certificate is refused ({getattr(error, 'verify_message', error)}); "
                f"it needs {name} in subjectAltName, and an issuer in the server's `ca_file`"
            )
        return None


def trusting(authority: str) -> ssl.SSLContext:
    """A client that verifies as the balancer does; without an authority, not at all."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if not authority:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        return context

    context.load_verify_locations(cadata=authority)
    context.verify_flags |= PARTIAL_CHAIN
    with contextlib.suppress(AttributeError):
        context.hostname_checks_common_name = False
    return context


def login_of_senders(has_users: bool, access: Optional[Json]) -> str:
    """`password`, `token`, or empty if senders need no login."""
    if access is None:
        return "password" if has_users else ""

    grants = [grant for grant in access.get("grants") or [] if isinstance(grant, dict)]
    sending = [grant for grant in grants if {"sender", "admin"} & set(grant.get("roles") or [])]
    if any(str(grant.get("anonymous")).lower() in ("true", "yes", "on") for grant in sending):
        return ""

    senders = [grant for grant in sending if "sender" in grant["roles"]] or sending
    return "password" if any(grant.get("users") for grant in senders) else "token"
