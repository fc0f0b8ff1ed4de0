# XEP-0289 8 (scenario 129): a restart neither repeats the first notice nor loses the second
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
cut wonderland denmark
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>One</body></message>
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Two</body></message>
time 1m
alice is told 'talk.denmark.lit has been unreachable since {*}'
hamlet is told 'rooms.wonderland.lit has been unreachable since {*}'
crash wonderland
restart wonderland
crash denmark
restart denmark
time 5m
alice is told nothing
hamlet is told nothing
crash wonderland
heal wonderland denmark
restart wonderland
time 2m
alice is told 'talk.denmark.lit is reachable again. 1 message {*}'
hamlet is told 'rooms.wonderland.lit is reachable again. 1 message {*}'
crash denmark
restart denmark
time 5m
alice is told nothing
hamlet is told nothing
