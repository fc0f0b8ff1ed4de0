# XEP-0289 8: when the primary's reflection is lost, a copy from a downstream site that got it from the primary also orders the message on the replica
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      replica=Refuse uplink elsinore -> rabbithole@rooms.wonderland.lit
peer tower tower@rooms.verona.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
tower sends
  <presence from='tower@rooms.verona.lit/Romeo' to='elsinore@talk.denmark.lit/Romeo'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='romeo@verona.lit/orchard'>
      <presence-session xmlns='urn:xmpp:presence-session:0' session='0123456789abcdef0123456789abcdef'/>
      <peering xmlns='urn:warren:fmuc:0' protocol='1' mode='replica' node='0123456789abcdef0123456789abcdef'/>
      <s xmlns='urn:warren:fmuc:0' session='0123456789abcdef0123456789abcdef'/></fmuc>
    <x xmlns='http://jabber.org/protocol/muc'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x></presence>
swallow
lose next wonderland denmark
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>To be</body></message>
denmark sends wonderland
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' to='rabbithole@rooms.wonderland.lit' id='m1'><body>To be</body>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/castle'><s xmlns='urn:warren:fmuc:0' t='{written}'/></fmuc>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{said}'/></message>
swallow
# Only the id of the copy is used, and its body is ignored.
tower sends
  <message type='groupchat' from='tower@rooms.verona.lit/Hamlet' to='elsinore@talk.denmark.lit' id='m1'><body>Not to be</body>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/castle'>
      <presence-session xmlns='urn:xmpp:presence-session:0' session='0123456789abcdef0123456789abcdef' id='v1'/>
      <s xmlns='urn:warren:fmuc:0'/></fmuc>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{said}'/></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='m1'><body>To be</body>{*}</message>
swallow
time 15s
hamlet receives nothing
swallow
