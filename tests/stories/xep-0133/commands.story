# XEP-0133 4: only a service administrator may list all rooms, send an announcement to them and destroy one
site wonderland rooms.wonderland.lit creation=HomeUsers admin=queen@wonderland.lit
user alice alice@wonderland.lit/rabbit
user queen queen@wonderland.lit/court

alice sends
  <presence to='den@rooms.wonderland.lit/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>
  <iq type='set' id='c1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_roomname'><value>The Den</value></field>
      <field var='muc#roomconfig_publicroom'><value>0</value></field></x></query></iq>
swallow
alice sends
  <iq type='set' id='a1' to='rooms.wonderland.lit'>
    <command xmlns='http://jabber.org/protocol/commands' node='urn:warren:muc:0#rooms' action='execute'/></iq>
  <iq type='get' id='a2' to='rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#items' node='http://jabber.org/protocol/commands'/></iq>
alice receives
  <iq type='error' id='a1' from='rooms.wonderland.lit'><error type='auth'>
    <forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
  <iq type='error' id='a2' from='rooms.wonderland.lit'><error type='cancel'>
    <item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>

queen sends
  <iq type='get' id='q1' to='rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#items' node='http://jabber.org/protocol/commands'/></iq>
  <iq type='set' id='q2' to='rooms.wonderland.lit'>
    <command xmlns='http://jabber.org/protocol/commands' node='urn:warren:muc:0#rooms' action='execute'/></iq>
queen receives
  <iq type='result' id='q1' from='rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#items' node='http://jabber.org/protocol/commands'>
      <item jid='rooms.wonderland.lit' node='urn:warren:muc:0#rooms' name='{*}'/>
      <item jid='rooms.wonderland.lit' node='urn:warren:muc:0#destroy' name='{*}'/>
      <item jid='rooms.wonderland.lit' node='http://jabber.org/protocol/admin#announce' name='{*}'/></query></iq>
  <iq type='result' id='q2' from='rooms.wonderland.lit'><command xmlns='http://jabber.org/protocol/commands'
      node='urn:warren:muc:0#rooms' sessionid='{*}' status='executing'><actions execute='complete'><complete/></actions>
    <x xmlns='jabber:x:data' type='form'>{*}</x></command></iq>
queen sends
  <iq type='set' id='q3' to='rooms.wonderland.lit'>
    <command xmlns='http://jabber.org/protocol/commands' node='urn:warren:muc:0#rooms' action='complete'>
      <x xmlns='jabber:x:data' type='submit'/></command></iq>
queen receives
  <iq type='result' id='q3' from='rooms.wonderland.lit'><command xmlns='http://jabber.org/protocol/commands'
      node='urn:warren:muc:0#rooms' sessionid='{*}' status='completed'><note type='info'>Rooms: 1</note>
    <x xmlns='jabber:x:data' type='result'>{*}<item>
      <field var='room'><value>den@rooms.wonderland.lit</value></field><field var='name'><value>The Den</value></field>
      <field var='made-by'><value>alice@wonderland.lit</value></field></item></x></command></iq>

queen sends
  <iq type='set' id='q4' to='rooms.wonderland.lit'>
    <command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#announce'>
      <x xmlns='jabber:x:data' type='submit'>
        <field var='announcement'><value>Croquet at nine</value></field></x></command></iq>
queen receives
  <iq type='result' id='q4' from='rooms.wonderland.lit'><command xmlns='http://jabber.org/protocol/commands'
      node='http://jabber.org/protocol/admin#announce' sessionid='{*}' status='completed'>
    <note type='info'>Rooms that received the announcement: 1</note></command></iq>
alice receives
  <message type='groupchat' from='den@rooms.wonderland.lit/rooms.wonderland.lit'><body>Croquet at nine</body>
    <notice xmlns='urn:warren:fmuc:0' type='announcement'/></message>

queen sends
  <iq type='set' id='q5' to='rooms.wonderland.lit'>
    <command xmlns='http://jabber.org/protocol/commands' node='urn:warren:muc:0#destroy'>
      <x xmlns='jabber:x:data' type='submit'><field var='room'><value>den@rooms.wonderland.lit</value></field>
        <field var='reason'><value>Off with it</value></field></x></command></iq>
queen receives
  <iq type='result' id='q5' from='rooms.wonderland.lit'><command xmlns='http://jabber.org/protocol/commands'
      node='urn:warren:muc:0#destroy' sessionid='{*}' status='completed'>
    <note type='info'>den@rooms.wonderland.lit is destroyed</note></command></iq>
alice receives
  <presence type='unavailable' from='den@rooms.wonderland.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='alice@wonderland.lit/rabbit'/><status code='110'/>
    <destroy><reason>Off with it</reason></destroy></x></presence>
