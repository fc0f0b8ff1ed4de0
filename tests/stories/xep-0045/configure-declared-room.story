# XEP-0045 10.2: owners can read but not change the settings that a room's declaration controls; other settings are editable
requires declared-rooms
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit title='Down the hole' members-only owner=alice@wonderland.lit
user alice alice@wonderland.lit/rabbit

alice sends
  <iq type='get' id='c1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'/></iq>
alice receives
  <iq type='result' id='c1' from='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='form'>{*}
      <field type='fixed'><value>Name: Down the hole</value></field>
      <field type='fixed'><value>Members only: yes</value></field>
      <field var='muc#roomconfig_publicroom' type='boolean'><value>1</value></field></x></query></iq>

alice sends
  <iq type='set' id='c2' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='submit'>
      <field var='muc#roomconfig_membersonly'><value>0</value></field></x></query></iq>
alice receives
  <iq type='error' id='c2' from='rabbithole@rooms.wonderland.lit'><error type='cancel'>
    <not-allowed xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>

# Submitting the current value does not count as a change.
alice sends
  <iq type='set' id='c3' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#owner'>
    <x xmlns='jabber:x:data' type='submit'>
      <field var='muc#roomconfig_membersonly'><value>true</value></field>
      <field var='muc#roomconfig_publicroom'><value>0</value></field></x></query></iq>
alice receives
  <iq type='result' id='c3' from='rabbithole@rooms.wonderland.lit'/>
alice sends
  <iq type='get' id='d2' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
alice receives
  <iq type='result' id='d2' from='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'>{*}
    <feature var='muc_hidden'/></query></iq>
