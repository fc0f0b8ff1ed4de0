# XEP-0452 3.2: an absent user is notified through their server of mentions, or of all or no messages if they prefer
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit member=dormouse@wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea
user hatters-server hatter@wonderland.lit
user hare hare@wonderland.lit/march
user hares-server hare@wonderland.lit
user dormouses-server dormouse@wonderland.lit

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter joins rabbithole@rooms.wonderland.lit as 'Mad Hatter'
hare joins rabbithole@rooms.wonderland.lit as Hare
hatter sends
  <iq type='set' id='r1' to='rabbithole@rooms.wonderland.lit'><query xmlns='jabber:iq:register'>
    <x xmlns='jabber:x:data' type='submit'>
      <field var='muc#register_roomnick'><value>Mad Hatter</value></field></x></query></iq>
hatter receives
  <iq type='result' id='r1' from='rabbithole@rooms.wonderland.lit'/>
hare sends
  <iq type='set' id='r2' to='rabbithole@rooms.wonderland.lit'><query xmlns='jabber:iq:register'>
    <x xmlns='jabber:x:data' type='submit'><field var='muc#register_roomnick'><value>Hare</value></field>
      <field var='{urn:warren:muc:0}notify'><value>everything</value></field></x></query></iq>
hare receives
  <iq type='result' id='r2' from='rabbithole@rooms.wonderland.lit'/>
hare leaves rabbithole@rooms.wonderland.lit

# Hatter is in the room, so only Hare's server is notified.
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Mad Hatter, is there tea?</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>Mad Hatter, is there tea?</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='10'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>Mad Hatter, is there tea?</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='10'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
hares-server receives
  <message from='rabbithole@rooms.wonderland.lit' id='{one}'><body>Alice: Mad Hatter, is there tea?</body></message>

hatter leaves rabbithole@rooms.wonderland.lit
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>Gone, mad hatter?</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m2'><body>Gone, mad hatter?</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='6' end='16'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{two}'/></message>
hatters-server receives
  <message from='rabbithole@rooms.wonderland.lit' id='{two}'><body>Alice: Gone, mad hatter?</body>
    <mentions xmlns='urn:xmpp:mmn:0'><forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' stamp='{*}'/>
      <message xmlns='jabber:client' type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m2'>
        <body>Gone, mad hatter?</body><occupant-id xmlns='urn:xmpp:occupant-id:0' id='{*}'/>
        <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{two}'/></message>
    </forwarded></mentions></message>
hares-server receives
  <message from='rabbithole@rooms.wonderland.lit' id='{two}'><body>Alice: Gone, mad hatter?</body></message>

# An unreachable user is a matter for the user's server, not for the room.
hatters-server sends
  <message type='error' to='rabbithole@rooms.wonderland.lit' id='{two}'><error type='cancel'>
    <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>

# A member without a nick is mentioned by JID. Hare opts out.
hare joins rabbithole@rooms.wonderland.lit as Hare
hare sends
  <iq type='set' id='r3' to='rabbithole@rooms.wonderland.lit'><query xmlns='jabber:iq:register'>
    <x xmlns='jabber:x:data' type='submit'><field var='muc#register_roomnick'><value>Hare</value></field>
      <field var='{urn:warren:muc:0}notify'><value>nothing</value></field></x></query></iq>
hare receives
  <iq type='result' id='r3' from='rabbithole@rooms.wonderland.lit'/>
hare leaves rabbithole@rooms.wonderland.lit
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>Hare, wake him up</body>
    <reference xmlns='urn:xmpp:reference:0' type='mention' begin='11' end='14' uri='xmpp:dormouse@wonderland.lit'/></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m3'><body>Hare, wake him up</body>
    <mention xmlns='urn:warren:fmuc:0' jid='dormouse@wonderland.lit'/>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='4'/>
    <reference xmlns='urn:xmpp:reference:0' type='mention' begin='11' end='14' uri='xmpp:dormouse@wonderland.lit'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{three}'/></message>
dormouses-server receives
  <message from='rabbithole@rooms.wonderland.lit' id='{three}'><body>Alice: Hare, wake him up</body>
    <mentions xmlns='urn:xmpp:mmn:0'>{*}</mentions></message>
hares-server receives nothing
hatters-server receives nothing
