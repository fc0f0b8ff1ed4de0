# XEP-0045 10.9: joins to a destroyed room get its alternate venue, and only an owner may create it again
site wonderland rooms.wonderland.lit creation=HomeUsers
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice sends
  <presence to='den@rooms.wonderland.lit/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>
  <iq type='set' id='c1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='submit'/></query></iq>
  <iq type='set' id='x1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <destroy jid='#garden@rooms.wonderland.lit'/></query></iq>
swallow
hatter sends
  <presence to='den@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hatter receives
  <presence type='error' from='den@rooms.wonderland.lit/Hatter'><error type='cancel'>
    <gone xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>xmpp:%23garden@rooms.wonderland.lit?join</gone></error></presence>
alice joins den@rooms.wonderland.lit as Alice
