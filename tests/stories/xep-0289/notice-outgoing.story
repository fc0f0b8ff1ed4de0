# XEP-0289 8: the notice after an outage counts the site's own delayed messages once, also across a restart
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m0'><body>On time</body></message>
time 1m
cut wonderland denmark
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>To be</body></message>
time 45s
hamlet is told 'rooms.wonderland.lit has been unreachable since {*}'
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Or not</body></message>
swallow
crash denmark
restart denmark
heal wonderland denmark
time 2m
hamlet is told 'rooms.wonderland.lit is reachable again. 2 messages written here had to wait.'

# The facts also give the period.
hamlet sends
  <iq type='set' id='q1' to='elsinore@talk.denmark.lit'><query xmlns='urn:xmpp:mam:2'>
    <set xmlns='http://jabber.org/protocol/rsm'><max>1</max><before/></set></query></iq>
hamlet receives
  <message from='elsinore@talk.denmark.lit'><result xmlns='urn:xmpp:mam:2' id='{*}'><forwarded xmlns='urn:xmpp:forward:0'>
    <delay xmlns='urn:xmpp:delay' stamp='{*}'/>
    <message xmlns='jabber:client' type='groupchat' from='elsinore@talk.denmark.lit/talk.denmark.lit' id='{*}'>{*}
      <notice xmlns='urn:warren:fmuc:0' type='restored' peer='rabbithole@rooms.wonderland.lit'>
        <fact type='restored' sites='rooms.wonderland.lit'/>
        <fact type='sent-late' messages='2' start='{*}T12:01:00Z' end='{*}T12:01:45Z'/></notice></message>
    </forwarded></result></message>
  <iq type='result' id='q1' from='elsinore@talk.denmark.lit'>{*}</iq>
time 2s
hamlet is told 'This room is shared with {*}'
