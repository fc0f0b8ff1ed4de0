# XEP-0289 8: a slow clock does not make new messages late, on a peer or beyond it
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
site verona     rooms.verona.lit      uplink tower -> rabbithole@rooms.wonderland.lit
allow denmark <- wonderland vouch=wonderland.lit,verona.lit
allow verona <- wonderland vouch=wonderland.lit,denmark.lit
unwatched wonderland verona
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user juliet juliet@verona.lit/balcony

clock wonderland ahead 10m
clock verona ahead 10m
alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
juliet joins tower@rooms.verona.lit as Juliet
time 11m
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>To be</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m1'><body>To be</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{*}'/></message>
juliet receives
  <message type='groupchat' from='tower@rooms.verona.lit/Hamlet' id='m1'><body>To be</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='tower@rooms.verona.lit' id='{*}'/></message>
swallow
time 1m
alice is told nothing
juliet is told nothing

# A clock changes while the rooms are connected.
clock verona ahead 20m
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>Curiouser</body></message>
time 1m
juliet is told nothing
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>and curiouser</body></message>
juliet receives
  <message type='groupchat' from='tower@rooms.verona.lit/Alice' id='m3'><body>and curiouser</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='tower@rooms.verona.lit' id='{*}'/></message>
swallow
