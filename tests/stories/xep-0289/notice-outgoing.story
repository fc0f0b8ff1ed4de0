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
hamlet is told 'rooms.wonderland.lit is reachable again. No messages from there arrived late. 2 messages written here between 12:01:00 and 12:01:45 UTC had to wait, so users there may not have seen them at that time.'
