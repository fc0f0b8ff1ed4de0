# XEP-0131 5.6: the room removes a header that only a lenient client would take for urgency
level core
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit
peer tower tower@rooms.verona.lit
user hatter hatter@wonderland.lit/tea

hatter joins rabbithole@rooms.wonderland.lit as Hatter
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high&#xFEFF;</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m1'><body>Fire</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m1}'/></message>
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='urgency '>high</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m2'><body>Fire</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m2}'/></message>
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>HIGH</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m3'><body>Fire</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m3}'/></message>
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m4'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>low</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m4'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>low</header></headers>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m4}'/></message>

# The same holds for a site that does not do this itself.
tower sends
  <presence from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit/Juliet'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/>
    <x xmlns='http://jabber.org/protocol/muc'/></presence>
swallow
tower sends
  <message type='groupchat' from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit' id='m5'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>&#xFEFF;high</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Juliet' id='m5'><body>Fire</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m5}'/></message>
tower sends
  <message type='groupchat' from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit' id='m6'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high&#xA0;</header></headers></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Juliet' id='m6'><body>Fire</body>
    <headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m6}'/></message>
