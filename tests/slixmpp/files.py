"""A bot downloads the files of a room's archive and of its live messages, and reports their content in the room."""

import asyncio
import json
import sys
import urllib.request

from slixmpp import JID, ClientXMPP
from slixmpp.stanza import Message

ARGS = json.loads(sys.argv[1])
ROOM = JID(ARGS["room"])
TIMEOUT = 30


def report(bot: ClientXMPP, source: str, message: Message) -> None:
    url = message["oob"]["url"]
    if not url:
        return
    assert url == message["body"], "other clients show a file only if its URL is the body"
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=TIMEOUT) as response:
        content = response.read().decode()
    bot.send_message(ROOM, f"{source}: {url.rsplit('/', 1)[1]} says {content}", mtype="groupchat")


async def main() -> None:
    bot = ClientXMPP(ARGS["user"], ARGS["password"])
    for plugin in ("0030", "0045", "0066", "0313"):
        bot.register_plugin(f"xep_{plugin}")
    bot.ca_certs = ARGS["ca"]
    bot.connect(("127.0.0.1", ARGS["port"]))
    await bot.wait_until("session_start", TIMEOUT)
    await bot["xep_0045"].join_muc_wait(ROOM, "Bot", maxstanzas=0, timeout=TIMEOUT)

    live: asyncio.Queue[Message] = asyncio.Queue()
    bot.add_event_handler("groupchat_message", live.put_nowait)
    archive = await bot["xep_0313"].retrieve(jid=ROOM, timeout=TIMEOUT)
    for result in archive["mam"]["results"]:
        report(bot, "archive", result["mam_result"]["forwarded"]["stanza"])
    while True:
        report(bot, "live", await live.get())


asyncio.run(main())
