"""The part of record-stores that fills the store of the site `wonderland` with the data of direct clients."""

import base64
import contextlib
import http.client
import http.server
import json
import re
import socket
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ports import reserve_port

DOMAIN = "people.wonderland.lit"
HOST = "chat.wonderland.lit"
STAFF, GARDEN, CLUB = (f"{name}@rooms.wonderland.lit" for name in ("staff", "garden", "club"))
DESTROYED = "croquet@rooms.wonderland.lit"
PASSWORDS = {
    "dodo": "caucus race ä",
    "gryphon": "lobster quadrille",
    "lory": "older than you",
    "eaglet": "speak English",
}
WEBHOOK_TOKEN = "webhook-token-0123456789"
REFRESH_TOKEN = "refresh-token-of-the-duchess"
PHOTO = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
TIMEOUT_SECONDS = 60

CLIENTS = f"""  homeDomains: [wonderland.lit, {DOMAIN}]
  clients:
    openTo: ['*']
    domain: {DOMAIN}
    requireTls: false
    publicUrl: http://{HOST}
    guests: Invited
    accountsSecretRef: {{name: accounts, key: accounts}}
    oidc: {{issuer: "%s", clientId: chat}}
"""
OBJECTS = """---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: staff}
spec:
  serviceRef: {name: svc}
  affiliations: {entries: [{jid: alice@wonderland.lit, affiliation: Owner}]}
  config: {membersOnly: true}
  groups: [{name: birds, affiliation: Member}]
  title: staff
  bookmark: true
  webhooks: [{name: ci, nick: CI, tokenSecretRef: {name: accounts, key: token}}]
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: garden}
spec:
  serviceRef: {name: svc}
---
apiVersion: v1
kind: Secret
metadata: {name: accounts}
stringData: %s
"""


def output(*command: str | Path, stdin: bytes = b"") -> bytes:
    return subprocess.run(command, input=stdin, check=True, stdout=subprocess.PIPE).stdout


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def with_clients(binary: Path, manifests: str, issuer: str) -> str:
    """Adds direct clients and their rooms to the manifests of the site."""
    hashed = output(binary, "account", "hash", "eaglet", stdin=PASSWORDS["eaglet"].encode()).decode()
    secret = {"accounts": f"lory(birds):{PASSWORDS['lory']}\n{hashed}", "token": WEBHOOK_TOKEN}
    return manifests.replace("  homeDomains: [wonderland.lit]\n", CLIENTS % issuer) + OBJECTS % json.dumps(secret)


class Provider(http.server.HTTPServer):
    """An OpenID provider with one user. An authorization code is the nonce of its login."""

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), ProviderHandler)
        self.issuer = f"http://127.0.0.1:{self.server_port}"
        self.key = directory / "provider.key"
        output("openssl", "genrsa", "-out", self.key, "2048")
        modulus = output("openssl", "rsa", "-in", self.key, "-noout", "-modulus").decode().partition("=")[2]
        self.keys = {"keys": [{"kty": "RSA", "alg": "RS256", "e": "AQAB", "n": base64url(bytes.fromhex(modulus))}]}

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        threading.Thread(target=self.serve_forever).start()
        try:
            yield
        finally:
            self.shutdown()

    def id_token(self, nonce: str) -> str:
        claims = {"iss": self.issuer, "aud": "chat", "sub": "subject-1", "exp": int(time.time()) + 3600, "nonce": nonce}
        profile = {"preferred_username": "duchess", "groups": ["birds"]}
        signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims | profile))
        return f"{signed}.{base64url(output('openssl', 'dgst', '-sha256', '-sign', self.key, stdin=signed.encode()))}"


class ProviderHandler(http.server.BaseHTTPRequestHandler):
    server: Provider

    def do_GET(self) -> None:
        issuer = self.server.issuer
        endpoints = {"authorization_endpoint": "authorize", "token_endpoint": "token", "jwks_uri": "keys"}
        metadata = {"issuer": issuer} | {name: f"{issuer}/{path}" for name, path in endpoints.items()}
        self.respond(self.server.keys if self.path == "/keys" else metadata)

    def do_POST(self) -> None:
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        tokens = {"id_token": self.server.id_token(form.get("code", "")), "refresh_token": REFRESH_TOKEN}
        self.respond({"access_token": "access", "token_type": "bearer", **tokens})

    def respond(self, body: object) -> None:
        self.send_response_only(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


class Client:
    """An XMPP client that is logged in."""

    def __init__(self, port: int, name: str) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        self.unread = b""
        header = (
            f"<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='{DOMAIN}' "
            "version='1.0'>"
        )
        plain = base64.b64encode(f"\0{name}\0{PASSWORDS[name]}".encode()).decode()
        self.exchange(header, "</stream:features>")
        self.exchange(f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>", "<success")
        self.exchange(header, "</stream:features>")
        self.set("<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>")

    def exchange(self, xml: str, pattern: str) -> str:
        """Sends `xml`, and reads up to the end of the first match of `pattern`. Returns the match."""
        self.socket.sendall(xml.encode())
        while not (found := re.search(pattern.encode(), self.unread)):
            data = self.socket.recv(65536)
            if not data:
                raise ConnectionError(f"the stream ended before {pattern}: {self.unread!r}")
            self.unread += data
        self.unread = self.unread[found.end() :]
        return found[0].decode()

    def set(self, payload: str) -> None:
        response = self.exchange(f"<iq type='set' id='set'>{payload}</iq>", "<iq [^>]*id='set'[^>]*>")
        if "type='result'" not in response:
            raise RuntimeError(f"the node refused {payload}: {self.unread!r}")

    def join(self, room: str) -> None:
        self.exchange(f"<presence to='{room}/Dodo'><x xmlns='http://jabber.org/protocol/muc'/></presence>", "<subject")

    def post(self, room: str, text: str) -> None:
        self.exchange(f"<message type='groupchat' to='{room}'><body>{text}</body></message>", text)


class Site:
    """The listeners and the commands of one node."""

    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary = binary
        self.socket = directory / "wonderland.sock"
        self.c2s_port = reserve_port()
        self.http_port = reserve_port()
        # The connections stay open until the node stops, so that the store has a direct occupant.
        self.clients: list[Client] = []

    def flags(self) -> list[str]:
        return [f"--c2s=127.0.0.1:{self.c2s_port}", f"--http=127.0.0.1:{self.http_port}", f"--socket={self.socket}"]

    def run(self, *args: str, stdin: str = "") -> str:
        return output(self.binary, *args, "--socket", self.socket, stdin=stdin.encode()).decode()

    def query(self, *args: str) -> Any:
        return json.loads(self.run(*args, "--output", "json"))

    def request(self, path: str, body: str | None = None, **headers: str) -> http.client.HTTPMessage:
        """Sends a GET request, or a POST request with `body`, and returns the headers of the response."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.http_port, TIMEOUT_SECONDS)) as web:
            web.request("POST" if body else "GET", path, body, {"Host": HOST, "Origin": f"http://{HOST}", **headers})
            response = web.getresponse()
            if response.status >= http.client.BAD_REQUEST:
                raise RuntimeError(f"{path}: {response.status} {response.read()!r}")
            return response.headers

    def cookie(self, path: str, form: str | None = None, **headers: str) -> str:
        if form:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        return str(self.request(path, form, **headers)["Set-Cookie"]).partition(";")[0]


def record_dodo(site: Site) -> dict[str, Any]:
    """Acts as a direct user, and returns the account data that the user has stored."""
    dodo = Client(site.c2s_port, "dodo")
    site.clients.append(dodo)
    conference = "<conference xmlns='urn:xmpp:bookmarks:1' name='The club ☕' autojoin='true'>"
    dodo.set(
        f"<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'><item id='{CLUB}'>"
        f"{conference}<nick>Dodo</nick><password>open sesame</password></conference></item></publish></pubsub>"
    )
    photo = f"<PHOTO><TYPE>image/png</TYPE><BINVAL>{PHOTO}</BINVAL></PHOTO>"
    dodo.set(f"<vCard xmlns='vcard-temp'><FN>The Dodo</FN><NICKNAME>Dodo</NICKNAME>{photo}</vCard>")
    dodo.set("<query xmlns='jabber:iq:private'><note xmlns='urn:example:note'>all must have prizes</note></query>")
    for room in (STAFF, GARDEN, DESTROYED):
        dodo.join(room)
    dodo.post(STAFF, "from a direct user")
    invite = f"<invite to='eaglet@{DOMAIN}'><reason>come along</reason></invite>"
    dodo.exchange(f"<message to='{GARDEN}'><x xmlns='http://jabber.org/protocol/muc#user'>{invite}</x></message>", "")
    owner = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>"
    persistent = "<field var='muc#roomconfig_persistentroom'><value>1</value></field>"
    dodo.exchange(f"<iq type='set' id='form' to='{DESTROYED}'>{owner}{persistent}</x></query></iq>", "id='form'")
    site.run("destroy", DESTROYED, "--yes")
    return {
        "bookmarks": [[CLUB, "The club ☕", "true", "Dodo", "open sesame"], [STAFF, "staff", "true", None, None]],
        "vcard": {"FN": "The Dodo", "NICKNAME": "Dodo", "TYPE": "image/png", "BINVAL": PHOTO},
        "private": "all must have prizes",
    }


def record_company_login(site: Site, provider: Provider) -> dict[str, Any]:
    start = site.request("/oidc/login")
    query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(start["Location"]).query))
    callback = f"/oidc/callback?state={query['state']}&code={query['nonce']}"
    cookie = site.cookie(callback, Cookie=start["Set-Cookie"].partition(";")[0])
    created = site.query("app-password", "create", "duchess", "laptop")
    return {
        "issuer": provider.issuer,
        "keys": provider.keys,
        "cookie": cookie,
        "app password": created["secret"],
        "refresh token": REFRESH_TOKEN,
    }


def record(site: Site, provider: Provider) -> dict[str, Any]:
    """Uses each feature that stores data for direct clients, and returns the key `direct` of expect.json."""
    for name in ("dodo", "gryphon"):
        site.run("account", "add", name, "--groups", "birds", stdin=PASSWORDS[name])
    site.run("account", "disable", "gryphon")
    for banned in ("hearts.lit", "queen@wonderland.lit"):
        site.run("ban", banned, "--all-rooms", "--reason", "off with their heads")
    dodo = record_dodo(site)
    site.request("/hooks/staff/ci", "from a webhook", Authorization=f"Bearer {WEBHOOK_TOKEN}")
    session = site.cookie("/login", urllib.parse.urlencode({"username": "lory", "password": PASSWORDS["lory"]}))
    link = re.findall(r"/invite/[\w-]+", site.run("guest-link", "create", STAFF, "--max-uses", "2"))[0]
    guest = site.cookie(link, "nick=Mouse")
    company_login = record_company_login(site, provider)
    log = [json.loads(line) for line in site.run("log", STAFF, "--format", "json").splitlines()]
    accounts = [row for row in site.query("account", "list") if row["source"] != "guest"]
    return {
        "passwords": PASSWORDS,
        "webhook token": WEBHOOK_TOKEN,
        "dodo": dodo,
        "archive": [[entry["id"], entry["body"]] for entry in log if entry["kind"] == "message"],
        "accounts": [{key: row[key] for key in ("user", "source", "state", "groups")} for row in accounts],
        "bans": site.query("bans"),
        "browser session": {"cookie": session},
        "guest": {"link": link, "cookie": guest},
        "offline invitation": {"to": "eaglet", "reason": "come along"},
        "company login": company_login,
        "destroyed room": DESTROYED,
    }
