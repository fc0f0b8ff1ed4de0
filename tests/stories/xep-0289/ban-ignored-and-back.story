# XEP-0289 5.5 (scenarios 93, 94): a site that ignores bans keeps its user, who is told on each join that their messages do not reach the other site
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit
allow denmark <- wonderland kick=Ignore
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
room elsinore@talk.denmark.lit uplink=rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user ophelia ophelia@denmark.lit/river
unwatched wonderland denmark

alice joins rabbithole@rooms.wonderland.lit as Alice
ophelia joins elsinore@talk.denmark.lit as Ophelia
hamlet joins elsinore@talk.denmark.lit as Hamlet
alice sends
  <iq type='set' id='b1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='outcast' jid='hamlet@denmark.lit'><reason>Mad</reason></item></query></iq>
swallow
hamlet leaves elsinore@talk.denmark.lit
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
ophelia receives
  <presence from='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
  <message type='groupchat' from='elsinore@talk.denmark.lit/talk.denmark.lit'>
    <body>Hamlet is in this room, but rabbithole@rooms.wonderland.lit does not receive this user's messages (Banned from rabbithole@rooms.wonderland.lit: Mad).</body>
    <notice xmlns='urn:warren:fmuc:0' type='blocked' peer='rabbithole@rooms.wonderland.lit'>
      <fact type='user-blocked' sites='rooms.wonderland.lit' user='Hamlet'/>
      <fact type='reason' text='Banned from rabbithole@rooms.wonderland.lit: Mad'/></notice></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit'>
    <body>hamlet@denmark.lit remains in elsinore@talk.denmark.lit, but this room does not receive that user's messages.</body>
    <notice xmlns='urn:warren:fmuc:0' type='blocked' peer='elsinore@talk.denmark.lit'>
      <fact type='ban-ignored' sites='talk.denmark.lit' user='hamlet@denmark.lit'/></notice></message>
swallow
