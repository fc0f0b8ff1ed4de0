# XEP-0289 8 (scenario 123): during an announced one-hour maintenance, a site's users stay in the room and are shown as away, even after a restart
level core
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
maintain wonderland 2h
crash wonderland
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>To be</body></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m1'><body>To be</body>{*}</message>
  <presence from='elsinore@talk.denmark.lit/Alice'><show>xa</show><status>Maintenance until {until}</status>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x></presence>

time 30m
crash denmark
restart denmark
time 30m
hamlet receives nothing
restart wonderland
time 10m
hamlet receives
  <presence from='elsinore@talk.denmark.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m1'><body>To be</body>{*}</message>

# Maintenance is cancelled during an outage. The peer learns this on reconnection and treats the next outage as unplanned.
cut wonderland denmark
maintain wonderland 0s
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Or not to be</body></message>
swallow
time 5m
swallow
heal wonderland denmark
time 10m
swallow
crash wonderland
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m3'><body>That is the question</body></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m3'><body>That is the question</body>{*}</message>
time 5m
hamlet receives
  <presence type='unavailable' from='elsinore@talk.denmark.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/><status code='333'/></x></presence>
