# XEP-0289 8: a user who may read the room learns which sites share it, and whether each is reachable
level core
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
site verona     rooms.verona.lit      uplink tower -> rabbithole@rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit outcast=knave@wonderland.lit
allow denmark <- wonderland vouch=wonderland.lit,verona.lit
allow verona <- wonderland vouch=wonderland.lit,denmark.lit
deny denmark <- verona
unwatched wonderland denmark
unwatched wonderland verona
user alice alice@wonderland.lit/rabbit
user knave knave@wonderland.lit/tarts
user hamlet hamlet@denmark.lit/castle
user juliet juliet@verona.lit/balcony

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
alice sends
  <iq type='get' id='s1' to='rabbithole@rooms.wonderland.lit'><sites xmlns='urn:warren:sites:0'/></iq>
alice receives
  <iq type='result' id='s1' from='rabbithole@rooms.wonderland.lit'>
    <sites xmlns='urn:warren:sites:0'>
      <site domain='rooms.verona.lit' state='idle'/>
      <site domain='talk.denmark.lit' state='reachable'/></sites></iq>
knave sends
  <iq type='get' id='s2' to='rabbithole@rooms.wonderland.lit'><sites xmlns='urn:warren:sites:0'/></iq>
knave receives
  <iq type='error' id='s2' from='rabbithole@rooms.wonderland.lit'>
    <error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>

juliet joins tower@rooms.verona.lit as Juliet
cut wonderland verona
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Anyone?</body></message>
time 1m
swallow
alice sends
  <iq type='get' id='s3' to='rabbithole@rooms.wonderland.lit'><sites xmlns='urn:warren:sites:0'/></iq>
alice receives
  <iq type='result' id='s3' from='rabbithole@rooms.wonderland.lit'>
    <sites xmlns='urn:warren:sites:0'>
      <site domain='rooms.verona.lit' state='unreachable'/>
      <site domain='talk.denmark.lit' state='reachable'/></sites></iq>
hamlet sends
  <iq type='get' id='s4' to='elsinore@talk.denmark.lit'><sites xmlns='urn:warren:sites:0'/></iq>
hamlet receives
  <iq type='result' id='s4' from='elsinore@talk.denmark.lit'>
    <sites xmlns='urn:warren:sites:0' partial='true'>
      <site domain='rooms.verona.lit' state='unreachable'/>
      <site domain='rooms.wonderland.lit' state='reachable'/></sites></iq>

heal wonderland verona
time 2m
swallow
alice sends
  <iq type='get' id='s5' to='rabbithole@rooms.wonderland.lit'><sites xmlns='urn:warren:sites:0'/></iq>
alice receives
  <iq type='result' id='s5' from='rabbithole@rooms.wonderland.lit'>
    <sites xmlns='urn:warren:sites:0'>
      <site domain='rooms.verona.lit' state='reachable'/>
      <site domain='talk.denmark.lit' state='reachable'/></sites></iq>
hamlet sends
  <iq type='get' id='s6' to='elsinore@talk.denmark.lit'><sites xmlns='urn:warren:sites:0'/></iq>
hamlet receives
  <iq type='result' id='s6' from='elsinore@talk.denmark.lit'>
    <sites xmlns='urn:warren:sites:0'>
      <site domain='rooms.verona.lit' state='indirect'/>
      <site domain='rooms.wonderland.lit' state='reachable'/></sites></iq>

# During an outage, the sites behind the hub stay listed, and are unreachable too.
cut wonderland denmark
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Who is there?</body></message>
time 1m
swallow
hamlet sends
  <iq type='get' id='s7' to='elsinore@talk.denmark.lit'><sites xmlns='urn:warren:sites:0'/></iq>
hamlet receives
  <iq type='result' id='s7' from='elsinore@talk.denmark.lit'>
    <sites xmlns='urn:warren:sites:0'>
      <site domain='rooms.verona.lit' state='unreachable'/>
      <site domain='rooms.wonderland.lit' state='unreachable'/></sites></iq>
