# XEP-0313 4.1: a query can filter by start, end, author and ids; an unknown id is an error
level core node
site wonderland rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter joins rabbithole@rooms.wonderland.lit as Hatter
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>1</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>1</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
swallow
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>2</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m2'><body>2</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{two}'/></message>
swallow
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><subject>3</subject><body>3</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m3'><subject>3</subject><body>3</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{three}'/></message>
swallow

alice sends
  <iq type='get' id='f1' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'/></iq>
alice receives
  <iq type='result' id='f1' from='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <x xmlns='jabber:x:data' type='form'>
      <field type='hidden' var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field>
      <field type='jid-single' var='with'/>
      <field var='start'/>
      <field var='end'/>
      <field var='before-id'/>
      <field var='after-id'/>
      <field var='{urn:xmpp:fulltext:0}fulltext'/>
      <field var='withtext'/>
      <field type='list-multi' var='ids'>
        <validate xmlns='http://jabber.org/protocol/xdata-validate' datatype='xs:string'><open/></validate></field>
      <field type='list-multi' var='{urn:warren:fmuc:0}reactions-to'>
        <validate xmlns='http://jabber.org/protocol/xdata-validate' datatype='xs:string'><open/></validate></field>
      <field type='boolean' var='{urn:warren:state:0}present'/>
    </x></query></iq>

# One occupant's messages between two ids.
alice sends
  <iq type='set' id='q1' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>
      <field var='with'><value>rabbithole@rooms.wonderland.lit/Hatter</value></field>
      <field var='after-id'><value>{one}</value></field><field var='before-id'><value>{three}</value></field></x></query></iq>
alice receives
  <message from='rabbithole@rooms.wonderland.lit'><result xmlns='urn:xmpp:mam:2' id='{two}'>{*}</result></message>
  <iq type='result' id='q1' from='rabbithole@rooms.wonderland.lit'><fin xmlns='urn:xmpp:mam:2' complete='true'>
    <set xmlns='http://jabber.org/protocol/rsm'><first>{two}</first><last>{two}</last></set></fin></iq>

# Two messages by id, the later one first.
alice sends
  <iq type='set' id='q2' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>
      <field var='ids'><value>{three}</value><value>{one}</value></field></x><flip-page/></query></iq>
alice receives
  <message from='rabbithole@rooms.wonderland.lit'><result xmlns='urn:xmpp:mam:2' id='{three}'>{*}</result></message>
  <message from='rabbithole@rooms.wonderland.lit'><result xmlns='urn:xmpp:mam:2' id='{one}'>{*}</result></message>
  <iq type='result' id='q2' from='rabbithole@rooms.wonderland.lit'><fin xmlns='urn:xmpp:mam:2' complete='true'>
    <set xmlns='http://jabber.org/protocol/rsm'><first index='0'>{one}</first><last>{three}</last><count>2</count></set></fin></iq>

# There are no messages before that year, and none after it yet.
alice sends
  <iq type='set' id='q3' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>
      <field var='end'><value>2010-06-07T00:00:00Z</value></field></x></query></iq>
  <iq type='set' id='q4' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>
      <field var='start'><value>2010-06-07T00:00:00+01:00</value></field></x>
    <set xmlns='http://jabber.org/protocol/rsm'><max>1</max></set></query></iq>
alice receives
  <iq type='result' id='q3' from='rabbithole@rooms.wonderland.lit'><fin xmlns='urn:xmpp:mam:2' complete='true'>
    <set xmlns='http://jabber.org/protocol/rsm'><count>0</count></set></fin></iq>
  <message from='rabbithole@rooms.wonderland.lit'><result xmlns='urn:xmpp:mam:2' id='{one}'>{*}</result></message>
  <iq type='result' id='q4' from='rabbithole@rooms.wonderland.lit'><fin xmlns='urn:xmpp:mam:2' complete='false'>
    <set xmlns='http://jabber.org/protocol/rsm'><first>{one}</first><last>{one}</last></set></fin></iq>

alice sends
  <iq type='get' id='q5' to='rabbithole@rooms.wonderland.lit'><metadata xmlns='urn:xmpp:mam:2'/></iq>
alice receives
  <iq type='result' id='q5' from='rabbithole@rooms.wonderland.lit'><metadata xmlns='urn:xmpp:mam:2'>
    <start id='{one}' timestamp='{*}'/><end id='{three}' timestamp='{*}'/></metadata></iq>

alice sends
  <iq type='set' id='e1' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <set xmlns='http://jabber.org/protocol/rsm'><after>never was</after></set></query></iq>
  <iq type='set' id='e2' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>
      <field var='start'><value>yesterday</value></field></x></query></iq>
  <iq type='set' id='e3' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>
      <field var='mood'><value>good</value></field></x></query></iq>
  <iq type='set' id='e4' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'>
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>
      <field var='with'><value>hatter@wonderland.lit</value></field></x></query></iq>
alice receives
  <iq type='error' id='e1' from='rabbithole@rooms.wonderland.lit'><error type='cancel'>
    <item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
  <iq type='error' id='e2' from='rabbithole@rooms.wonderland.lit'><error type='modify'>
    <bad-request xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
  <iq type='error' id='e3' from='rabbithole@rooms.wonderland.lit'><error type='cancel'>
    <feature-not-implemented xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
  <iq type='error' id='e4' from='rabbithole@rooms.wonderland.lit'><error type='auth'>
    <forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
