# XEP-0289 5.4: an on-demand room is retained while the peer has not confirmed all of its messages
level core
site denmark talk.denmark.lit creation=HomeUsers
peer orchard orchard@rooms.verona.lit
allow denmark <- orchard their-rooms
user hamlet hamlet@denmark.lit/castle

hamlet sends
  <presence to='orchard%rooms.verona.lit@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
orchard sends
  <presence from='orchard@rooms.verona.lit/Hamlet' to='orchard%rooms.verona.lit@talk.denmark.lit/Hamlet'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/castle'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x></presence>
  <message type='groupchat' from='orchard@rooms.verona.lit' to='orchard%rooms.verona.lit@talk.denmark.lit'><subject/>
    <fmuc xmlns='http://isode.com/protocol/fmuc'/></message>
swallow
hamlet sends
  <message type='groupchat' to='orchard%rooms.verona.lit@talk.denmark.lit' id='m1'><body>Nine o'clock</body></message>
orchard sends
  <message type='error' from='orchard@rooms.verona.lit' to='orchard%rooms.verona.lit@talk.denmark.lit' id='m1'>
    <error type='cancel'><remote-server-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>
swallow
hamlet leaves orchard%rooms.verona.lit@talk.denmark.lit
time 25h
hamlet sends
  <iq type='get' id='l1' to='talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>
swallow
hamlet sends
  <message type='groupchat' to='orchard%rooms.verona.lit@talk.denmark.lit' id='m2'><body>Is anybody there?</body></message>
hamlet receives
  <message type='error' from='orchard%rooms.verona.lit@talk.denmark.lit' id='m2'>
    <error type='modify'><not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>
swallow
time 168h
hamlet sends
  <iq type='get' id='l2' to='talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>
swallow
hamlet sends
  <message type='groupchat' to='orchard%rooms.verona.lit@talk.denmark.lit' id='m3'><body>Is anybody there?</body></message>
hamlet receives
  <message type='error' from='orchard%rooms.verona.lit@talk.denmark.lit' id='m3'>
    <error type='modify'><not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>
