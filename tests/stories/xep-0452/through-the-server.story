# XEP-0452 3.2: a notification is routed through the user's server to clients that are not in the room
level real
site wonderland rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter joins rabbithole@rooms.wonderland.lit as Hatter
hatter sends
  <iq type='set' id='r1' to='rabbithole@rooms.wonderland.lit'><query xmlns='jabber:iq:register'>
    <x xmlns='jabber:x:data' type='submit'><field var='muc#register_roomnick'><value>Hatter</value></field></x></query></iq>
hatter receives
  <iq type='result' id='r1' from='rabbithole@rooms.wonderland.lit'/>
hatter leaves rabbithole@rooms.wonderland.lit

# Presence to the user's own bare JID acts like initial presence and marks the client as online.
hatter sends
  <presence to='hatter@wonderland.lit'/>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Hatter, tea?</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>Hatter, tea?</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='6'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
hatter receives
  <message from='rabbithole@rooms.wonderland.lit' to='hatter@wonderland.lit' id='{one}'><body>Alice: Hatter, tea?</body>
    <mentions xmlns='urn:xmpp:mmn:0'>{*}</mentions></message>
