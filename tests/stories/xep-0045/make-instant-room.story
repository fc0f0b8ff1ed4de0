# XEP-0045 10.1.2: joining an unused address creates a room, which is locked until the form is submitted and ends if it was never used
level core node real
site wonderland rooms.wonderland.lit creation=HomeUsers
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice sends
  <presence to='den@rooms.wonderland.lit/Alice' id='j1'><x xmlns='http://jabber.org/protocol/muc'/></presence>
alice receives
  <presence from='den@rooms.wonderland.lit/Alice' id='j1'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='owner' role='moderator' jid='alice@wonderland.lit/rabbit'/>
    <status code='110'/><status code='201'/></x></presence>
  <message type='groupchat' from='den@rooms.wonderland.lit'><subject/></message>

# The locked room does not exist for other users.
hatter sends
  <presence to='den@rooms.wonderland.lit/Hatter' id='j2'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hatter receives
  <presence type='error' from='den@rooms.wonderland.lit/Hatter' id='j2'><error type='cancel'>
    <item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
hatter sends
  <iq type='get' id='d1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
hatter receives
  <iq type='error' id='d1' from='den@rooms.wonderland.lit'><error type='cancel'>
    <item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>

alice sends
  <iq type='set' id='c1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='submit'/></query></iq>
alice receives
  <iq type='result' id='c1' from='den@rooms.wonderland.lit'/>
hatter joins den@rooms.wonderland.lit as Hatter

alice leaves den@rooms.wonderland.lit
hatter leaves den@rooms.wonderland.lit
alice sends
  <iq type='get' id='d2' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
alice receives
  <iq type='error' id='d2' from='den@rooms.wonderland.lit'><error type='cancel'>
    <item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
