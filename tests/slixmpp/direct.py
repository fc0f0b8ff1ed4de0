"""Two slixmpp clients log in to a node directly, share a room, and resume a stream. The first failure is an error."""

import asyncio
import json
import sys

from slixmpp import JID, ClientXMPP
from slixmpp.exceptions import IqError
from slixmpp.stanza import Message

ARGS = json.loads(sys.argv[1])
ROOM = JID(ARGS["room"])
TIMEOUT = 30


class User(ClientXMPP):
    """A client that verifies the node's certificate and accepts only one SASL mechanism."""

    def __init__(self, name: str, mechanism: str, direct_tls: bool) -> None:
        super().__init__(f"{name}@{ARGS['domain']}/slixmpp", ARGS["password"], sasl_mech=mechanism)
        for plugin in ("0030", "0045", "0198", "0199"):
            self.register_plugin(f"xep_{plugin}")
        self.ca_certs = ARGS["ca"]
        self.direct_tls = direct_tls
        self.bodies: asyncio.Queue[str] = asyncio.Queue()
        self.add_event_handler("groupchat_message", self.on_message)

    def on_message(self, message: Message) -> None:
        self.bodies.put_nowait(message["body"])

    async def connect_until(self, event: str) -> None:
        port = ARGS["direct_tls_port" if self.direct_tls else "starttls_port"]
        self.connect(("127.0.0.1", port), use_ssl=self.direct_tls)
        await self.wait_until(event, TIMEOUT)

    async def next_body(self) -> str:
        return await asyncio.wait_for(self.bodies.get(), TIMEOUT)


async def main() -> None:
    alice, hatter = User("alice", "SCRAM-SHA-256", direct_tls=False), User("hatter", "SCRAM-SHA-1", direct_tls=True)
    for user in (alice, hatter):
        await user.connect_until("session_start")
        await user.get_roster(timeout=TIMEOUT)
        user.send_presence()
        await user["xep_0045"].join_muc_wait(ROOM, user.boundjid.user, timeout=TIMEOUT)

    items = await alice["xep_0030"].get_items(jid=ARGS["domain"], timeout=TIMEOUT)
    assert [item[0] for item in items["disco_items"]["items"]] == [ROOM.domain], items
    try:
        await alice["xep_0199"].send_ping(hatter.boundjid, timeout=TIMEOUT)
    except IqError as error:
        assert error.condition == "service-unavailable", error
    else:
        raise AssertionError("a client reached another client outside a room")

    alice.send_message(ROOM, "before", mtype="groupchat")
    assert [await user.next_body() for user in (alice, hatter)] == ["before"] * 2

    lost = asyncio.ensure_future(alice.wait_until("disconnected", TIMEOUT))
    await asyncio.sleep(0)
    alice.transport.abort()
    await lost
    hatter.send_message(ROOM, "during", mtype="groupchat")
    assert await hatter.next_body() == "during"
    await alice.connect_until("session_resumed")
    alice.send_message(ROOM, "after", mtype="groupchat")
    assert [await alice.next_body(), await alice.next_body(), await hatter.next_body()] == ["during", "after", "after"]

    for user in (alice, hatter):
        await user.disconnect()


asyncio.run(main())
