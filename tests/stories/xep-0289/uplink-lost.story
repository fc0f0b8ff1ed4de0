# XEP-0289 8: when the upstream fails, another takes over and the first one returns, each message is delivered once
level core
requires normal-link
site wonderland rooms.wonderland.lit
site verona     rooms.verona.lit      uplink tower -> rabbithole@rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit uplink elsinore -> tower@rooms.verona.lit
unwatched wonderland verona
unwatched wonderland denmark
unwatched verona denmark
allow wonderland <- denmark vouch=denmark.lit,verona.lit
allow wonderland <- verona vouch=denmark.lit,verona.lit
allow verona <- wonderland vouch=wonderland.lit,denmark.lit
allow denmark <- wonderland vouch=wonderland.lit,verona.lit
allow denmark <- verona vouch=wonderland.lit,verona.lit
user alice alice@wonderland.lit/rabbit
user juliet juliet@verona.lit/balcony
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
juliet joins tower@rooms.verona.lit as Juliet
hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>Before</body></message>
time 2m
swallow

crash wonderland
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Who is there?</body></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m2'><body>Who is there?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{two}'/></message>
juliet receives nothing
time 45s
juliet receives
  <message type='groupchat' from='tower@rooms.verona.lit/Hamlet' id='m2'><body>Who is there?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='tower@rooms.verona.lit' id='{two}'/>
    <delay xmlns='urn:xmpp:delay' from='tower@rooms.verona.lit' stamp='{t2}'/>
    <delay xmlns='urn:xmpp:delay' from='elsinore@talk.denmark.lit' stamp='{t2}'/></message>
hamlet receives nothing

juliet sends
  <message type='groupchat' to='tower@rooms.verona.lit' id='m3'><body>I</body></message>
juliet receives
  <message type='groupchat' from='tower@rooms.verona.lit/Juliet' id='m3'><body>I</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='tower@rooms.verona.lit' id='{three}'/></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Juliet' id='m3'><body>I</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{three}'/></message>

# Alice is unreachable for longer than the grace period.
time 60s
hamlet receives
  <presence type='unavailable' from='elsinore@talk.denmark.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/><status code='333'/></x></presence>
juliet receives
  <presence type='unavailable' from='tower@rooms.verona.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/><status code='333'/></x></presence>

# Hamlet's room switches upstream again. Other occupants may see Hamlet leave and rejoin.
restart wonderland
time 3m
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m2'><body>Who is there?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{two}'/>
    <delay xmlns='urn:xmpp:delay' from='rabbithole@rooms.wonderland.lit' stamp='{t2}'/>
    <delay xmlns='urn:xmpp:delay' from='elsinore@talk.denmark.lit' stamp='{t2}'/>{*}</message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Juliet' id='m3'><body>I</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{three}'/>
    <delay xmlns='urn:xmpp:delay' from='rabbithole@rooms.wonderland.lit' stamp='{t3}'/>{*}</message>
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/></x></presence>
  <presence from='rabbithole@rooms.wonderland.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
hamlet receives
  <presence from='elsinore@talk.denmark.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
juliet receives
  <presence from='tower@rooms.verona.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
  <presence type='unavailable' from='tower@rooms.verona.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/></x></presence>
  <presence from='tower@rooms.verona.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
# On multi-node sites, Juliet may see the leave and rejoin once more.
swallow
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m4'><body>Who is there?</body></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m4'><body>Who is there?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{four}'/></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m4'><body>Who is there?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{four}'/></message>
juliet receives
  <message type='groupchat' from='tower@rooms.verona.lit/Hamlet' id='m4'><body>Who is there?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='tower@rooms.verona.lit' id='{four}'/></message>
