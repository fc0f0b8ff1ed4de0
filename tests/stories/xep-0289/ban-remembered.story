# XEP-0289 5.5 (scenario 134): a remembered ban survives a restart, and ends even if the report of its end is lost
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
room elsinore@talk.denmark.lit owner=ophelia@denmark.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user ophelia ophelia@denmark.lit/brook

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
alice sends
  <iq type='set' id='a1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='outcast' jid='hamlet@denmark.lit'><reason>Mad</reason></item></query></iq>
time 2h
crash denmark
restart denmark
swallow
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hamlet receives
  <presence type='error' from='elsinore@talk.denmark.lit/Hamlet'><error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>
    <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>you are banned at rooms.wonderland.lit, which shares this room: Mad</text></error></presence>

# The next refused join asks the other site again.
lose next wonderland denmark
alice sends
  <iq type='set' id='a2' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='none' jid='hamlet@denmark.lit'/></query></iq>
time 1m
swallow
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hamlet receives
  <presence type='error' from='elsinore@talk.denmark.lit/Hamlet'><error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>
    <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>you are banned at rooms.wonderland.lit, which shares this room: Mad</text></error></presence>
hamlet joins elsinore@talk.denmark.lit as Hamlet

# An admin of the user's own site can end it while the other site is unreachable.
alice sends
  <iq type='set' id='a3' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='outcast' jid='denmark.lit'><reason>Mad</reason></item></query></iq>
swallow
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hamlet receives
  <presence type='error' from='elsinore@talk.denmark.lit/Hamlet'><error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>
    <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>you are banned at rooms.wonderland.lit, which shares this room: Mad</text></error></presence>
cut wonderland denmark
ophelia sends
  <iq type='set' id='a4' to='elsinore@talk.denmark.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='none' jid='hamlet@denmark.lit'/></query></iq>
swallow
hamlet joins elsinore@talk.denmark.lit as Hamlet
