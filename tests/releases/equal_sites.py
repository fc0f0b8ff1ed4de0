"""The part of record-stores that records three equal sites, of which one has missed messages and a retraction."""

import hashlib
import http.client
import json
import re
import subprocess
from pathlib import Path
from typing import Any

from paired_sites import PASSWORD, Site, Store, User, stanza_id, wait
from people_sites import RECORDED_NTFY_URL, RECORDED_URL, Ntfy, create_topic

STORES = ["east", "west", "north"]
# The ports that a fixture names. The tests replace them.
RECORDED_S2S_PORTS = {"east": 5269, "west": 5270, "north": 5271}
ROOM = "sre-incidents"
TOKEN = "webhook-token-0123456789"
WEBHOOK = f"/hooks/{ROOM}/alerts/{TOKEN}"
FILE = b"1. Stay calm.\n"
NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]

SERVICE_MANIFEST = """apiVersion: warren.chat/v1
kind: MucService
metadata: {name: chat, namespace: warren}
spec:
  domain: rooms.%(domain)s
  homeDomains: [%(domain)s]
  transport: {s2s: {}}
  files: {enabled: true}
  clients:
    domain: %(domain)s
    publicUrl: "%(url)s"
    requireTls: false
    accountsSecretRef: {name: accounts, key: all}
    notifications: {ntfy: {url: "%(ntfy)s", includeText: true}}
  allowedRooms: {tenants: [{namespace: sre, equalSites: true}]}
  equalSites:
    caSecretRef: {name: ca, key: pem}
    sites: %(sites)s
"""
COMMON_MANIFESTS = f"""---
apiVersion: v1
kind: Secret
metadata: {{name: accounts, namespace: warren}}
stringData: {{all: "ann(sre):{PASSWORD}\\nben(sre):{PASSWORD}\\nwes(web):{PASSWORD}"}}
---
apiVersion: v1
kind: Secret
metadata: {{name: hooks, namespace: sre}}
stringData: {{alerts: {TOKEN}}}
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {{name: {ROOM}, namespace: sre}}
spec:
  serviceRef: {{name: chat, namespace: warren}}
  config: {{membersOnly: true, anonymity: NonAnonymous}}
  groups: [{{name: sre, affiliation: Member}}]
  bookmark: true
  federation: {{equalSites: true}}
  webhooks: [{{name: alerts, nick: Alertmanager, tokenSecretRef: {{name: hooks, key: alerts}}, urgentSeverities: [critical]}}]
"""


def issue(path: Path, name: str, *flags: str) -> None:
    """Writes a certificate and its key beside `path`."""
    files = ["-keyout", f"{path}.key", "-out", f"{path}.crt"]
    command = ["openssl", "req", "-x509", *NEW_KEY, "-subj", f"/CN={name}", *files, *flags]
    subprocess.run(command, check=True, capture_output=True)


def configure(site: Site, sites: list[Site], ca: Path, ntfy: Ntfy) -> None:
    """Writes the manifests. The CA has a file of its own, which the fixture omits, because it has no keys."""
    listed = [{"name": it.name, "domain": f"rooms.{it.domain}", "address": f"127.0.0.1:{it.ports['s2s']}"} for it in sites]
    values = {"domain": site.domain, "url": site.url, "ntfy": ntfy.url, "sites": json.dumps(listed)}
    site.directory.mkdir()
    (site.directory / "warren.yaml").write_text(SERVICE_MANIFEST % values + COMMON_MANIFESTS)
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "ca", "namespace": "warren"}}
    (site.directory / "ca.yaml").write_text(json.dumps(secret | {"stringData": {"pem": Path(f"{ca}.crt").read_text()}}))
    path = ca.with_name(site.name)
    name = f"rooms.{site.domain}"
    extensions = ["-addext", f"subjectAltName=DNS:{name}", "-addext", "basicConstraints=critical,CA:FALSE"]
    issue(path, name, "-CA", f"{ca}.crt", "-CAkey", f"{ca}.key", *extensions)
    site.flags = [f"--s2s-cert={path}.crt", f"--s2s-key={path}.key"]


def notify(site: Site, name: str, status: str) -> dict[str, Any]:
    """Posts Alertmanager's notification of one critical alert, and returns it."""
    labels = {"alertname": name, "severity": "critical"}
    alert = {"status": status, "labels": labels, "startsAt": "2027-01-01T00:00:00Z", "fingerprint": name.encode().hex()}
    notification = {"version": "4", "status": status, "groupKey": name, "commonLabels": labels, "alerts": [alert]}
    code, body = site.request("POST", WEBHOOK, json.dumps(notification).encode())
    if code != http.client.OK:
        raise RuntimeError(f"the webhook refused {name}: {code} {body!r}")
    return notification


def enter(site: Site, name: str) -> User:
    user = User(site, name)
    user.join(ROOM)
    return user


def raise_alerts(ann: User, west: Site, ntfy: Ntfy) -> dict[str, Any]:
    """Leaves one alert acknowledged and one resolved, and returns their last notifications."""
    acknowledged = notify(ann.site, "Acknowledged", "firing")
    message = ann.expect(lambda stanza: "Acknowledged" in stanza.findtext("{*}body", ""))
    notify(ann.site, "Ended", "firing")
    wait("the pages", lambda: ntfy.topics_of("Acknowledged") and ntfy.topics_of("Ended"))
    reaction = f"<reactions xmlns='urn:xmpp:reactions:0' id='{stanza_id(message)}'><reaction>✅</reaction></reactions>"
    ann.exchange("message", f"type='groupchat' to='{ann.site.room(ROOM)}'", reaction)
    resolved = notify(ann.site, "Ended", "resolved")
    ann.post(ROOM, "after the alerts")
    west.wait_for(ROOM, "after the alerts")
    return {"acknowledged": acknowledged, "resolved": resolved}


def use(east: Site, west: Site, north: Site, ntfy: Ntfy) -> dict[str, Any]:
    """Runs the sites, and returns equal.json without the logs."""
    sites = [east, west, north]
    retracted = "a slip of the pen"
    with east.running(), west.running():
        with north.running():
            users = [enter(site, "ann") for site in sites]
            for user in users:
                user.post(ROOM, f"hello from {user.site.name}")
                for site in sites:
                    site.wait_for(ROOM, f"hello from {user.site.name}")
            ann = users[0]
            topic = create_topic(User(west, "ben"))
            path, _ = ann.post_file(ROOM, "runbook.txt", FILE)
            wait("the file", lambda: all(site.file_status(path)["state"] == "complete" for site in sites))
            alerts = raise_alerts(ann, west, ntfy)
            slip = ann.post(ROOM, retracted)
            north.wait_for(ROOM, retracted)
        ann.retract(ROOM, slip)
        ann.post(ROOM, "owed to north")
        west.wait_for(ROOM, "owed to north")
    with north.running():
        enter(north, "ann").post(ROOM, "owed by north")
    return {
        "password": PASSWORD,
        "webhook": WEBHOOK,
        "topic": topic,
        "file": {"path": path, "sha256": hashlib.sha256(FILE).hexdigest()},
        "alerts": alerts,
        "retracted": retracted,
        "owed": ["owed to north", "owed by north"],
    }


def record(binary: Path, store: Store, work: Path, out: Path) -> None:
    sites = east, west, north = [Site(binary, name, work, store) for name in STORES]
    ntfy = Ntfy()
    issue(work / "ca", "Fixture CA")
    for site in sites:
        configure(site, sites, work / "ca", ntfy)
    with ntfy.running():
        expected = use(east, west, north, ntfy)

    expected["log"] = {site.name: {ROOM: site.log(ROOM)} for site in sites}
    out.mkdir(parents=True, exist_ok=True)
    (out / "equal.json").write_text(json.dumps(expected, separators=(",", ":")) + "\n")
    for site in sites:
        for extension, text in (("yaml", (site.directory / "warren.yaml").read_text()), ("sql", store.dump(site.name))):
            portable = text.replace(site.url, RECORDED_URL).replace(ntfy.url, RECORDED_NTFY_URL)
            for listed in sites:
                pattern = rf'(127\.0\.0\.1:|"port":){listed.ports["s2s"]}\b'
                portable = re.sub(pattern, rf"\g<1>{RECORDED_S2S_PORTS[listed.name]}", portable)
            (out / f"{site.name}.{extension}").write_text(portable)
