# XEP-0045 7.13, 8.6: a voice request may omit the role, and an approval may name the visitor by JID alone or by nick alone
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit moderated owner=alice@wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice joins rabbithole@rooms.wonderland.lit as Alice

hatter joins rabbithole@rooms.wonderland.lit as Hatter
hatter sends
  <message to='rabbithole@rooms.wonderland.lit'><x xmlns='jabber:x:data' type='submit'>
    <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#request</value></field></x></message>
alice receives
  <message from='rabbithole@rooms.wonderland.lit'><x xmlns='jabber:x:data' type='form'>{*}</x></message>
alice sends
  <message to='rabbithole@rooms.wonderland.lit'><x xmlns='jabber:x:data' type='submit'>
    <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#request</value></field>
    <field var='muc#jid'><value>hatter@wonderland.lit</value></field>
    <field var='muc#request_allow'><value>1</value></field></x></message>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'>{*}</item></x></presence>
swallow
hatter leaves rabbithole@rooms.wonderland.lit

hatter joins rabbithole@rooms.wonderland.lit as Hatter
hatter sends
  <message to='rabbithole@rooms.wonderland.lit'><x xmlns='jabber:x:data' type='submit'>
    <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#request</value></field></x></message>
alice receives
  <message from='rabbithole@rooms.wonderland.lit'><x xmlns='jabber:x:data' type='form'>{*}</x></message>
alice sends
  <message to='rabbithole@rooms.wonderland.lit'><x xmlns='jabber:x:data' type='submit'>
    <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#request</value></field>
    <field var='muc#roomnick'><value>Hatter</value></field>
    <field var='muc#request_allow'><value>1</value></field></x></message>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'>{*}</item></x></presence>
swallow
hatter leaves rabbithole@rooms.wonderland.lit
