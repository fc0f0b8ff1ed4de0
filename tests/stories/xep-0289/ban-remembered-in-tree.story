# XEP-0289 5.5 (scenario 134): a ban and its end reach a site that is two peerings away
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
site verona     rooms.verona.lit      uplink tower -> rabbithole@rooms.wonderland.lit
allow denmark <- wonderland vouch=wonderland.lit,verona.lit
allow verona <- wonderland vouch=wonderland.lit,denmark.lit
room tower@rooms.verona.lit owner=juliet@verona.lit
unwatched wonderland denmark
unwatched wonderland verona
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user juliet juliet@verona.lit/balcony

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
juliet joins tower@rooms.verona.lit as Juliet
juliet sends
  <iq type='set' id='a1' to='tower@rooms.verona.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='outcast' jid='hamlet@denmark.lit'><reason>Mad</reason></item></query></iq>
time 2h
swallow
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hamlet receives
  <presence type='error' from='elsinore@talk.denmark.lit/Hamlet'><error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>
    <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>you are banned at rooms.wonderland.lit, which shares this room: Mad</text></error></presence>
juliet sends
  <iq type='set' id='a2' to='tower@rooms.verona.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='none' jid='hamlet@denmark.lit'/></query></iq>
swallow
hamlet joins elsinore@talk.denmark.lit as Hamlet
time 1m
hamlet receives nothing
