# XEP-0289 5.5 (scenario 93): a user banned upstream is also removed when their join starts the peering; later users may stay
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
room elsinore@talk.denmark.lit uplink=rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user ophelia ophelia@denmark.lit/river
unwatched wonderland denmark

alice joins rabbithole@rooms.wonderland.lit as Alice
alice sends
  <iq type='set' id='b1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='outcast' jid='hamlet@denmark.lit'/></query></iq>
swallow

hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hamlet receives
  <presence from='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hamlet@denmark.lit/castle'/><status code='110'/></x></presence>
  <message type='groupchat' from='elsinore@talk.denmark.lit'><subject/></message>
  <presence from='elsinore@talk.denmark.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
  <presence type='unavailable' from='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='hamlet@denmark.lit/castle'>
    <reason>Banned from rabbithole@rooms.wonderland.lit</reason></item>
    <status code='110'/><status code='301'/></x></presence>
alice receives nothing

ophelia joins elsinore@talk.denmark.lit as Ophelia
ophelia sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>Good my lord?</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Ophelia' id='m1'><body>Good my lord?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
ophelia receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Ophelia' id='m1'><body>Good my lord?</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{one}'/></message>
