# XEP-0289 5.4 (scenario 117): an always-joined room that has lost its log recovers all of it, including its own users' messages, while traffic continues
level core
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      join=Always archive=Shared
room rabbithole@rooms.wonderland.lit
room elsinore@talk.denmark.lit uplink=rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice  alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
time 10s
swallow
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>To be</body></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m1'><body>To be</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{one}'/></message>
swallow
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>What?</body></message>
swallow
time 1h
swallow

destroy elsinore@talk.denmark.lit
swallow
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>Hamlet?</body></message>
swallow
declare elsinore@talk.denmark.lit
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m4'><body>He was here</body></message>
swallow
time 10s

hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet sends
  <iq type='set' id='q1' to='elsinore@talk.denmark.lit'><query xmlns='urn:xmpp:mam:2'/></iq>
hamlet receives
  <message from='elsinore@talk.denmark.lit'><result xmlns='urn:xmpp:mam:2' id='{one}'><forwarded xmlns='urn:xmpp:forward:0'>
    <delay xmlns='urn:xmpp:delay' stamp='{*}'/>
    <message xmlns='jabber:client' type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m1'><body>To be</body>{*}</message>
    </forwarded></result></message>
  <message from='elsinore@talk.denmark.lit'><result xmlns='urn:xmpp:mam:2' id='{two}'><forwarded xmlns='urn:xmpp:forward:0'>
    <delay xmlns='urn:xmpp:delay' stamp='{*}'/>
    <message xmlns='jabber:client' type='groupchat' from='elsinore@talk.denmark.lit/Alice' id='m2'><body>What?</body>{*}</message>
    </forwarded></result></message>
  <message from='elsinore@talk.denmark.lit'><result xmlns='urn:xmpp:mam:2' id='{three}'><forwarded xmlns='urn:xmpp:forward:0'>
    <delay xmlns='urn:xmpp:delay' stamp='{*}'/>
    <message xmlns='jabber:client' type='groupchat' from='elsinore@talk.denmark.lit/Alice' id='m3'><body>Hamlet?</body>{*}</message>
    </forwarded></result></message>
  <message from='elsinore@talk.denmark.lit'><result xmlns='urn:xmpp:mam:2' id='{four}'><forwarded xmlns='urn:xmpp:forward:0'>
    <delay xmlns='urn:xmpp:delay' stamp='{*}'/>
    <message xmlns='jabber:client' type='groupchat' from='elsinore@talk.denmark.lit/Alice' id='m4'><body>He was here</body>{*}</message>
    </forwarded></result></message>
  <iq type='result' id='q1' from='elsinore@talk.denmark.lit'>{*}</iq>
