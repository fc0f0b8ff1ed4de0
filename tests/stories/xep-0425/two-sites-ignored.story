# XEP-0425 4: a site that ignores a peer's moderators keeps the message and notifies them
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit
allow denmark <- wonderland moderation=Ignore
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
room elsinore@talk.denmark.lit uplink=rabbithole@rooms.wonderland.lit owner=ophelia@denmark.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user ophelia ophelia@denmark.lit/river
unwatched wonderland denmark

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
ophelia joins elsinore@talk.denmark.lit as Ophelia
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>Words, words</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m1'><body>Words, words</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
swallow
alice sends
  <iq type='set' id='r1' to='rabbithole@rooms.wonderland.lit'><moderate xmlns='urn:xmpp:message-moderate:1' id='{one}'>
    <retract xmlns='urn:xmpp:message-retract:1'/><reason>Rude</reason></moderate></iq>
alice receives
  <iq type='result' id='r1' from='rabbithole@rooms.wonderland.lit'/>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit'>
    <retract xmlns='urn:xmpp:message-retract:1' id='{one}'>
      <moderated xmlns='urn:xmpp:message-moderate:1' by='rabbithole@rooms.wonderland.lit/Alice'><occupant-id xmlns='urn:xmpp:occupant-id:0' id='{alice}'/></moderated>
      <reason>Rude</reason></retract>
    <apply-to xmlns='urn:xmpp:fasten:0' id='{one}'><moderated xmlns='urn:xmpp:message-moderate:0' by='rabbithole@rooms.wonderland.lit/Alice'>
      <retract xmlns='urn:xmpp:message-retract:0'/><reason>Rude</reason></moderated></apply-to>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{two}'/></message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit'>
    <body>elsinore@talk.denmark.lit keeps messages that moderators remove from this room.</body>
    <notice xmlns='urn:warren:fmuc:0' type='blocked' peer='elsinore@talk.denmark.lit'>
      <fact type='removal-ignored' sites='talk.denmark.lit'/></notice></message>
hamlet receives nothing
ophelia receives nothing
hamlet sends
  <iq type='set' id='q1' to='elsinore@talk.denmark.lit'><query xmlns='urn:xmpp:mam:2'/></iq>
hamlet receives
  <message from='elsinore@talk.denmark.lit'><result xmlns='urn:xmpp:mam:2' id='{one}'><forwarded xmlns='urn:xmpp:forward:0'>
      <delay xmlns='urn:xmpp:delay' stamp='{t1}'/>
      <message xmlns='jabber:client' type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m1'><body>Words, words</body>
        <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{one}'/>
        <occupant-id xmlns='urn:xmpp:occupant-id:0' id='{hamlet}'/></message></forwarded></result></message>
  <iq type='result' id='q1' from='elsinore@talk.denmark.lit'><fin xmlns='urn:xmpp:mam:2' complete='true'>
    <set xmlns='http://jabber.org/protocol/rsm'><first index='0'>{one}</first><last>{one}</last><count>1</count></set></fin></iq>
