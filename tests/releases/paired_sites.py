"""The part of record-stores that records a paired hub and ship, which stop in the middle of their transfers."""

import base64
import contextlib
import functools
import hashlib
import http.client
import json
import random
import re
import socket
import struct
import subprocess
import threading
import time
import urllib.parse
import xml.etree.ElementTree as ET
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Protocol, cast

from ports import reserve_port

PASSWORD = "correct horse"
USERS = {"hq": ["hanna", "henry", "hugo"], "ship": ["sam", "sara"]}
# On equal sites, `ann` reads the files.
FILE_READERS = {"hq": "hanna", "ship": "sam"}
# The ports that a fixture names. The tests replace them.
RECORDED_HTTP_PORTS = {"hq": 5280, "ship": 5281}
RECORDED_S2S_PORT = 5269
TIMEOUT_SECONDS = 180
SLOW_BYTES_PER_SECOND = 1000
BACKLOG = 40
# A site stores only whole blocks of a transfer, which have up to 128 KiB.
HALF_FILE_BYTES = 170_000
# More than two blocks of the search index.
LOGBOOK_ENTRIES = 140
PHRASES = ["wind from the north", "Café at db-01", "明日は東京で", *["all quiet"] * 17]
SEARCHES = ["north wind", "cafe db-01", "東京", "albatross", "albatros is", "kraken"]
URGENT = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>"
PUBSUB = "<pubsub xmlns='http://jabber.org/protocol/pubsub'>%s</pubsub>"
DISPLAYED = "urn:xmpp:mds:displayed:0"


class Store(Protocol):
    def url(self, site: str) -> str: ...
    def dump(self, site: str) -> str: ...
    def indexed_blocks(self, site: str) -> int: ...


def wait(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        time.sleep(0.2)


def unsigned_path(text: str) -> str:
    """Reduces a file's URL to the path that a login opens on every site. Other text stays as it is."""
    return re.sub(r"^.*(/files/[^/]+)(?:/[^/]+)?(/[^/]+)$", r"\1\2", text)


def picture(seed: int) -> bytes:
    """Returns a PNG file that is large enough to get smaller versions."""
    width, height = 1600, 8
    row = random.Random(seed).randbytes(width // 40)
    pixels = (b"\0" + bytes(level for level in row for _ in range(40))) * height
    chunks = [
        b"IHDR" + struct.pack(">IIB4x", width, height, 8),
        # A picture gets only the versions that save half of its size.
        b"IDAT" + zlib.compress(pixels, zlib.Z_NO_COMPRESSION),
        b"IEND",
    ]
    framed = (
        struct.pack(">I", len(chunk) - 4) + chunk + struct.pack(">I", zlib.crc32(chunk))
        for chunk in chunks
    )
    return b"\x89PNG\r\n\x1a\n" + b"".join(framed)


class Link:
    """A TCP relay in front of the hub, which can be slow or cut."""

    def __init__(self, hub_port: int) -> None:
        self.hub_port = hub_port
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.is_up = True
        self.bytes_per_second: int | None = None
        self.sockets: list[socket.socket] = []
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            ship, _ = self.listener.accept()
            if not self.is_up:
                ship.close()
                continue
            hub = socket.create_connection(("127.0.0.1", self.hub_port))
            self.sockets += [ship, hub]
            for ends in ((ship, hub), (hub, ship)):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source: socket.socket, destination: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(500):
                time.sleep(
                    len(data) / self.bytes_per_second if self.bytes_per_second else 0
                )
                destination.sendall(data)
            destination.shutdown(socket.SHUT_WR)

    def cut(self) -> None:
        self.is_up = False
        while self.sockets:
            with contextlib.suppress(OSError):
                self.sockets.pop().shutdown(socket.SHUT_RDWR)

    def restore(self, bytes_per_second: int | None = None) -> None:
        self.bytes_per_second = bytes_per_second
        self.is_up = True


class Site:
    """One node, with the manifests of `init`."""

    def __init__(self, binary: Path, name: str, work: Path, store: Store) -> None:
        self.binary = binary
        self.name = name
        self.domain = f"{name}.fleet.example"
        self.directory = work / f"{name}-manifests"
        self.socket = work / f"{name}.sock"
        self.store = store.url(name)
        self.ports = {listener: reserve_port() for listener in ("s2s", "c2s", "http")}
        self.url = f"http://127.0.0.1:{self.ports['http']}"
        self.flags: list[str] = []

    def room(self, localpart: str) -> str:
        return f"{localpart}@rooms.{self.domain}"

    def init(self, *flags: str) -> str:
        """Writes the manifests, and returns the output of `init`."""
        printed = self.run("init", self.domain, "--dir", str(self.directory), *flags)
        path = self.directory / "warren.yaml"
        text = path.read_text().replace(
            f'"https://{self.domain}:5281"', f'"{self.url}"\n    requireTls: false'
        )
        path.write_text(
            text.replace(
                "  clients:\n", "  limits: {messagesPerSecond: 1000}\n  clients:\n"
            )
        )
        return printed

    @contextlib.contextmanager
    def running(self, *new_accounts: str) -> Iterator[None]:
        flags = [
            f"--{listener}=127.0.0.1:{port}" for listener, port in self.ports.items()
        ]
        flags += [
            f"--manifests={self.directory}",
            f"--store={self.store}",
            f"--socket={self.socket}",
        ]
        # The sites need no DNS, so their queries go to a socket that never responds.
        with socket.socket(type=socket.SOCK_DGRAM) as dns:
            dns.bind(("127.0.0.1", 0))
            flags += [
                f"--dns=127.0.0.1:{dns.getsockname()[1]}",
                "--admin=off",
                "--c2s-tls=off",
                "--reconnect-max=1s",
            ]
            if self.store.startswith("postgres"):
                flags += [
                    "--name=node-0",
                    "--ttl=20s",
                    "--mesh=127.0.0.1:0",
                    "--mesh-plaintext",
                ]
            with subprocess.Popen(
                [self.binary, "serve", "--log=error", *flags, *self.flags]
            ) as node:
                try:
                    wait(
                        f"{self.name} to start",
                        lambda: (
                            self.socket.exists() and self.succeeds("account", "list")
                        ),
                    )
                    for user in new_accounts:
                        self.run("account", "add", user)
                    yield
                finally:
                    node.terminate()

    def call(self, *args: str) -> subprocess.CompletedProcess[str]:
        target = (
            {"WARREN_SOCKET": str(self.socket)}
            if self.socket.exists()
            else {"WARREN_STORE": self.store}
        )
        return subprocess.run(
            [self.binary, *args],
            input=PASSWORD,
            capture_output=True,
            text=True,
            env=target,
            check=False,
        )

    def succeeds(self, *args: str) -> bool:
        return self.call(*args).returncode == 0

    def run(self, *args: str) -> str:
        result = self.call(*args)
        if result.returncode:
            raise RuntimeError(f"{self.name}: {' '.join(args)}: {result.stderr}")
        return result.stdout

    def keep_backlog(self, file: str) -> None:
        with (self.directory / file).open("a") as manifest:
            manifest.write("  timers: {retry: 1s}\n  backlog: {maxAge: 3650d}\n")
        self.run("reload")

    def manifests(self) -> str:
        files = sorted(self.directory.glob("*.yaml"), reverse=True)
        return "---\n".join(file.read_text() for file in files)

    def rooms(self) -> list[str]:
        return [
            room["room"].partition("@")[0]
            for room in json.loads(self.run("rooms", "--output", "json"))
        ]

    def log(self, localpart: str) -> list[dict[str, Any]]:
        return [
            json.loads(line)
            for line in self.run(
                "log", self.room(localpart), "--format", "json"
            ).splitlines()
        ]

    def wait_for(self, localpart: str, text: str) -> None:
        wait(
            f"{text!r} in {self.room(localpart)}",
            lambda: text in self.call("log", self.room(localpart)).stdout,
        )

    def connect(self) -> contextlib.closing[http.client.HTTPConnection]:
        return contextlib.closing(
            http.client.HTTPConnection("127.0.0.1", self.ports["http"], TIMEOUT_SECONDS)
        )

    def request(
        self, method: str, path: str, body: bytes | None = None, **headers: str
    ) -> tuple[int, bytes]:
        with self.connect() as web:
            web.request(method, path, body, {"Accept": "text/html", **headers})
            response = web.getresponse()
            return response.status, response.read()

    @functools.cached_property
    def cookie(self) -> str:
        """The login of a user who is in every room with a file."""
        form = {"username": FILE_READERS.get(self.name, "ann"), "password": PASSWORD}
        headers = {
            "Origin": self.url,
            "Content-Type": "application/x-www-form-urlencoded",
        }
        with self.connect() as web:
            web.request("POST", "/login", urllib.parse.urlencode(form), headers)
            return web.getresponse().headers["Set-Cookie"].partition(";")[0]

    def get_file(self, path: str) -> tuple[int, bytes]:
        return self.request("GET", path, Cookie=self.cookie)

    def file_status(self, path: str) -> dict[str, Any]:
        status, body = self.get_file(f"{path}?status")
        return dict(json.loads(body)) if status == http.client.OK else {"state": status}

    def received_bytes(self, path: str) -> int:
        return sum(
            variant["received"]
            for variant in self.file_status(path).get("variants", {}).values()
        )


class User:
    """An XMPP client that is logged in."""

    def __init__(self, site: Site, name: str) -> None:
        self.site = site
        self.name = name
        self.address = f"{name}@{site.domain}"
        self.socket = socket.create_connection(
            ("127.0.0.1", site.ports["c2s"]), TIMEOUT_SECONDS
        )
        self.inbox: list[ET.Element] = []
        self.requests = 0
        self.stanzas = self.open_stream()
        plain = base64.b64encode(f"\0{name}\0{PASSWORD}".encode()).decode()
        self.send(
            f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>"
        )
        self.expect(lambda element: element.tag.endswith("}success"))
        self.stanzas = self.open_stream()
        self.iq("set", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>")

    def open_stream(self) -> Iterator[ET.Element]:
        streams = "xmlns:stream='http://etherx.jabber.org/streams'"
        self.send(
            f"<stream:stream xmlns='jabber:client' {streams} to='{self.site.domain}' version='1.0'>"
        )
        stanzas = self.read()
        next(stanzas)
        return stanzas

    def read(self) -> Iterator[ET.Element]:
        parser: ET.XMLPullParser[ET.Element] = ET.XMLPullParser(["start", "end"])
        depth = 0
        while data := self.socket.recv(65536):
            parser.feed(data)
            for event, element in cast(
                "Iterator[tuple[str, ET.Element]]", parser.read_events()
            ):
                depth += 1 if event == "start" else -1
                if (event, depth) == ("end", 1):
                    yield element

    def send(self, xml: str) -> None:
        self.socket.sendall(xml.encode())

    def expect(self, is_wanted: Callable[[ET.Element], bool]) -> ET.Element:
        """Returns the next matching stanza. `inbox` then holds the stanzas that preceded it."""
        self.inbox = []
        for stanza in self.stanzas:
            if is_wanted(stanza):
                return stanza
            self.inbox.append(stanza)
        raise ConnectionError(f"the stream of {self.address} has ended")

    def exchange(self, name: str, attributes: str, content: str) -> ET.Element:
        self.requests += 1
        request = f"{self.name}-{self.requests}"
        self.send(f"<{name} id='{request}' {attributes}>{content}</{name}>")
        response = self.expect(lambda stanza: stanza.get("id") == request)
        if response.get("type") == "error":
            raise RuntimeError(
                f"{content} was refused: {ET.tostring(response, encoding='unicode')}"
            )
        return response

    def iq(self, kind: str, payload: str, to: str | None = None) -> ET.Element:
        return self.exchange(
            "iq", f"type='{kind}'" + (f" to='{to}'" if to else ""), payload
        )

    def join(self, *localparts: str) -> None:
        for localpart in localparts:
            to = f"to='{self.site.room(localpart)}/{self.name}'"
            self.exchange("presence", to, "<x xmlns='http://jabber.org/protocol/muc'/>")

    def post(self, localpart: str, text: str, extra: str = "") -> ET.Element:
        to = f"type='groupchat' to='{self.site.room(localpart)}'"
        return self.exchange("message", to, f"<body>{text}</body>{extra}")

    def retract(self, localpart: str, message: ET.Element) -> None:
        self.post(
            localpart,
            "retracted",
            f"<retract xmlns='urn:xmpp:message-retract:1' id='{stanza_id(message)}'/>",
        )

    def converse(self, other: str, text: str) -> str:
        """Writes to another user, and returns the local part of the conversation."""
        response = self.iq(
            "set", f"<conversation xmlns='urn:warren:conversations:0' with='{other}'/>"
        )
        localpart = response[0].attrib["room"].partition("@")[0]
        self.join(localpart)
        self.post(localpart, text)
        return localpart

    def invite(self, localpart: str, other: str) -> None:
        self.send(
            f"<message to='{other}'><x xmlns='jabber:x:conference' jid='{self.site.room(localpart)}'/></message>"
        )

    def post_file(
        self, localpart: str, name: str, content: bytes
    ) -> tuple[str, ET.Element]:
        """Returns the path of the file, and its message."""
        request = f"<request xmlns='urn:xmpp:http:upload:0' filename='{name}' size='{len(content)}'/>"
        slot = self.iq("get", request, f"upload.{self.site.domain}")
        put, get = (
            next(slot.iterfind(f".//{{*}}{method}")).attrib["url"]
            for method in ("put", "get")
        )
        status, body = self.site.request(
            "PUT", put.removeprefix(self.site.url), content
        )
        if status != http.client.CREATED:
            raise RuntimeError(f"the upload of {name} failed: {status} {body!r}")
        message = self.post(
            localpart, get, f"<x xmlns='jabber:x:oob'><url>{get}</url></x>"
        )
        return unsigned_path(get), message

    def mark_read(self, localpart: str, message: ET.Element) -> None:
        room = self.site.room(localpart)
        position = (
            f"<stanza-id xmlns='urn:xmpp:sid:0' by='{room}' id='{stanza_id(message)}'/>"
        )
        item = f"<item id='{room}'><displayed xmlns='{DISPLAYED}'>{position}</displayed></item>"
        self.iq("set", PUBSUB % f"<publish node='{DISPLAYED}'>{item}</publish>")

    def items(self, node: str) -> list[ET.Element]:
        return self.iq("get", PUBSUB % f"<items node='{node}'/>").findall(
            ".//{*}items/{*}item"
        )

    def archive(self, localpart: str, words: str = "") -> list[list[str | None]]:
        field = f"<field var='withtext'><value>{words}</value></field>"
        form = f"<x xmlns='jabber:x:data' type='submit'>{field}</x>" if words else ""
        messages: list[list[str | None]] = []
        while True:
            after = f"<after>{messages[-1][0]}</after>" if messages else ""
            query = f"<query xmlns='urn:xmpp:mam:2'>{form}<set xmlns='http://jabber.org/protocol/rsm'>{after}</set></query>"
            response = self.iq("set", query, self.site.room(localpart))
            for result in (
                result
                for stanza in self.inbox
                for result in stanza.iterfind("{*}result")
            ):
                body = result.findtext(".//{*}body")
                messages.append([result.get("id"), body and unsigned_path(body)])
            if response[0].get("complete") == "true":
                return messages

    def observe(self, localparts: list[str]) -> dict[str, Any]:
        """Returns what the site has stored for this user, in the given rooms and in the user's conversations."""
        bookmarks = sorted(
            item.attrib["id"] for item in self.items("urn:xmpp:bookmarks:1")
        )
        read = {item.attrib["id"]: stanza_id(item) for item in self.items(DISPLAYED)}
        request = "<unread xmlns='urn:warren:unread:0' after='%s'/>"
        unread = {
            room: int(self.iq("get", request % last, room)[0].attrib["count"])
            for room, last in read.items()
        }
        archives = {
            room: self.archive(room)
            for room in localparts + [room.partition("@")[0] for room in bookmarks]
        }
        return {
            "bookmarks": bookmarks,
            "read": read,
            "unread": unread,
            "archives": archives,
        }


def stanza_id(element: ET.Element) -> str:
    return next(element.iterfind(".//{*}stanza-id")).attrib["id"]


class Recording:
    """Uses each feature of paired sites, and collects paired.json."""

    def __init__(self, hq: Site, ship: Site, link: Link) -> None:
        self.hq, self.ship, self.link = hq, ship, link
        self.files: dict[str, dict[str, Any]] = {}
        self.expected: dict[str, Any] = {"password": PASSWORD, "files": self.files}
        self.hanna, self.henry = User(hq, "hanna"), User(hq, "henry")
        self.sam, self.sara = User(ship, "sam"), User(ship, "sara")
        self.plans = f"plans%rooms.{ship.domain}"
        self.conversation = ""

    def post_file(self, user: User, localpart: str, name: str, content: bytes) -> str:
        path, _ = user.post_file(localpart, name, content)
        queries = {
            "original": "",
            "preview": "?variant=preview",
            "reduced": "?variant=reduced",
        }
        responses = {
            version: user.site.get_file(path + query)
            for version, query in queries.items()
        }
        served = {
            version: body
            for version, (status, body) in responses.items()
            if status == http.client.OK
        }
        if name.endswith(".png") and served.keys() != queries.keys():
            raise RuntimeError(f"{name} has only the versions {list(served)}")
        self.files[name] = {
            "path": path,
            "versions": {
                v: hashlib.sha256(body).hexdigest() for v, body in served.items()
            },
        }
        return path

    def talk(self) -> None:
        hanna, henry, sam = self.hanna, self.henry, self.sam
        for user in (hanna, sam):
            user.join("ops", "logbook")
        first = hanna.post("logbook", "the log begins")
        for user in (hanna, sam):
            user.mark_read("logbook", first)
        sam.retract("logbook", sam.post("logbook", "a kraken"))
        misspelt = hanna.post("logbook", "the albatros is seen").attrib["id"]
        hanna.post(
            "logbook",
            "the albatross is seen",
            f"<replace xmlns='urn:xmpp:message-correct:0' id='{misspelt}'/>",
        )
        self.ship.wait_for("logbook", "albatross")
        self.hq.wait_for("logbook", "retract")
        for n in range(LOGBOOK_ENTRIES):
            hanna.post("logbook", f"entry {n}: {PHRASES[n % len(PHRASES)]}")
        self.ship.wait_for("logbook", f"entry {LOGBOOK_ENTRIES - 1}:")

        hanna.converse(henry.address, "only for Henry")
        henry.iq(
            "set",
            f"<block xmlns='urn:xmpp:blocking'><item jid='hugo@{self.hq.domain}'/></block>",
        )
        self.expected["blocked"] = {"by": "henry", "user": "hugo"}
        self.conversation = hanna.converse(sam.address, "only for Sam")
        self.ship.wait_for(self.conversation, "only for Sam")
        sam.converse(hanna.address, "only for Hanna")
        sam.join("plans")
        sam.invite("plans", henry.address)
        sam.post("plans", "a plan")
        self.hq.wait_for(self.plans, "a plan")

        self.post_file(hanna, "ops", "chart.png", picture(1))
        self.post_file(sam, "ops", "manifest ä.txt", b"40 barrels\n")
        self.post_file(sam, self.conversation, "letter.txt", b"Dear Hanna\n")
        self.expected["retracted file"], wrong = sam.post_file(
            "ops", "wrong.bin", b"not for you"
        )
        sam.retract("ops", wrong)
        statuses = [
            (site, file["path"])
            for site in (self.hq, self.ship)
            for file in self.files.values()
        ]
        wait(
            "the files",
            lambda: all(
                site.file_status(path)["state"] == "complete" for site, path in statuses
            ),
        )

    def overtake(self, name: str) -> list[str]:
        """Returns a backlog once an urgent message has overtaken it on a slow link."""
        self.link.cut()
        noise = random.Random(name)
        backlog = [
            f"{name} backlog {n} {noise.randbytes(100).hex()}" for n in range(BACKLOG)
        ]
        for text in backlog:
            self.hanna.post("ops", text)
        self.hanna.post("ops", f"urgent, {name} backlog", URGENT)
        self.expected.setdefault("overtook", []).append(f"urgent, {name} backlog")
        self.link.restore(SLOW_BYTES_PER_SECOND)
        self.ship.wait_for("ops", f"urgent, {name} backlog")
        return backlog

    def interrupt(self) -> None:
        first = self.overtake("first")
        self.link.restore()
        self.ship.wait_for("ops", first[-1])
        self.link.restore(10 * SLOW_BYTES_PER_SECOND)
        half = self.post_file(
            self.hanna, "ops", "half.bin", random.Random(0).randbytes(HALF_FILE_BYTES)
        )
        wait("a part of half.bin", lambda: self.ship.received_bytes(half))
        second = self.overtake("second")
        self.link.cut()

        self.post_file(self.sam, "ops", "owed.png", picture(2))
        self.sam.post("ops", "owed to the hub")
        self.sam.post(self.conversation, "owed to Hanna")
        self.hanna.post(self.conversation, "owed to Sam")
        self.sam.invite("plans", f"hugo@{self.hq.domain}")
        self.sam.post("plans", "an owed plan")
        begun = self.sara.converse(f"hugo@{self.hq.domain}", "a first word for Hugo")
        arrived = [entry.get("body") for entry in self.ship.log("ops")]
        owed = [text for text in second if text not in arrived]
        status = self.ship.file_status(half)
        if not owed or status["state"] != "transferring":
            raise RuntimeError(
                f"the link was cut with {len(owed)} messages owed, and half.bin at {status}: record again"
            )
        self.expected["owed invitation"] = {
            "to": "hugo",
            "room": self.hq.room(self.plans),
        }
        self.expected["owed"] = {
            "ship": {"ops": owed, self.conversation: ["owed to Sam"]},
            "hq": {
                "ops": ["owed to the hub"],
                self.conversation: ["owed to Hanna"],
                self.plans: ["an owed plan"],
                begun: ["a first word for Hugo"],
            },
        }

    def observe(self) -> None:
        shared = ["ops", "logbook"]
        rooms = {
            self.hanna: shared,
            self.henry: [*shared, self.plans],
            self.sam: [*shared, "plans"],
            self.sara: shared,
        }
        self.expected["users"] = {
            user.address: user.observe(localparts) for user, localparts in rooms.items()
        }
        self.expected["search"] = {
            text: [body for _, body in self.hanna.archive("logbook", text)]
            for text in SEARCHES
        }
        for file in self.files.values():
            file["state"] = {
                site.name: site.file_status(file["path"])["state"]
                for site in (self.hq, self.ship)
            }


def record(binary: Path, store: Store, work: Path, out: Path) -> None:
    sites = hq, ship = (
        Site(binary, "hq", work, store),
        Site(binary, "ship", work, store),
    )
    link = Link(hq.ports["s2s"])
    hq.init("--rooms", "ops,logbook")
    ship.init()
    with hq.running(*USERS["hq"]), ship.running(*USERS["ship"]):
        code = hq.run(
            "peer",
            "invite",
            ship.domain,
            "--rooms",
            "ops,logbook",
            "--address",
            f"127.0.0.1:{link.port}",
        )
        hq.keep_backlog(f"peer-{ship.domain}.yaml")
        ship.run("peer", "join", code.strip())
        ship.keep_backlog("peer-hub.yaml")
        wait("the offered rooms", lambda: {"ops", "logbook"} <= set(ship.rooms()))
        ship.run("peer", "rotate-key")
        recording = Recording(hq, ship, link)
        recording.talk()
        wait(
            "the search index",
            lambda: all(store.indexed_blocks(site.name) > 1 for site in sites),
        )
        recording.interrupt()
        recording.observe()

    expected = recording.expected
    expected["indexed blocks"] = {
        site.name: store.indexed_blocks(site.name) for site in sites
    }
    expected["log"] = {
        site.name: {room: site.log(room) for room in site.rooms()} for site in sites
    }
    out.mkdir(parents=True, exist_ok=True)
    (out / "paired.json").write_text(json.dumps(expected, separators=(",", ":")) + "\n")
    for site in sites:
        manifests = site.manifests().replace(
            site.url, f"http://127.0.0.1:{RECORDED_HTTP_PORTS[site.name]}"
        )
        (out / f"{site.name}.yaml").write_text(
            manifests.replace(f"port: {link.port}", f"port: {RECORDED_S2S_PORT}")
        )
        dump = store.dump(site.name).replace(
            f'"port":{link.port}', f'"port":{RECORDED_S2S_PORT}'
        )
        (out / f"{site.name}.sql").write_text(dump)
