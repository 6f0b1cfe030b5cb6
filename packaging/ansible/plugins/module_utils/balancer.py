"""Reads a balancer's configuration, as `tocsin setup inspect` prints it, and its servers' state."""

import csv
import http.client
import socket
import ssl
from pathlib import Path
from typing import Callable, Dict, Iterator, List, Optional, Tuple

from . import certificates, tree, unit
from .endpoint import trusting
from .host import CONFIG, STAGE, Failure, Json, read

Locate = Callable[[Path], Path]

# Written by the plan.
FUTURE_CONFIG = STAGE / "lb.yml"
SERVERS = STAGE / "servers.json"

TIMEOUT_SECONDS = 3


def split(address: str) -> Tuple[str, str]:
    host, _, port = address.rpartition(":")
    return host.strip("[]"), port


def join(host: str, port: object) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def resolve(host: str) -> List[str]:
    try:
        return [str(found[4][0]) for found in socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)]
    except (socket.gaierror, UnicodeError):
        return []


def binds(section: Json) -> List[Json]:
    return [{"address": bind} if isinstance(bind, str) else bind for bind in section["bind"]]


def entrances(config: Json, locate: Locate) -> Iterator[Json]:
    """What each address demands of senders."""
    for frontend in config["frontends"]:
        for bind in binds(frontend):
            tls = bind.get("tls") or frontend.get("tls") or {}
            chain = certificates.content(locate(Path("/", tls["cert_file"]))) if tls else b""
            yield {
                "issuer": certificates.issuer(chain),
                "port": split(bind["address"])[1],
                "scheme": "https" if tls else "http",
                "login": "password" if frontend.get("basic_auth") else "",
                "certificate": tls.get("verify") == "required",
            }


def servers(backends: List[Json]) -> Iterator[Tuple[str, Json]]:
    """`BACKEND/SERVER`, and the server with the health check that applies."""
    for backend in backends:
        for server in backend["servers"]:
            name = f"{backend['name']}/{server['name']}"
            yield name, {"health_check": backend["health_check"], **server}


def describe(config: Json, locate: Locate, authorities: Json) -> Iterator[Json]:
    """The servers for `Endpoint.objection`. Adds their CA certificates to `authorities`."""
    for name, server in servers(config["backends"]):
        host, port = split(server["address"])
        tls = server.get("tls") or {}
        check = server["health_check"]
        prefix, is_usual_path, page = check["path"].partition("/-/")

        authority = authority_of(tls, locate)
        key = tree.digest(authority.encode()) if authority else ""
        authorities[key] = authority

        if not server["disabled"]:
            yield {
                "name": name,
                "hosts": [host, *resolve(host)],
                "port": port,
                "tls": bool(tls),
                "server_name": tls.get("server_name") or host,
                "authority": key,
                "has_certificate": bool(tls.get("cert_file")),
                "prefix": prefix if is_usual_path else None,
                "page": page.partition("?")[0],
                "statuses": statuses(server),
            }


def statuses(server: Json) -> List[int]:
    """The statuses that pass the health check; empty if the check makes no request."""
    if not server["check"] or server["health_check"]["mode"] != "http":
        return []
    ranges = [text.split("-") for text in server["health_check"]["expect"]]
    return [status for ends in ranges for status in range(int(ends[0]), int(ends[-1]) + 1)]


def authority_of(tls: Json, locate: Locate) -> str:
    """Only certificates, because the file may also hold a key. Empty without verification."""
    name = tls.get("verify") and (tls["ca_file"] or ssl.get_default_verify_paths().cafile)
    return certificates.public_part(certificates.content(locate(Path("/", name)))) if name else ""


def responding(config: Json, locate: Locate) -> List[str]:
    """The servers that would work with the nodes as they run now."""
    found = servers(config["backends"])
    return [name for name, server in found if not server["disabled"] and responds(server, locate)]


def responds(server: Json, locate: Locate) -> bool:
    host, port = split(server["address"])
    tls = server.get("tls")
    check = server["health_check"]
    connection = http.client.HTTPConnection(host, int(port), timeout=TIMEOUT_SECONDS)

    try:
        connection.connect()
        if tls:
            context = trusting(authority_of(tls, locate))
            if tls.get("cert_file"):
                files = [locate(Path("/", tls[key])) for key in ("cert_file", "key_file")]
                context.load_cert_chain(files[0], files[1], password="")
            name = tls.get("server_name") or host
            connection.sock = context.wrap_socket(connection.sock, server_hostname=name)

        headers = {"Host": check["host"] or server["address"]}
        connection.request(check["method"], check["path"], headers=headers)
        status = connection.getresponse().status
    except (OSError, ValueError, http.client.HTTPException):
        return False
    finally:
        connection.close()

    # A node with TLS answers plain HTTP with 400.
    return status in statuses(server) if statuses(server) else status != 400


def states(config: Json) -> Optional[Dict[str, Json]]:
    """The rows of `show stat` by `BACKEND/SERVER`; None without an admin socket."""
    if not config.get("admin_socket"):
        return None

    with socket.socket(socket.AF_UNIX) as admin:
        admin.settimeout(TIMEOUT_SECONDS)
        try:
            admin.connect(config["admin_socket"].get("path") or "/run/tocsin-lb/lb.sock")
        except FileNotFoundError:
            return None
        admin.sendall(b"show stat\n")
        rows = list(csv.DictReader(admin.makefile(encoding="utf-8")))
    return {f"{row['# pxname']}/{row['svname']}": row for row in rows}


def load(files: tree.Files) -> bool:
    """Installs files, and reloads a running balancer. Returns whether anything has changed."""
    before = {name: read(CONFIG / name) for name in tree.changes(files) if not name.endswith("/")}
    has_changed = tree.install(files)
    if not unit.is_running("lb") or not (has_changed or unit.has_unloaded_files("lb")):
        return has_changed

    try:
        unit.reload("lb")
    except Failure:
        # Only the running balancer notices a port that is taken. Its next start must still work.
        tree.install({name: content for name, content in before.items() if content is not None})
        unit.reload("lb")
        raise
    return True
