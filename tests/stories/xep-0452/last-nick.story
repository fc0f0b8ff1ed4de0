# XEP-0452 3.2: an absent member is notified when a message names the nick that the member used last, and can opt out
level core
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit member=hatter@wonderland.lit,hare@wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea
user hatters-server hatter@wonderland.lit
user hare hare@wonderland.lit/march
user hares-server hare@wonderland.lit
user guest guest@wonderland.lit/x
user guests-server guest@wonderland.lit

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter joins rabbithole@rooms.wonderland.lit as Milliner
hatter leaves rabbithole@rooms.wonderland.lit
hatter joins rabbithole@rooms.wonderland.lit as Hatter
hatter leaves rabbithole@rooms.wonderland.lit
guest joins rabbithole@rooms.wonderland.lit as Guest
guest leaves rabbithole@rooms.wonderland.lit
time 5s
crash wonderland
restart wonderland
swallow

# Only the last nick counts, and only for members.
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Milliner, Guest: tea?</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>Milliner, Guest: tea?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m1}'/></message>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>Hatter: tea?</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m2'><body>Hatter: tea?</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='6'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m2}'/></message>
hatters-server receives
  <message from='rabbithole@rooms.wonderland.lit' id='{m2}'><body>Alice: Hatter: tea?</body>
    <mentions xmlns='urn:xmpp:mmn:0'>{*}</mentions></message>

# While another occupant uses the nick, the mention is for that occupant.
guest joins rabbithole@rooms.wonderland.lit as Hatter
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>Hatter: cake?</body></message>
hatters-server receives nothing
swallow
guest leaves rabbithole@rooms.wonderland.lit

# Of two members, the one who used the nick last is notified.
hare joins rabbithole@rooms.wonderland.lit as Hatter
hare leaves rabbithole@rooms.wonderland.lit
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m4'><body>Hatter, wine?</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m4'><body>Hatter, wine?</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='6'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m4}'/></message>
hares-server receives
  <message from='rabbithole@rooms.wonderland.lit' id='{m4}'><body>Alice: Hatter, wine?</body>
    <mentions xmlns='urn:xmpp:mmn:0'>{*}</mentions></message>

# Opting out needs no registration, and outlasts later visits.
hare sends
  <iq type='get' id='d1' to='rabbithole@rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#items' node='http://jabber.org/protocol/commands'/></iq>
  <iq type='set' id='c1' to='rabbithole@rooms.wonderland.lit'>
    <command xmlns='http://jabber.org/protocol/commands' node='urn:warren:muc:0#notifications'>
      <x xmlns='jabber:x:data' type='submit'>
        <field var='{urn:warren:muc:0}notify'><value>nothing</value></field></x></command></iq>
hare receives
  <iq type='result' id='d1' from='rabbithole@rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#items' node='http://jabber.org/protocol/commands'>
      <item jid='rabbithole@rooms.wonderland.lit' node='urn:warren:muc:0#notifications' name='{*}'/></query></iq>
  <iq type='result' id='c1' from='rabbithole@rooms.wonderland.lit'>
    <command xmlns='http://jabber.org/protocol/commands' node='urn:warren:muc:0#notifications' sessionid='{*}' status='completed'/></iq>
hare joins rabbithole@rooms.wonderland.lit as Hare
hare leaves rabbithole@rooms.wonderland.lit
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m5'><body>Hare, Hatter: anyone?</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m5'><body>Hare, Hatter: anyone?</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='4'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m5}'/></message>

guest sends
  <iq type='set' id='c2' to='rabbithole@rooms.wonderland.lit'>
    <command xmlns='http://jabber.org/protocol/commands' node='urn:warren:muc:0#notifications'/></iq>
guest receives
  <iq type='error' id='c2' from='rabbithole@rooms.wonderland.lit'><error type='auth'>
    <forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
