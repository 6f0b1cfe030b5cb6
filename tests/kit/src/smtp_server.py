"""A mail server for tests.

Prints "listening" as the first line, then one line of JSON per mail. Needs Debian's python3-aiosmtpd.
"""
import argparse
import asyncio
import email
import email.policy
import hashlib
import hmac
import json
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult, LoginPassword

parser = argparse.ArgumentParser()
parser.add_argument("--port", type=int, required=True)
parser.add_argument("--tls", choices=["none", "starttls", "implicit"], default="none")
parser.add_argument("--cert")
parser.add_argument("--key")
parser.add_argument("--client-ca", help="who signs the certificates that clients must show")
parser.add_argument("--only-helo", action="store_true", help="knows no EHLO")
parser.add_argument("--auth", default="", help="mechanisms offered, comma separated")
parser.add_argument("--refuse", action="append", default=[], help="ADDRESS=REPLY, answered to RCPT")
parser.add_argument("--greylist", action="append", default=[], help="an address that is postponed once for each time it is given")
parser.add_argument("--size-max", type=int, default=32 << 20, help="bytes of a mail")
parser.add_argument("--recipients-max", type=int, default=100, help="as many may one mail have")
parser.add_argument("--recipients-reply", default="452 too many recipients")
parser.add_argument("--no-smtputf8", action="store_true")
parser.add_argument("--busy-at", choices=["greeting", "rcpt", "data"], help="where a third connection is refused; no mail is accepted before that")
parser.add_argument("--data-delay", type=float, default=0, help="seconds until a mail is accepted")
parser.add_argument("--refuse-data", default="", help="answered to the final dot")
parser.add_argument("--hang", choices=["", "greeting", "mail", "data"], default="")
options = parser.parse_args()

SECRET = b"open sesame"


def authenticate(server, session, envelope, mechanism, data):
    good = isinstance(data, LoginPassword) and data.login == b"user" and data.password == b"pass word"
    session.mechanism = mechanism
    return AuthResult(success=good, handled=False)


def client_name(session):
    """The common name of the certificate that the client has shown, without STARTTLS None."""
    shown = (session.ssl or {}).get("peercert") or {}
    return dict(pair for names in shown.get("subject", ()) for pair in names).get("commonName")


class Limit:
    """Admits two connections at a time."""

    admitted = set()
    refusals = 0
    reached = asyncio.Event()

    @classmethod
    def refuses(cls, server, step):
        if step != options.busy_at:
            return False

        if len(cls.admitted - {server}) < 2:
            cls.admitted.add(server)
            return False

        cls.refusals += 1
        cls.reached.set()
        return True


class Handler:
    async def auth_CRAM__MD5(self, server, args):
        challenge = "<1896.697170952@postoffice.example.org>"
        answer = await server.challenge_auth(challenge)
        name, digest = answer.rsplit(b" ", 1)
        expected = hmac.new(SECRET, challenge.encode(), hashlib.md5).hexdigest().encode()
        server.session.mechanism = "CRAM-MD5"
        return AuthResult(success=(name, digest) == (b"user", expected), handled=False, auth_data=name)

    async def auth_XOAUTH2(self, server, args):
        good = await server.challenge_auth("") == b"user=app\x01auth=Bearer good\x01\x01"
        if not good:
            await server.challenge_auth('{"status":"401"}')
        server.session.mechanism = "XOAUTH2"
        return AuthResult(success=good, handled=False, auth_data="app")

    async def handle_MAIL(self, server, session, envelope, address, mail_options):
        if options.hang == "mail":
            await asyncio.sleep(3600)
        envelope.mail_from = address
        envelope.mail_options.extend(mail_options)
        return "250 OK"

    async def handle_RCPT(self, server, session, envelope, address, rcpt_options):
        if Limit.refuses(server, "rcpt"):
            return "450 4.7.1 too many connections"
        for refused in options.refuse:
            name, reply = refused.split("=", 1)
            if name == address:
                return reply
        if address in options.greylist:
            options.greylist.remove(address)
            return "450 greylisted"
        if len(envelope.rcpt_tos) >= options.recipients_max:
            return options.recipients_reply
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        if options.hang == "data":
            await asyncio.sleep(3600)
        if Limit.refuses(server, "data"):
            return "432 4.3.2 busy"
        await asyncio.sleep(options.data_delay)
        if options.busy_at:
            await Limit.reached.wait()
            Limit.admitted.discard(server)
        if options.refuse_data:
            return options.refuse_data
        mail = email.message_from_bytes(envelope.original_content, policy=email.policy.default)
        parts = [part for part in mail.walk() if not part.is_multipart()]
        seen = {
            "subject": str(mail["Subject"]),
            "headers": {name: str(value) for name, value in mail.items()},
            "parts": {part.get_content_type(): part.get_content() for part in parts},
            "from": envelope.mail_from,
            "options": envelope.mail_options,
            "to": envelope.rcpt_tos,
            "refusals": Limit.refusals,
            "hello": session.host_name,
            "version": session.ssl["cipher"][1] if session.ssl else None,
            "client": client_name(session),
            "tls": session.ssl is not None or options.tls == "implicit",
            "mechanism": getattr(session, "mechanism", None),
            "mail": envelope.original_content.decode("latin-1"),
        }
        print(json.dumps(seen), flush=True)
        return "250 taken"


class Server(SMTP):
    async def _handle_client(self):
        if options.hang == "greeting":
            await asyncio.sleep(3600)
        if Limit.refuses(self, "greeting"):
            await self.push("421 busy")
            self.transport.close()
            return
        await super()._handle_client()

    async def smtp_EHLO(self, hostname):
        if options.only_helo:
            await self.push("502 command not implemented")
        else:
            await super().smtp_EHLO(hostname)


async def main():
    context = None
    if options.tls != "none":
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(options.cert, options.key)
        if options.client_ca:
            context.load_verify_locations(options.client_ca)
            context.verify_mode = ssl.CERT_REQUIRED
    offered = [name for name in options.auth.split(",") if name]
    settings = {"enable_SMTPUTF8": not options.no_smtputf8, "hostname": "test.example.org", "data_size_limit": options.size_max}
    if options.tls == "starttls":
        settings["tls_context"] = context
    if offered:
        known = {"LOGIN", "PLAIN", "CRAM-MD5", "XOAUTH2"}
        settings |= {
            "authenticator": authenticate,
            "auth_required": True,
            "auth_require_tls": False,
            "auth_exclude_mechanism": sorted(known - set(offered)),
        }
    else:
        settings["auth_exclude_mechanism"] = ["LOGIN", "PLAIN", "CRAM-MD5", "XOAUTH2"]
    loop = asyncio.get_running_loop()
    implicit = context if options.tls == "implicit" else None
    await loop.create_server(
        lambda: Server(Handler(), **settings), "127.0.0.1", options.port, ssl=implicit
    )
    print("listening", flush=True)
    # The parent's end of the pipe is the server's life.
    await loop.run_in_executor(None, sys.stdin.read)


asyncio.run(main())
