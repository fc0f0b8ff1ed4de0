# XEP-0289 8 (scenario 131): a FederatedRoom or an owner switches the notices off
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit no-outage-notices
room elsinore@talk.denmark.lit owner=hamlet@denmark.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet sends
  <iq type='set' id='c1' to='elsinore@talk.denmark.lit'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>
    <field var='{urn:warren:fmuc:0}outage-notices'><value>0</value></field></x></query></iq>
cut wonderland denmark
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>One</body></message>
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Two</body></message>
time 5m
heal wonderland denmark
time 5m
alice is told nothing
hamlet is told nothing

hamlet sends
  <iq type='set' id='c2' to='elsinore@talk.denmark.lit'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>
    <field var='{urn:warren:fmuc:0}outage-notices'><value>1</value></field></x></query></iq>
cut wonderland denmark
probe wonderland denmark
probe denmark wonderland
time 5m
hamlet is told 'rooms.wonderland.lit has been unreachable since {*}'
