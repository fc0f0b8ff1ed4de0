# XEP-0289 5.5 (scenario 93): a user banned during a partition is removed as soon as it heals
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit
allow denmark <- wonderland ack=10s retry=5s
allow wonderland <- denmark ack=10s retry=5s
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
room elsinore@talk.denmark.lit uplink=rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user ophelia ophelia@denmark.lit/river
unwatched wonderland denmark

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
ophelia joins elsinore@talk.denmark.lit as Ophelia
cut wonderland denmark
alice sends
  <iq type='set' id='b1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='outcast' jid='hamlet@denmark.lit'><reason>Mad</reason></item></query></iq>
time 30s
swallow
heal wonderland denmark
time 30s
hamlet receives
  <presence type='unavailable' from='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='hamlet@denmark.lit/castle'>
    <reason>Banned from rabbithole@rooms.wonderland.lit: Mad</reason></item>
    <status code='110'/><status code='301'/></x></presence>
ophelia receives
  <presence type='unavailable' from='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'><reason>Banned from rabbithole@rooms.wonderland.lit: Mad</reason></item>
    <status code='301'/></x></presence>
alice receives nothing
