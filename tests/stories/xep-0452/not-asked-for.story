# XEP-0452 3: a nick that an admin has set in the member list does not opt the user in to notifications
site wonderland rooms.wonderland.lit creation=HomeUsers
user alice alice@wonderland.lit/rabbit
user hatters hatter@wonderland.lit

alice sends
  <presence to='den@rooms.wonderland.lit/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>
  <iq type='set' id='c1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='submit'/></query></iq>
  <iq type='set' id='a1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='member' jid='hatter@wonderland.lit' nick='Hatter'/></query></iq>
swallow
alice sends
  <message type='groupchat' to='den@rooms.wonderland.lit' id='m1'><body>Hatter: buy my hats</body></message>
alice receives
  <message type='groupchat' from='den@rooms.wonderland.lit/Alice' id='m1'><body>Hatter: buy my hats</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='6'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='den@rooms.wonderland.lit' id='{one}'/></message>
hatters receives nothing
