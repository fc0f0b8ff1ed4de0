# XEP-0289 5.1: if the peer is unreachable or does not respond, the joining user is notified and no on-demand room remains
level core
site denmark talk.denmark.lit creation=HomeUsers
peer orchard orchard@rooms.verona.lit
allow denmark <- orchard their-rooms retry=1s ack=2s
user hamlet hamlet@denmark.lit/castle

hamlet joins orchard%rooms.verona.lit@talk.denmark.lit as Hamlet
orchard sends
  <presence type='error' from='orchard@rooms.verona.lit/Hamlet' to='orchard%rooms.verona.lit@talk.denmark.lit/Hamlet'>
    <error type='cancel'><remote-server-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
hamlet receives
  <presence type='unavailable' from='orchard%rooms.verona.lit@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='hamlet@denmark.lit/castle'><reason>rooms.verona.lit is unreachable: try again later</reason></item>
    <status code='110'/><status code='333'/></x></presence>
swallow

hamlet joins orchard%rooms.verona.lit@talk.denmark.lit as Hamlet
time 5s
hamlet receives
  <presence type='unavailable' from='orchard%rooms.verona.lit@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='hamlet@denmark.lit/castle'><reason>orchard@rooms.verona.lit did not respond: its site may be down, or the room may not exist or not be shared</reason></item>
    <status code='110'/><status code='333'/></x></presence>
swallow
