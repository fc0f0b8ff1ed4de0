# XEP-0045 6.3, 6.4: an empty node attribute in a disco request means no node
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit title='Down the hole'
user alice alice@wonderland.lit/rabbit

alice sends
  <iq type='get' id='d1' to='rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#items' node=''/></iq>
alice receives
  <iq type='result' id='d1' from='rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#items'>
    <item jid='rabbithole@rooms.wonderland.lit' name='Down the hole'/></query></iq>

alice sends
  <iq type='get' id='d2' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info' node=''/></iq>
alice receives
  <iq type='result' id='d2' from='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'>{*}
    <identity category='conference' type='text' name='Down the hole'/></query></iq>
