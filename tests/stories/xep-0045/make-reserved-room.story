# XEP-0045 10.1.3: the creator retrieves the form with the current values and submits it, and the settings apply to other users
level core node real
site wonderland rooms.wonderland.lit creation=HomeUsers
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice sends
  <presence to='den@rooms.wonderland.lit/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>
  <iq type='get' id='c1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'/></iq>
alice receives
  <presence from='den@rooms.wonderland.lit/Alice'>{*}</presence>
  <message type='groupchat' from='den@rooms.wonderland.lit'><subject/></message>
  <iq type='result' id='c1' from='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='form'>
      <field var='FORM_TYPE' type='hidden'><value>http://jabber.org/protocol/muc#roomconfig</value></field>
      <field var='muc#roomconfig_roomname' type='text-single'><value/></field>
      <field var='muc#roomconfig_roomdesc' type='text-single'><value/></field>
      <field var='muc#roomconfig_lang' type='text-single'><value/></field>
      <field var='muc#roomconfig_publicroom' type='boolean'><value>1</value></field>
      <field var='muc#roomconfig_persistentroom' type='boolean'><value>1</value></field>
      <field var='muc#roomconfig_membersonly' type='boolean'><value>0</value></field>
      <field var='muc#roomconfig_moderatedroom' type='boolean'><value>0</value></field>
      <field var='muc#roomconfig_whois' type='list-single'><value>moderators</value>
        <option><value>moderators</value></option><option><value>anyone</value></option></field>
      <field var='muc#roomconfig_roomsecret' type='text-private'><value/></field>
      <field var='muc#roomconfig_passwordprotectedroom' type='boolean'><value>0</value></field>
      <field var='muc#roomconfig_maxusers' type='list-single'><value>none</value><option><value>none</value></option>
        <option><value>10</value></option><option><value>50</value></option><option><value>200</value></option></field>
      <field var='muc#maxhistoryfetch' type='text-single'><value>50</value></field>
      <field var='muc#roomconfig_enablearchiving' type='boolean'><value>1</value></field>
      <field var='muc#roomconfig_changesubject' type='boolean'><value>0</value></field>
      <field var='muc#roomconfig_allowpm' type='list-single'><value>anyone</value><option><value>anyone</value></option>
        <option><value>participants</value></option><option><value>moderators</value></option>
        <option><value>none</value></option></field>
      <field var='muc#roomconfig_allowinvites' type='boolean'><value>0</value></field>
      <field var='muc#roomconfig_getmemberlist' type='list-multi'>
        <value>moderator</value><value>participant</value><value>visitor</value>
        <option><value>moderator</value></option><option><value>participant</value></option>
        <option><value>visitor</value></option></field>
      <field var='muc#roomconfig_presencebroadcast' type='list-multi'>
        <value>moderator</value><value>participant</value><value>visitor</value>
        <option><value>moderator</value></option><option><value>participant</value></option>
        <option><value>visitor</value></option></field>
      <field var='{urn:warren:fmuc:0}joins' type='text-single'><value/></field>
      <field var='{urn:warren:fmuc:0}outage-notices' type='boolean'><value>1</value></field>
      <field var='{urn:warren:fmuc:0}urgent-senders' type='list-single'><value>participants</value>
        <option><value>participants</value></option><option><value>members</value></option>
        <option><value>moderators</value></option><option><value>none</value></option></field>
      <field var='{urn:warren:fmuc:0}urgent-prefix' type='boolean'><value>0</value></field>
      <field var='muc#roomconfig_roomadmins' type='jid-multi'/>
      <field var='muc#roomconfig_roomowners' type='jid-multi'><value>alice@wonderland.lit</value></field>
    </x></query></iq>

alice sends
  <iq type='set' id='c2' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='submit'>
      <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>
      <field var='muc#roomconfig_roomname'><value>The Den</value></field>
      <field var='muc#roomconfig_membersonly'><value>true</value></field>
      <field var='muc#roomconfig_persistentroom'><value>1</value></field>
      <field var='muc#roomconfig_publicroom'><value>0</value></field>
      <field var='muc#roomconfig_roomadmins'><value>dormouse@wonderland.lit</value></field>
    </x></query></iq>
alice receives
  <iq type='result' id='c2' from='den@rooms.wonderland.lit'/>
  <message from='den@rooms.wonderland.lit'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='admin' role='none' jid='dormouse@wonderland.lit'/></x></message>

hatter sends
  <presence to='den@rooms.wonderland.lit/Hatter' id='j2'><x xmlns='http://jabber.org/protocol/muc'/></presence>
  <iq type='get' id='d1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
hatter receives
  <presence type='error' from='den@rooms.wonderland.lit/Hatter' id='j2'><error type='auth'>
    <registration-required xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
  <iq type='result' id='d1' from='den@rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#info'>{*}
      <identity category='conference' type='text' name='den'/>
      <feature var='muc_hidden'/><feature var='muc_membersonly'/></query></iq>
alice sends
  <iq type='get' id='d3' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
alice receives
  <iq type='result' id='d3' from='den@rooms.wonderland.lit'>
    <query xmlns='http://jabber.org/protocol/disco#info'>{*}
      <identity category='conference' type='text' name='The Den'/>
      <feature var='muc_hidden'/><feature var='muc_persistent'/><feature var='muc_membersonly'/></query></iq>
hatter sends
  <iq type='get' id='d2' to='rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>
hatter receives
  <iq type='result' id='d2' from='rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>

# The room persists while it is empty.
alice leaves den@rooms.wonderland.lit
alice sends
  <iq type='get' id='a1' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='admin'/></query></iq>
alice receives
  <iq type='result' id='a1' from='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='admin' jid='dormouse@wonderland.lit'/></query></iq>
