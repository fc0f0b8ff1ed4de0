# XEP-0289 7 (scenario 133): a held message waits for its own domain, and is not published after a moderation or after a week
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      home=denmark.lit,graveyard.lit uplink elsinore -> rabbithole@rooms.wonderland.lit
room elsinore@talk.denmark.lit owner=hamlet@denmark.lit
allow wonderland <- denmark vouch=denmark.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user yorick yorick@graveyard.lit/skull

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
yorick joins elsinore@talk.denmark.lit as Yorick
yorick sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>Too old</body></message>
clock wonderland ahead 170h
clock denmark ahead 170h
swallow
yorick sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Rude</body></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Yorick' id='m2'><body>Rude</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{rude}'/></message>
swallow
hamlet sends
  <iq type='set' id='x1' to='elsinore@talk.denmark.lit'><moderate xmlns='urn:xmpp:message-moderate:1' id='{rude}'>
    <retract xmlns='urn:xmpp:message-retract:1'/></moderate></iq>
yorick sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m3'><body>Alas</body></message>
swallow
yorick leaves elsinore@talk.denmark.lit
vouch wonderland <- denmark denmark.lit,norway.lit
alice receives nothing
vouch wonderland <- denmark denmark.lit,graveyard.lit
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Yorick' id='m3'><body>Alas</body>{*}</message>
alice receives nothing
swallow
