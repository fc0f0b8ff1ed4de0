# XEP-0045 6.3: the room list includes peers' rooms, marked as such, which can be joined without a local declaration
level core
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit creation=HomeUsers
room rabbithole@rooms.wonderland.lit title='Down the rabbit hole'
room tearoom@rooms.wonderland.lit owner=alice@wonderland.lit
peer orchard orchard@rooms.verona.lit
allow wonderland <- denmark rooms=rabbithole,tearoom
allow denmark <- wonderland their-rooms
allow denmark <- orchard their-rooms
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

# Verona never responds, which does not delay the list.
time 2s
hamlet sends
  <iq type='get' id='l1' to='talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>
hamlet receives
  <iq type='result' id='l1' from='talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#items'>
    <item jid='rabbithole%rooms.wonderland.lit@talk.denmark.lit' name='Down the rabbit hole (rooms.wonderland.lit)'/>
    <item jid='tearoom%rooms.wonderland.lit@talk.denmark.lit' name='tearoom (rooms.wonderland.lit)'/></query></iq>

# A room that the peer hides soon disappears from the local list.
alice joins tearoom@rooms.wonderland.lit as Alice
alice sends
  <iq type='set' id='c1' to='tearoom@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>
    <field var='muc#roomconfig_publicroom'><value>0</value></field></x></query></iq>
swallow
time 1m
swallow
# A room that is in use stays listed under the same address.
hamlet joins rabbithole%rooms.wonderland.lit@talk.denmark.lit as Hamlet
hamlet sends
  <iq type='get' id='l2' to='talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>
hamlet receives
  <iq type='result' id='l2' from='talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#items'>
    <item jid='rabbithole%rooms.wonderland.lit@talk.denmark.lit' name='Down the rabbit hole (rooms.wonderland.lit)'/></query></iq>
