# XEP-0131 5.6: a sender without the right is told, and the message keeps its other headers
level core
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit member=hatter@wonderland.lit
user alice alice@wonderland.lit/home
user hatter hatter@wonderland.lit/home
user dodo dodo@wonderland.lit/home

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter joins rabbithole@rooms.wonderland.lit as Hatter
dodo joins rabbithole@rooms.wonderland.lit as Dodo
dodo sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
dodo receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Dodo' id='m1'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <urgent xmlns='urn:warren:alerts:0' id='{*}'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m1}'/></message>
swallow

alice sends
  <iq type='set' id='c' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>
    <field var='{urn:warren:fmuc:0}urgent-senders'><value>members</value></field></x></query></iq>
swallow
dodo sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Keywords'>deck</header></headers></message>
dodo receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit'>
    <body>Your message is not marked as urgent, because only members may do that here. It travels as an ordinary message.</body>
    <notice xmlns='urn:warren:fmuc:0' type='not-urgent'/></message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Dodo' id='m2'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Keywords'>deck</header></headers>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m2}'/></message>
swallow
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m3'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <urgent xmlns='urn:warren:alerts:0' id='{*}'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m3}'/></message>
swallow

alice sends
  <iq type='set' id='c' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>
    <field var='{urn:warren:fmuc:0}urgent-senders'><value>moderators</value></field></x></query></iq>
swallow
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m4'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit'>
    <body>Your message is not marked as urgent, because only moderators may do that here. It travels as an ordinary message.</body>
    <notice xmlns='urn:warren:fmuc:0' type='not-urgent'/></message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m4'><body>Fire</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m4}'/></message>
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
  <iq type='set' id='c' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>
    <field var='{urn:warren:fmuc:0}urgent-senders'><value>none</value></field></x></query></iq>
swallow
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m6'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit'>
    <body>Your message is not marked as urgent, because this room does not allow that. It travels as an ordinary message.</body>
    <notice xmlns='urn:warren:fmuc:0' type='not-urgent'/></message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m6'><body>Fire</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m6}'/></message>
swallow
