# XEP-0289 5.1: after <backlog/>, the joining room sends its messages without waiting for the subject
level core
site denmark talk.denmark.lit uplink elsinore -> tower@rooms.verona.lit
peer tower tower@rooms.verona.lit
user hamlet hamlet@denmark.lit/castle

hamlet joins elsinore@talk.denmark.lit as Hamlet
tower sends
  <presence from='tower@rooms.verona.lit' to='elsinore@talk.denmark.lit'><fmuc xmlns='http://isode.com/protocol/fmuc'>
    <resumed xmlns='urn:warren:fmuc:0' protocol='1' session='cb9660cefbffe68b9e7750289eb83aff' duplex='true'/></fmuc></presence>
  <presence from='tower@rooms.verona.lit' to='elsinore@talk.denmark.lit'><fmuc xmlns='http://isode.com/protocol/fmuc'>
    <backlog xmlns='urn:warren:fmuc:0'/></fmuc></presence>
swallow
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>To be</body></message>
tower receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' to='tower@rooms.verona.lit' id='m1'><body>To be</body>{*}</message>
swallow

# A second response replaces the unfinished one, so the room joins again.
tower sends
  <presence from='tower@rooms.verona.lit' to='elsinore@talk.denmark.lit'><fmuc xmlns='http://isode.com/protocol/fmuc'>
    <resumed xmlns='urn:warren:fmuc:0' protocol='1' session='cb9660cefbffe68b9e7750289eb83aff' duplex='true'/></fmuc></presence>
time 6s
tower receives
  <presence from='elsinore@talk.denmark.lit/Hamlet' to='tower@rooms.verona.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/>{*}</presence>
