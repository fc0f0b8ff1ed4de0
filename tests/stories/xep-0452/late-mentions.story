# XEP-0452 3.2: the mentions that arrive after a long outage share one notification
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user hamlets-server hamlet@denmark.lit
user ophelia ophelia@denmark.lit/river

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
ophelia joins elsinore@talk.denmark.lit as Ophelia
hamlet sends
  <iq type='set' id='r1' to='elsinore@talk.denmark.lit'><query xmlns='jabber:iq:register'>
    <x xmlns='jabber:x:data' type='submit'><field var='muc#register_roomnick'><value>Hamlet</value></field></x></query></iq>
swallow
hamlet leaves elsinore@talk.denmark.lit
cut wonderland denmark
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Hamlet?</body></message>
time 1m
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>Anybody?</body></message>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>Answer, Hamlet</body></message>
time 20m
swallow
heal wonderland denmark
time 10m
hamlets-server receives
  <message from='elsinore@talk.denmark.lit'>
    <body>You were mentioned in 2 messages that arrived late, written between 12:00:00 and 12:01:00 UTC. Alice: Answer, Hamlet</body>
    <mentions xmlns='urn:xmpp:mmn:0'>{*}</mentions></message>
hamlets-server receives nothing
swallow
