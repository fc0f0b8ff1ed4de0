# XEP-0289 5.6: a private message to another site arrives, or its sender gets an error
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
user phone hamlet@denmark.lit/phone

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
juliet joins tower@rooms.verona.lit as Juliet
phone joins elsinore@talk.denmark.lit as Hamlet
time 1m
hamlet sends
  <message type='chat' to='elsinore@talk.denmark.lit/Juliet' id='p1'><body>A word</body></message>
juliet receives
  <message type='chat' from='tower@rooms.verona.lit/Hamlet' id='p1'><body>A word</body>{*}</message>
time 1m
hamlet receives nothing

# The second link fails.
cut wonderland verona
hamlet sends
  <message type='chat' to='elsinore@talk.denmark.lit/Juliet' id='p2'><body>A word</body></message>
time 21s
hamlet receives
  <message type='error' from='elsinore@talk.denmark.lit/Juliet' id='p2'>
    <error type='wait'><remote-server-timeout xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>

# The other site knows Hamlet only by his first client.
phone sends
  <message type='chat' to='elsinore@talk.denmark.lit/Alice' id='p3'><body>A word</body></message>
alice receives
  <message type='chat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='p3'><body>A word</body>{*}</message>

# The first link fails.
cut wonderland denmark
hamlet sends
  <message type='chat' to='elsinore@talk.denmark.lit/Alice' id='p4'><body>A word</body></message>
time 21s
hamlet receives
  <message type='error' from='elsinore@talk.denmark.lit/Alice' id='p4'>
    <error type='wait'><remote-server-timeout xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>
