# XEP-0289 5.2: the author learns when a file does not travel with a message
level core
site wonderland rooms.wonderland.lit upload=alice@wonderland.lit
site denmark    talk.denmark.lit     files uplink garden -> garden@rooms.wonderland.lit
unwatched wonderland denmark
user hamlet hamlet@denmark.lit/castle
user alice  alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice joins rabbithole@rooms.wonderland.lit as Alice
alice joins garden@rooms.wonderland.lit as Alice
hamlet joins garden@talk.denmark.lit as Hamlet
hatter joins rabbithole@rooms.wonderland.lit as Hatter
alice sends
  <message type='chat' to='rabbithole@rooms.wonderland.lit/Hatter'>
    <body>https://wonderland/files/000000000000000000000000000000000265069a/map.png</body></message>
alice receives
  <message type='error' from='rabbithole@rooms.wonderland.lit/Hatter'><error type='modify'>
    <not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>
hatter receives nothing
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit'><no-store xmlns='urn:xmpp:hints'/>
    <body>https://wonderland/files/000000000000000000000000000000000265069a/map.png</body></message>
alice receives
  <message type='error' from='rabbithole@rooms.wonderland.lit'><error type='modify'>
    <not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>

alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit'>
    <body>https://wonderland/files/000000000000000000000000000000000265069a/map.png</body></message>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit'>
    <body>https://wonderland/files/000000000000000000000000000000000265069a/map.png</body></message>
alice is told nothing

# A site that gets the second room's message later has an ordinary link.
time 5s
lose next wonderland denmark
alice sends
  <message type='groupchat' to='garden@rooms.wonderland.lit'>
    <body>https://wonderland/files/000000000000000000000000000000000265069a/map.png</body></message>
alice is told 'You have already posted this file in another room. {*}'
time 20s
hamlet receives
  <message type='groupchat' from='garden@talk.denmark.lit/Alice'>
    <body>https://wonderland/files/000000000000000000000000000000000265069a/map.png</body>{*}</message>
