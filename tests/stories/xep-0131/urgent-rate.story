# XEP-0131 5.6: an urgent message above the rate limit travels as an ordinary one
level core
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
user alice alice@wonderland.lit/home
user hatter hatter@wonderland.lit/home

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter joins rabbithole@rooms.wonderland.lit as Hatter
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m4'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
swallow
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m5'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m5'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <urgent xmlns='urn:warren:alerts:0' id='{*}'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m5}'/></message>
swallow
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m6'><body>Fire</body>
    <origin-id xmlns='urn:xmpp:sid:0' id='o1'/>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit'>
    <body>Your message is not marked as urgent, because you can send 5 urgent messages a minute. It travels as an ordinary message.</body>
    <notice xmlns='urn:warren:fmuc:0' type='not-urgent'/></message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m6'><body>Fire</body>
    <origin-id xmlns='urn:xmpp:sid:0' id='o1'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m6}'/></message>
swallow

# A repeat is recognised, although the room has removed the header from the original.
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m6'><body>Fire</body>
    <origin-id xmlns='urn:xmpp:sid:0' id='o1'/>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m6'><body>Fire</body>
    <origin-id xmlns='urn:xmpp:sid:0' id='o1'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m6}'/></message>

# Each sender has a separate allowance, which recovers with time.
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m7'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m7'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <urgent xmlns='urn:warren:alerts:0' id='{*}'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m7}'/></message>
swallow
time 12s
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m8'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m8'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <urgent xmlns='urn:warren:alerts:0' id='{*}'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m8}'/></message>
swallow
