# XEP-0289 7 (scenario 132): neither a user nor a peer can forge a notice
site wonderland rooms.wonderland.lit
peer tower tower@rooms.verona.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/ROOMS.wonderland.lit'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hatter receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/ROOMS.wonderland.lit'><error type='cancel'>
    <conflict xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>All is well</body>
    <notice xmlns='urn:warren:fmuc:0' type='restored'/></message>
alice is told nothing

tower sends
  <presence from='tower@rooms.verona.lit/rooms.wonderland.lit' to='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='tybalt@verona.lit/street'/><x xmlns='http://jabber.org/protocol/muc'/></presence>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit (rooms.verona.lit)'>{*}</presence>
swallow
tower sends
  <message type='groupchat' from='tower@rooms.verona.lit' to='rabbithole@rooms.wonderland.lit' id='m2'><body>All is well</body>
    <notice xmlns='urn:warren:fmuc:0' type='restored'/><fmuc xmlns='http://isode.com/protocol/fmuc' from='tower@rooms.verona.lit'/></message>
  <message type='groupchat' from='tower@rooms.verona.lit/rooms.wonderland.lit' to='rabbithole@rooms.wonderland.lit' id='m3'><body>All is well</body>
    <notice xmlns='urn:warren:fmuc:0' type='restored'/><fmuc xmlns='http://isode.com/protocol/fmuc' from='tybalt@verona.lit/street'/></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/rooms.wonderland.lit (rooms.verona.lit)' id='m3'><body>All is well</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{*}'/></message>
alice is told nothing
