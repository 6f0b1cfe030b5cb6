"""Finds how doctor and amtool reach a service of this host, whatever its scheme."""

import http.client
import json
import re
import tempfile
from pathlib import Path
from typing import Iterator, List, Optional
from urllib.parse import urlsplit

from . import balancer, unit
from .endpoint import trusting
from .host import CONFIG, INSTALLED, STAGE, Json, read, run

AMTOOL_CONFIG = Path("/etc/amtool/config.yml")
HOST_LOGIN = CONFIG / "host-login.yml"
TIMEOUT_SECONDS = 5


class Contact:
    """Without a URL or HTTP settings, those of amtool's configuration apply."""

    def __init__(self, url: str = "", http_settings: Optional[Json] = None) -> None:
        self.url = url
        self.options: List[str] = []
        self.report: Json = {}

        if http_settings:
            self._file = tempfile.NamedTemporaryFile(buffering=0)
            self._file.write(json.dumps(http_settings).encode())
            self.options.append(f"--http.config.file={self._file.name}")

    def doctor(self, style: str) -> str:
        command = [INSTALLED, "doctor", f"--output={style}", f"--timeout={TIMEOUT_SECONDS}s"]
        return run([*command, *self.options, *filter(None, [self.url])]).stdout

    def amtool_options(self) -> List[str]:
        return self.options + ([f"--alertmanager.url={self.url}"] if self.url else [])


def find(role: str, address: str) -> Optional[Contact]:
    """The first contact that yields a health report."""
    if not unit.is_running(role):
        return None

    for contact in node_contacts(address) if role == "node" else balancer_contacts():
        contact.report = json.loads(contact.doctor("json") or "{}")
        if contact.report.get("node") or (role == "lb" and contact.report.get("balancer")):
            return contact
    return None


def local(url: str, **http_settings: Json) -> Contact:
    """The request does not leave this host, so the certificate need not fit."""
    return Contact(url, {"tls_config": {"insecure_skip_verify": True}, **http_settings})


def node_url() -> str:
    """Empty if the node does not respond."""
    staged = STAGE / "tocsin-setup"
    script = staged if staged.exists() else "/usr/sbin/tocsin-setup"
    return run(["sh", script, "--print-url"]).stdout.strip()


def node_contacts(address: str) -> Iterator[Contact]:
    url = urlsplit(node_url())
    if url.hostname:
        yield local(url.geturl())

        # Without a URL, doctor uses a site's login too, but asks this host's balancer first.
        if HOST_LOGIN.exists():
            contact = Contact(url.geturl())
            contact.options.append(f"--http.config.file={HOST_LOGIN}")
            yield contact

        # A login is in amtool's HTTP settings, which verify the certificate.
        text = (read(AMTOOL_CONFIG) or b"").decode(errors="replace")
        configured = re.findall(r"(?m)^alertmanager\.url: *[\"']?([^\s\"']+)", text)
        for host in [url.hostname, address, *(urlsplit(it).hostname for it in configured)]:
            if host:
                yield Contact(url._replace(netloc=balancer.join(host, url.port)).geturl())
    yield Contact()


def balancer_contacts() -> Iterator[Contact]:
    lines = run([INSTALLED, "lb", "setup", "--describe", CONFIG / "lb.yml"]).stdout.splitlines()
    described = dict(line.split("=", 1) for line in lines)

    if "stats" in described:
        url = f"{described['scheme']}://{local_address(described['stats'])}"
        token = run([INSTALLED, "lb", f"--config.file={CONFIG / 'lb.yml'}", "token"])
        if token.returncode == 0:
            yield local(url, authorization={"credentials": token.stdout.strip()})
        yield local(url)

    if "listen" in described:
        for scheme in ("https", "http"):
            yield local(f"{scheme}://{local_address(described['listen'])}")
    yield Contact()


def local_address(bind: str) -> str:
    host, port = balancer.split(bind)
    loopback = {"": "127.0.0.1", "*": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}
    return balancer.join(loopback.get(host, host), port)


def anonymous_status(base: str, path: str) -> Optional[int]:
    """None without a response. The demand for a client certificate counts as status 401."""
    url = urlsplit(base)
    connection = http.client.HTTPConnection(url.netloc, timeout=TIMEOUT_SECONDS)
    try:
        connection.connect()
        if url.scheme == "https":
            connection.sock = trusting("").wrap_socket(connection.sock)
        connection.request("GET", url.path + path)
        return connection.getresponse().status
    except (OSError, http.client.HTTPException) as error:
        return 401 if "CERTIFICATE" in str(getattr(error, "reason", "")) else None
    finally:
        connection.close()
