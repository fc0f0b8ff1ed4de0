# XEP-0131 3.2: a room lists the headers that it supports
level core
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/home

alice sends
  <iq type='get' id='d1' to='rabbithole@rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#info' node='http://jabber.org/protocol/shim'/></iq>
alice receives
  <iq type='result' id='d1' from='rabbithole@rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#info' node='http://jabber.org/protocol/shim'>
      <feature var='http://jabber.org/protocol/shim#Urgency'/></query></iq>
