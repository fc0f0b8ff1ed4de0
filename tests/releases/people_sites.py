"""The part of record-stores that records a hub and two ships with their people, notifications and identities."""

import contextlib
import http.client
import http.server
import json
import re
import threading
import urllib.parse
import xml.etree.ElementTree as ET
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from paired_sites import (
    PASSWORD,
    PUBSUB,
    RECORDED_S2S_PORT,
    TIMEOUT_SECONDS,
    URGENT,
    Link,
    Site,
    Store,
    User,
    stanza_id,
    wait,
)

# The store that the boat loses is not part of the fixture.
LOST_STORE = "lost"
STORES = ["port", "boat", "sold", LOST_STORE]
# The addresses that a fixture names. The tests replace them.
RECORDED_URL = "http://127.0.0.1:5280"
RECORDED_NTFY_URL = "http://127.0.0.1:2586"
NTFY_TOKEN = "tk_only_for_this_fixture"
MUC = "http://jabber.org/protocol/muc"
FMUC = "urn:warren:fmuc:0"
PEOPLE = "urn:warren:people:0"
PREFERENCES = "<query xmlns='jabber:iq:private'><preferences xmlns='urn:warren:web-client:0'>%s</preferences></query>"

NEWS_MANIFEST = """apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: news}
spec:
  serviceRef: {name: chat}
  bookmark: true
  config: {anonymity: NonAnonymous}
  federation: {jidExposure: Real, allSites: true}
"""
NTFY_MANIFEST = f"""apiVersion: v1
kind: Secret
metadata: {{name: ntfy}}
stringData: {{token: {NTFY_TOKEN}}}
"""


class Ntfy(http.server.ThreadingHTTPServer):
    """An ntfy server that only collects the posts."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), NtfyHandler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.posts: list[dict[str, Any]] = []

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        threading.Thread(target=self.serve_forever).start()
        try:
            yield
        finally:
            self.shutdown()

    def topics_of(self, text: str) -> set[str]:
        return {post["topic"] for post in self.posts if text in post["message"]}


class NtfyHandler(http.server.BaseHTTPRequestHandler):
    server: Ntfy

    def do_POST(self) -> None:
        self.server.posts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response_only(http.client.OK)
        self.send_header("Content-Length", "0")
        self.end_headers()


def find(pattern: str, text: str) -> str:
    if not (found := re.search(pattern, text)):
        raise RuntimeError(f"{pattern} is missing from {text}")
    return found[0]


def edit_service(site: Site, pattern: str, replacement: str) -> None:
    path = site.directory / "warren.yaml"
    text = path.read_text()
    path.write_text(text.replace(find(pattern, text), replacement, 1))


def browse(site: Site, path: str, cookie: str = "", **form: str) -> tuple[str, str]:
    """Gets a page, or submits its form. Returns the cookie that the response sets, and its body."""
    headers = {"Origin": site.url, "Cookie": cookie, "Content-Type": "application/x-www-form-urlencoded"}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", site.ports["http"], TIMEOUT_SECONDS)) as web:
        web.request("POST" if form else "GET", path, urllib.parse.urlencode(form), headers)
        response = web.getresponse()
        body = response.read().decode()
        if response.status >= http.client.BAD_REQUEST:
            raise RuntimeError(f"{site.name}: {path}: {response.status} {body}")
        return response.headers.get("Set-Cookie", "").partition(";")[0], body


def link_in(text: str) -> str:
    return find(r"/join/[\w-]+", text)


def sign_up(site: Site, link: str, username: str, name: str) -> str:
    browse(site, link, username=username, name=name, password=PASSWORD)
    return link


def create_topic(user: User) -> str:
    cookie, _ = browse(user.site, "/login", username=user.name, password=PASSWORD)
    browse(user.site, "/account", cookie, ntfy="on")
    return find(r'(?<=id="ntfy-topic">)[^<]+', browse(user.site, "/account", cookie)[1])


def visit(user: User, localpart: str, reaction_to: str | None = None) -> None:
    """Joins a room and leaves it again, but stays among its people."""
    room = user.site.room(localpart)
    to = f"to='{room}/{user.name}'"
    user.exchange("presence", to, f"<x xmlns='{MUC}'><stay-listed xmlns='urn:warren:members:0'/></x>")
    if reaction_to:
        reactions = f"<reactions xmlns='urn:xmpp:reactions:0' id='{reaction_to}'><reaction>✅</reaction></reactions>"
        user.exchange("message", f"type='groupchat' to='{room}'", reactions)
    leave(user, localpart)


def leave(user: User, localpart: str) -> None:
    occupant = f"{user.site.room(localpart)}/{user.name}"
    user.send(f"<presence type='unavailable' to='{occupant}'/>")
    user.expect(lambda stanza: stanza.get("from") == occupant and stanza.get("type") == "unavailable")


def form(fields: dict[str, str]) -> str:
    values = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in fields.items())
    return f"<x xmlns='jabber:x:data' type='submit'>{values}</x>"


def recovery(site: Site) -> dict[str, Any]:
    return dict(json.loads(site.call("status", "--output", "json").stdout).get("recovery") or {})


def tree(element: ET.Element) -> list[Any]:
    """Returns the name, the attributes, the text and the children of an element."""
    return [element.tag, element.attrib, element.text or "", [tree(child) for child in element]]


def ask(user: User, kind: str, localpart: str | None, payload: str, name: str) -> dict[str, Any]:
    """Sends a request, and returns it with the elements called `name` that the site has responded with."""
    to = user.site.room(localpart) if localpart else None
    response = user.iq(kind, payload, to)
    archived = [stanza for stanza in user.inbox if stanza.find("{*}result") is not None]
    stanzas = [stanza for stanza in [*archived, response] if stanza.find(".//{*}notice") is None]
    elements = [tree(element) for stanza in stanzas for element in stanza.iterfind(f".//{{*}}{name}")]
    return {"user": user.address, "type": kind, "to": to, "payload": payload, "name": name, "elements": elements}


class Recording:
    """Uses the features of the hub `port` and its ships, and collects people.json."""

    def __init__(self, port: Site, boat: Site, link: Link, ntfy: Ntfy) -> None:
        self.port, self.boat, self.link, self.ntfy = port, boat, link, ntfy
        self.expected: dict[str, Any] = {"password": PASSWORD, "responses": []}

    def add_people(self, first_admin_link: str) -> None:
        port = self.port
        self.expected["used links"] = [
            sign_up(port, first_admin_link, "root", "Root"),
            sign_up(port, link_in(port.run("account", "invite", "paula")), "paula", "Paula Müller"),
        ]
        self.expected["unused link"] = link_in(port.run("account", "invite", "newcomer", "--groups", "crew"))

    def pair(self, ship: Site) -> None:
        address = f"127.0.0.1:{self.link.port}"
        code = self.port.run("peer", "invite", ship.domain, "--rooms", "ops", "--address", address)
        self.port.keep_backlog(f"peer-{ship.domain}.yaml")
        ship.run("peer", "join", code.strip())
        ship.keep_backlog("peer-hub.yaml")
        wait("the offered rooms", lambda: {"ops", "news"} <= set(ship.rooms()))

    def talk_before_the_loss(self, sold: Site) -> None:
        for user in (User(self.port, "paula"), User(self.boat, "bea"), User(sold, "sid")):
            text = f"before the loss, from {user.site.name}"
            user.join("ops")
            user.post("ops", text)
            leave(user, "ops")
            for site in (self.port, self.boat):
                site.wait_for("ops", text)

    def revoke(self, ship: Site) -> None:
        """Revokes a ship and puts its FederationPeer back, so that only the store and the identity know of it."""
        path = self.port.directory / f"peer-{ship.domain}.yaml"
        manifest = path.read_text()
        self.port.run("peer", "revoke", ship.domain, "--yes")
        path.write_text(manifest)
        self.port.run("reload")

    def recover(self) -> None:
        self.boat.run("recover")
        wait("the recovery", lambda: recovery(self.boat).get("state") == "Complete")
        self.boat.wait_for("ops", "from boat")
        self.expected["recovery"] = recovery(self.boat)
        sign_up(self.boat, link_in(self.boat.run("account", "invite", "bo")), "bo", "Bo Østby")

    def talk(self) -> None:
        port = self.port
        paula, pete, pia = (User(port, name) for name in ("paula", "pete", "pia"))
        bo = User(self.boat, "bo")
        topics = self.expected["topics"] = {user.name: create_topic(user) for user in (pete, pia, bo)}
        choices = f"<room jid='{port.room('news')}' notify='all'/><room jid='{port.room('quiet')}' notify='none'/>"
        pia.iq("set", PREFERENCES % f"{choices}<word>tide</word>")
        for user in (pete, pia):
            visit(user, "ops")
            visit(user, "quiet")

        bo.join("club")
        for_everybody = form({f"{{{FMUC}}}all-sites": "1", f"{{{FMUC}}}bookmark": "1"})
        bo.iq("set", f"<query xmlns='{MUC}#owner'>{for_everybody}</query>", self.boat.room("club"))
        bo.post("club", "the club is open")
        port.wait_for("club", "the club is open")
        leave(bo, "club")

        visit(bo, "ops")
        everybody = f"<people xmlns='{PEOPLE}' search=''/>"
        self.observe(bo, "get", None, everybody, "person", "Paula Müller", "pete@", "pia@")
        self.observe(paula, "get", None, everybody, "person", "Bo Østby")
        paula.join("ops")
        bo.join("ops")
        bo.post("ops", "@pete, the chart")
        leave(bo, "ops")
        port.wait_for("ops", "the chart")
        paula.post("ops", "thanks, @bo")
        urgent = self.expected["urgent"] = stanza_id(paula.post("ops", "man overboard", URGENT))
        leave(paula, "ops")
        wait("the notifications", lambda: self.ntfy.topics_of("man overboard") == set(topics.values()))
        for user in (pete, bo):
            visit(user, "ops", reaction_to=urgent)

        acknowledgements = f"<query xmlns='urn:xmpp:mam:2'>{form({f'{{{FMUC}}}reactions-to': urgent})}</query>"
        mentions = [f"'jid': '{user.address}', 'begin'" for user in (pete, bo)]
        for user in (paula, bo):
            self.observe(user, "set", "ops", acknowledgements, "result", pete.address, bo.address)
            self.observe(user, "set", "ops", "<query xmlns='urn:xmpp:mam:2'/>", "result", "from boat", *mentions)
            self.observe(user, "get", None, f"<sites xmlns='{PEOPLE}'/>", "site", "Port Office", "RV Ålesund")
            self.observe(user, "get", None, PUBSUB % "<items node='urn:xmpp:bookmarks:1'/>", "item", "club@", "news@")
        # Without a read position, the urgent message would leave the inbox after three days.
        first = next(entry["id"] for entry in port.log("ops") if entry["kind"] == "message")
        inbox = f"<unread xmlns='urn:warren:unread:0' after='{first}'><inbox/></unread>"
        for user in (pete, pia, bo):
            self.observe(user, "get", "ops", inbox, "item", "stamp")
        self.observe(pia, "get", None, PREFERENCES % "", "preferences", "tide")

    def observe(self, user: User, kind: str, localpart: str | None, payload: str, name: str, *texts: str) -> None:
        """Repeats a request until its result has all of `texts`, and records that result."""

        def is_recorded() -> bool:
            response = ask(user, kind, localpart, payload, name)
            if all(text in str(response["elements"]) for text in texts):
                self.expected["responses"].append(response)
                return True
            return False

        wait(f"{texts} in the response to {payload}", is_recorded)


def record(binary: Path, store: Store, work: Path, out: Path) -> None:
    sites = port, boat, sold = [Site(binary, name, work, store) for name in ("port", "boat", "sold")]
    link = Link(port.ports["s2s"])
    ntfy = Ntfy()
    first_admin_link = link_in(port.init("--name", "Port Office", "--rooms", "ops,quiet"))
    boat.init("--name", "RV Ålesund")
    sold.init()
    (port.directory / "news.yaml").write_text(NEWS_MANIFEST)
    # Only its use may end this link.
    edit_service(port, r'expires: "[^"]+"', 'expires: "2100-01-01T00:00:00Z"')
    for site in (port, boat):
        server = f"url: '{ntfy.url}', includeText: true, tokenSecretRef: {{name: ntfy, key: token}}"
        edit_service(site, "{webPush: true}", f"{{ntfy: {{{server}}}}}")
        (site.directory / "ntfy.yaml").write_text(NTFY_MANIFEST)

    recording = Recording(port, boat, link, ntfy)
    with ntfy.running(), port.running("pete", "pia"):
        recording.add_people(first_admin_link)
        boat.store = store.url(LOST_STORE)
        with boat.running("bea"), sold.running("sid"):
            for ship in (boat, sold):
                recording.pair(ship)
            recording.talk_before_the_loss(sold)
            (boat.directory / "identity.yaml").write_text(boat.run("peer", "save-identity", "-"))
        recording.revoke(sold)
        identity = port.run("peer", "save-identity", "-")
        boat.store = store.url(boat.name)
        edit_service(boat, "spec:\n", "spec:\n  identitySecretRef: {name: site-identity, key: identity}\n")
        with boat.running():
            recording.recover()
            recording.talk()
            link.cut()
    # A node makes the second attempt as soon as it starts, but waits minutes for the third.
    if any("reminder" in post["title"] for post in ntfy.posts):
        raise RuntimeError("the urgent notification was repeated before the sites stopped: record again")

    expected = recording.expected
    expected["log"] = {site.name: {room: site.log(room) for room in site.rooms()} for site in sites}
    out.mkdir(parents=True, exist_ok=True)
    (out / "people.json").write_text(json.dumps(expected, separators=(",", ":")) + "\n")
    (out / "port-identity.yaml").write_text(identity)
    for site in sites:
        for extension, text in (("yaml", site.manifests()), ("sql", store.dump(site.name))):
            portable = text.replace(site.url, RECORDED_URL).replace(ntfy.url, RECORDED_NTFY_URL)
            portable = re.sub(rf'(port"?: ?){link.port}\b', rf"\g<1>{RECORDED_S2S_PORT}", portable)
            (out / f"{site.name}.{extension}").write_text(portable)
