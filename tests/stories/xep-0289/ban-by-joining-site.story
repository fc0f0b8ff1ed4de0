# XEP-0289 5.5 (scenario 93): a user banned by the downstream is removed from the upstream as soon as the downstream has an occupant
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit outcast=hamlet@denmark.lit uplink=elsinore@talk.denmark.lit
room elsinore@talk.denmark.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user ophelia ophelia@denmark.lit/river
unwatched wonderland denmark

hamlet joins elsinore@talk.denmark.lit as Hamlet
ophelia joins elsinore@talk.denmark.lit as Ophelia
alice sends
  <presence to='rabbithole@rooms.wonderland.lit/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hamlet receives
  <presence from='elsinore@talk.denmark.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
  <presence type='unavailable' from='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='hamlet@denmark.lit/castle'>
    <reason>Banned from rabbithole@rooms.wonderland.lit</reason></item>
    <status code='110'/><status code='301'/></x></presence>
swallow
alice sends
  <iq type='get' id='a1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item role='participant'/></query></iq>
alice receives
  <iq type='result' id='a1' from='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item nick='Ophelia' role='participant' affiliation='none' jid='ophelia@denmark.lit/river'/></query></iq>
