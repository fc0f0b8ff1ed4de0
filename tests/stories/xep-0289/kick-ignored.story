# XEP-0289 5.5 (scenarios 93, 94): a site that ignores kicks keeps its user, and occupants are told which site no longer receives that user's messages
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
hamlet joins elsinore@talk.denmark.lit as Hamlet
ophelia joins elsinore@talk.denmark.lit as Ophelia
alice sends
  <iq type='set' id='k1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item nick='Hamlet' role='none'><reason>Mad</reason></item></query></iq>
alice receives
  <iq type='result' id='k1' from='rabbithole@rooms.wonderland.lit'/>
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='hamlet@denmark.lit/castle'><actor nick='Alice'/><reason>Mad</reason></item>
    <status code='307'/></x></presence>
  <presence from='rabbithole@rooms.wonderland.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hamlet@denmark.lit/castle'/></x></presence>
hamlet receives nothing

alice sends
  <iq type='set' id='b1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='outcast' jid='hamlet@denmark.lit'><reason>Mad</reason></item></query></iq>
alice receives
  <iq type='result' id='b1' from='rabbithole@rooms.wonderland.lit'/>
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='outcast' role='none' jid='hamlet@denmark.lit/castle'><actor nick='Alice'/><reason>Mad</reason></item>
    <status code='301'/></x></presence>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit'>
    <body>hamlet@denmark.lit remains in elsinore@talk.denmark.lit, but this room does not receive that user's messages.</body>
    <notice xmlns='urn:warren:fmuc:0' type='blocked' peer='elsinore@talk.denmark.lit'>
      <fact type='ban-ignored' sites='talk.denmark.lit' user='hamlet@denmark.lit'/></notice></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/talk.denmark.lit'>
    <body>Hamlet was banned from rabbithole@rooms.wonderland.lit by Alice (Mad) but remains here. That room does not receive this user's messages.</body>
    <notice xmlns='urn:warren:fmuc:0' type='blocked' peer='rabbithole@rooms.wonderland.lit'>
      <fact type='user-blocked' sites='rooms.wonderland.lit' user='Hamlet'/>
      <fact type='banned-by' user='Alice'/>
      <fact type='reason' text='Mad'/></notice></message>
ophelia receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/talk.denmark.lit'>
    <body>Hamlet was banned from rabbithole@rooms.wonderland.lit by Alice (Mad) but remains here. That room does not receive this user's messages.</body>
    <notice xmlns='urn:warren:fmuc:0' type='blocked' peer='rabbithole@rooms.wonderland.lit'>
      <fact type='user-blocked' sites='rooms.wonderland.lit' user='Hamlet'/>
      <fact type='banned-by' user='Alice'/>
      <fact type='reason' text='Mad'/></notice></message>
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>Mad?</body></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m1'><body>Mad?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{two}'/></message>
ophelia receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m1'><body>Mad?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{two}'/></message>
alice receives nothing

# The notice is sent only once.
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><show>away</show></presence>
swallow
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>Still here</body></message>
ophelia receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m2'><body>Still here</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{three}'/></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m2'><body>Still here</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{three}'/></message>
