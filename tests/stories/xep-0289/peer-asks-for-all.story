# XEP-0289 5.1: a peer that requests the full log gets only the join history, unless the sites share an archive
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit history=1
peer tower tower@rooms.verona.lit
user alice alice@wonderland.lit/rabbit

alice joins rabbithole@rooms.wonderland.lit as Alice
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>one</body></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>two</body></message>
swallow

tower sends
  <presence from='tower@rooms.verona.lit' to='rabbithole@rooms.wonderland.lit'>
    <fmuc xmlns='http://isode.com/protocol/fmuc'>
      <presence-session xmlns='urn:xmpp:presence-session:0' session='0123456789abcdef0123456789abcdef'/>
      <peering xmlns='urn:warren:fmuc:0' protocol='1' mode='primary' node='0123456789abcdef0123456789abcdef' always='true' all='true'/>
      <s xmlns='urn:warren:fmuc:0' session='0123456789abcdef0123456789abcdef'/></fmuc>
    <x xmlns='http://jabber.org/protocol/muc'/></presence>
tower receives
  <presence from='rabbithole@rooms.wonderland.lit' to='tower@rooms.verona.lit'>{*}</presence>
  <presence from='rabbithole@rooms.wonderland.lit/Alice' to='tower@rooms.verona.lit'>{*}</presence>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' to='tower@rooms.verona.lit' id='m2'>{*}</message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit' to='tower@rooms.verona.lit'>{*}</message>
