# XEP-0289 5.1: an open, public room advertises the remote rooms that it is federated with
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit uplink elsinore -> rabbithole@rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit
room den@rooms.wonderland.lit members-only member=alice@wonderland.lit,hamlet@denmark.lit
room elsinore@talk.denmark.lit
room crypt@talk.denmark.lit members-only member=alice@wonderland.lit,hamlet@denmark.lit uplink=den@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

hamlet sends
  <iq type='get' id='d1' to='elsinore@talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
hamlet receives
  <iq type='result' id='d1' from='elsinore@talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#info'>{*}
    <feature var='http://isode.com/protocol/fmuc'/><x xmlns='jabber:x:data' type='result'>{*}
      <field var='{urn:warren:fmuc:0}shared-with' type='jid-multi'><value>rabbithole@rooms.wonderland.lit</value></field></x></query></iq>

hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet joins crypt@talk.denmark.lit as Hamlet
swallow
alice sends
  <iq type='get' id='d2' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
alice receives
  <iq type='result' id='d2' from='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'>{*}
    <feature var='http://isode.com/protocol/fmuc'/><x xmlns='jabber:x:data' type='result'>{*}
      <field var='{urn:warren:fmuc:0}shared-with' type='jid-multi'><value>elsinore@talk.denmark.lit</value></field></x></query></iq>
alice sends
  <iq type='get' id='d3' to='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
alice receives
  <iq type='result' id='d3' from='den@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'>{*}
    <x xmlns='jabber:x:data' type='result'>
      <field var='FORM_TYPE' type='hidden'><value>http://jabber.org/protocol/muc#roominfo</value></field>
      <field var='muc#roominfo_description' type='text-single'><value>This room is shared with {*}</value></field>
      <field var='muc#roominfo_occupants' type='text-single'><value>1</value></field>
      <field var='muc#maxhistoryfetch' type='text-single'><value>50</value></field>
      <field var='muc#roominfo_changesubject' type='boolean'><value>0</value></field>
      <field var='muc#roominfo_subjectmod' type='boolean'><value>0</value></field>
      <field var='muc#roomconfig_allowinvites' type='boolean'><value>0</value></field>
      <field var='muc#roomconfig_allowpm' type='list-single'><value>anyone</value></field></x></query></iq>
