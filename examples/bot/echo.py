"""A bot that repeats what people write to it privately. It needs slixmpp 1.8.

BOT_PASSWORD=... python3 echo.py bot@example.org chat.example.org 5222 [ca.crt]
"""

import os
import sys
from typing import Any

from slixmpp import (  # type: ignore[import-not-found, import-untyped, unused-ignore]
    JID,
    ClientXMPP,
)

CONVERSATION_PREFIX = "dm~"
BOOKMARKS = "urn:xmpp:bookmarks:1"


class EchoBot:
    """A private conversation is a room, so the bot joins each one that it has or is invited to."""

    def __init__(self, address: str, password: str) -> None:
        self.client: Any = ClientXMPP(address, password)
        self.nick: str = JID(address).user
        self.rooms: set[str] = set()
        # While the bot joins a room: the messages in its history that follow the bot's last one.
        self.unanswered: dict[str, list[str]] = {}
        for plugin in ("0030", "0045", "0060", "0199", "0249"):
            self.client.register_plugin(f"xep_{plugin}")
        self.client.add_event_handler("session_start", self.on_login)
        self.client.add_event_handler("groupchat_direct_invite", self.on_invitation)
        self.client.add_event_handler("groupchat_message", self.on_message)
        self.client.add_event_handler("groupchat_subject", self.on_subject)

    async def on_login(self, _event: object) -> None:
        self.client.send_presence()
        response = await self.client["xep_0060"].get_items(self.client.boundjid.bare, BOOKMARKS)
        for item in response["pubsub"]["items"]:
            self.join(item["id"])

    def on_invitation(self, message: Any) -> None:
        self.join(str(message["groupchat_invite"]["jid"]))

    def join(self, room: str) -> None:
        if room.startswith(CONVERSATION_PREFIX) and room not in self.rooms:
            self.rooms.add(room)
            self.unanswered[room] = []
            presence = self.client.make_presence(pto=f"{room}/{self.nick}")
            presence.enable("muc_join")
            presence.send()

    def on_message(self, message: Any) -> None:
        room, author = message["from"].bare, message["from"].resource
        if room not in self.unanswered:
            if author and author != self.nick:
                self.answer(room, message["body"])
        elif author == self.nick:
            self.unanswered[room].clear()
        elif author:
            self.unanswered[room].append(message["body"])

    def on_subject(self, message: Any) -> None:
        """The subject ends the history."""
        room = message["from"].bare
        for text in self.unanswered.pop(room, []):
            self.answer(room, text)

    def answer(self, room: str, text: str) -> None:
        self.client.send_message(mto=room, mbody=f"You wrote: {text}", mtype="groupchat")


def main() -> None:
    address, host, port, *ca_file = sys.argv[1:]
    client = EchoBot(address, os.environ["BOT_PASSWORD"]).client
    if ca_file:
        client.ca_certs = ca_file[0]
    client.connect((host, int(port)))
    client.loop.run_until_complete(client.disconnected)
    sys.exit("the connection has ended")


if __name__ == "__main__":
    main()
