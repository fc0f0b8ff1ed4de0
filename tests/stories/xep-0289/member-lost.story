# XEP-0289 5.5: a user whom the other site rejects as a non-member is notified by their own site
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit
room rabbithole@rooms.wonderland.lit members-only owner=alice@wonderland.lit member=hamlet@denmark.lit,ophelia@denmark.lit
room elsinore@talk.denmark.lit members-only trust-peers member=hamlet@denmark.lit,ophelia@denmark.lit uplink=rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user ophelia ophelia@denmark.lit/river
unwatched wonderland denmark

alice joins rabbithole@rooms.wonderland.lit as Alice
ophelia joins elsinore@talk.denmark.lit as Ophelia
hamlet joins elsinore@talk.denmark.lit as Hamlet
alice sends
  <iq type='set' id='a1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='none' jid='hamlet@denmark.lit'><reason>Mad</reason></item></query></iq>
alice receives
  <iq type='result' id='a1' from='rabbithole@rooms.wonderland.lit'/>
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='hamlet@denmark.lit/castle'><actor nick='Alice'/><reason>Mad</reason></item>
    <status code='321'/></x></presence>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/talk.denmark.lit'>
    <body>Your messages are not delivered to rabbithole@rooms.wonderland.lit. That room is members-only.</body>
    <notice xmlns='urn:warren:fmuc:0' type='blocked' peer='rabbithole@rooms.wonderland.lit'>
      <fact type='members-only' sites='rooms.wonderland.lit'/></notice></message>
ophelia receives nothing
