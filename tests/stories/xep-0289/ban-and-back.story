# XEP-0289 5.5 (scenario 93): a ban on the other site is remembered and refuses the join, until that site lifts it
level core node real
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
room elsinore@talk.denmark.lit owner=ophelia@denmark.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user ophelia ophelia@denmark.lit/brook

alice joins rabbithole@rooms.wonderland.lit as Alice
ophelia joins elsinore@talk.denmark.lit as Ophelia
hamlet joins elsinore@talk.denmark.lit as Hamlet
alice sends
  <iq type='set' id='a1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='outcast' jid='hamlet@denmark.lit'><reason>Mad</reason></item></query></iq>
swallow

hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hamlet receives
  <presence type='error' from='elsinore@talk.denmark.lit/Hamlet'><error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>
    <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>you are banned at rooms.wonderland.lit, which shares this room: Mad</text></error></presence>
ophelia receives nothing
alice receives nothing
hamlet sends
  <iq type='set' id='q1' to='elsinore@talk.denmark.lit'><query xmlns='urn:xmpp:mam:2'/></iq>
hamlet receives
  <iq type='error' id='q1' from='elsinore@talk.denmark.lit'><error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>

alice sends
  <iq type='set' id='a2' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='none' jid='hamlet@denmark.lit'/></query></iq>
swallow
hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m3'><body>Words, words, words</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m3'><body>Words, words, words</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
swallow
