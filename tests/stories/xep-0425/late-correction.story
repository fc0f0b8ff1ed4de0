# XEP-0425 4: a correction that crosses the moderation of its message during an outage is removed on both sites
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit
# The upstream room sends its backlog first, so the correction leaves before the moderation arrives.
room rabbithole@rooms.wonderland.lit uplink=elsinore@talk.denmark.lit owner=alice@wonderland.lit no-outage-notices
room elsinore@talk.denmark.lit no-outage-notices
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
unwatched wonderland denmark

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>Words, words</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m1'><body>Words, words</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
swallow

cut wonderland denmark
alice sends
  <iq type='set' id='r1' to='rabbithole@rooms.wonderland.lit'><moderate xmlns='urn:xmpp:message-moderate:1' id='{one}'>
    <retract xmlns='urn:xmpp:message-retract:1'/></moderate></iq>
swallow
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Words, words, words</body>
    <replace xmlns='urn:xmpp:message-correct:0' id='m1'/></message>
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m3'><body>The rest is silence</body></message>
swallow
heal wonderland denmark
time 5m
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m3'><body>The rest is silence</body>{*}</message>
swallow

# A search finds no version of the message.
hamlet sends
  <iq type='set' id='q1' to='elsinore@talk.denmark.lit'><query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>
    <field var='{urn:xmpp:fulltext:0}fulltext'><value>words</value></field></x></query></iq>
hamlet receives
  <iq type='result' id='q1' from='elsinore@talk.denmark.lit'>{*}</iq>
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m4'><body>Words again</body>
    <replace xmlns='urn:xmpp:message-correct:0' id='m1'/></message>
hamlet receives
  <message type='error' from='elsinore@talk.denmark.lit' id='m4'>
    <error type='cancel'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>
