# XEP-0045 6.6: a disco request from a non-occupant to an occupant JID gets bad-request, and a ping gets not-acceptable
site wonderland rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter sends
  <iq type='get' id='d1' to='rabbithole@rooms.wonderland.lit/Alice'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
  <iq type='get' id='d2' to='rabbithole@rooms.wonderland.lit/Nobody'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>
  <iq type='get' id='p1' to='rabbithole@rooms.wonderland.lit/Alice'><ping xmlns='urn:xmpp:ping'/></iq>
hatter receives
  <iq type='error' id='d1' from='rabbithole@rooms.wonderland.lit/Alice'><error type='modify'>
    <bad-request xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
  <iq type='error' id='d2' from='rabbithole@rooms.wonderland.lit/Nobody'><error type='modify'>
    <bad-request xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
  <iq type='error' id='p1' from='rabbithole@rooms.wonderland.lit/Alice'><error type='cancel'>
    <not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>

# The same applies when the room does not exist.
hatter sends
  <iq type='get' id='d3' to='nowhere@rooms.wonderland.lit/Alice'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
hatter receives
  <iq type='error' id='d3' from='nowhere@rooms.wonderland.lit/Alice'><error type='modify'>
    <bad-request xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
