"""Creates a room and configures it with aioxmpp, which checks forms against the XSF registry."""

import asyncio
import json
import sys

import aioxmpp
import aioxmpp.connector

ARGS = json.loads(sys.argv[1])
ROOM = aioxmpp.JID.fromstr(ARGS["room"])


async def read_form(muc):
    return aioxmpp.muc.ConfigurationForm.from_xso(await muc.get_room_config(ROOM))


async def main():
    client = aioxmpp.PresenceManagedClient(
        aioxmpp.JID.fromstr(ARGS["user"]),
        aioxmpp.make_security_layer(ARGS["password"])._replace(tls_required=False),
        override_peer=[(ARGS["host"], ARGS["port"], aioxmpp.connector.STARTTLSConnector())],
    )
    muc = client.summon(aioxmpp.MUCClient)
    disco = client.summon(aioxmpp.DiscoClient)
    async with client.connected():
        _, joined = muc.join(ROOM, "Anna")
        await joined

        form = await read_form(muc)
        assert form.maxhistoryfetch.value == "50", form.maxhistoryfetch.value
        form.maxhistoryfetch.value = "7"
        form.roomname.value = "茶室"
        form.moderatedroom.value = True
        form.whois.value = "anyone"
        await muc.set_room_config(ROOM, form.render_reply())

        form = await read_form(muc)
        stored = (form.maxhistoryfetch.value, form.roomname.value, form.moderatedroom.value, form.whois.value)
        assert stored == ("7", "茶室", True, "anyone"), stored

        info = await disco.query_info(ROOM)
        assert aioxmpp.muc.InfoForm.from_xso(info.exts[0]).maxhistoryfetch.value == "7"


asyncio.run(main())
