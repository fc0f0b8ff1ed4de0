# XEP-0289 8 (scenario 123): when maintenance overruns the announced time, the site's users are removed as after any outage
level core
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
maintain denmark 48h
crash denmark
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Curiouser</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>Curiouser</body>{*}</message>
  <presence from='rabbithole@rooms.wonderland.lit/Hamlet'><show>xa</show><status>Maintenance until {until}</status>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x></presence>
time 23h
alice receives nothing
# Users are retained for at most one day.
time 1h
alice receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/><status code='333'/></x></presence>
