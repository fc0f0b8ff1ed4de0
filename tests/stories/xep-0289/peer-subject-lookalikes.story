# XEP-0289 7: a peer's ordinary message loses a subject that a lenient client would take for the room's
level core
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit
peer tower tower@rooms.verona.lit
user hatter hatter@wonderland.lit/tea

hatter joins rabbithole@rooms.wonderland.lit as Hatter
tower sends
  <presence from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit/Juliet'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/>
    <x xmlns='http://jabber.org/protocol/muc'/></presence>
swallow
tower sends
  <message type='groupchat' from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit' id='m4'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><subject>Mine</subject><body/></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Juliet' id='m4'><body/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m4}'/></message>
tower sends
  <message type='groupchat' from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit' id='m5'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><subject>Mine</subject><body/><no-store xmlns='urn:xmpp:hints'/></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Juliet' id='m5'><body/><no-store xmlns='urn:xmpp:hints'/></message>
