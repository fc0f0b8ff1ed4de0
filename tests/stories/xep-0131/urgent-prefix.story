# XEP-0131 5.6: the prefix marks a message as urgent only if the room enables it
level core
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
user alice alice@wonderland.lit/home

alice joins rabbithole@rooms.wonderland.lit as Alice
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>!urgent Fire</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>!urgent Fire</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m1}'/></message>

alice sends
  <iq type='set' id='c' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>
    <field var='{urn:warren:fmuc:0}urgent-prefix'><value>1</value></field></x></query></iq>
swallow
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>!URGENT: Fire</body>
    <origin-id xmlns='urn:xmpp:sid:0' id='o1'/></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m2'><body>!URGENT: Fire</body>
    <origin-id xmlns='urn:xmpp:sid:0' id='o1'/>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <urgent xmlns='urn:warren:alerts:0' id='{*}'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m2}'/></message>
# A repeat is recognised, although the room has added the header to the original.
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>!URGENT: Fire</body>
    <origin-id xmlns='urn:xmpp:sid:0' id='o1'/></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m2'><body>!URGENT: Fire</body>
    <origin-id xmlns='urn:xmpp:sid:0' id='o1'/>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <urgent xmlns='urn:warren:alerts:0' id='{*}'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m2}'/></message>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>!urgently</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m3'><body>!urgently</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m3}'/></message>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m4'><body>Écrié !urgent</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m4'><body>Écrié !urgent</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m4}'/></message>
