# XEP-0289 5.2: stanza-ids are unique: a peer's message that reuses a local id or one of its own gets a new id
site wonderland rooms.wonderland.lit
peer tower tower@rooms.verona.lit
user alice alice@wonderland.lit/rabbit

alice joins rabbithole@rooms.wonderland.lit as Alice
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>one</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>one</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
tower sends
  <presence from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit/Juliet'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/>
    <x xmlns='http://jabber.org/protocol/muc'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x></presence>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/Juliet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
swallow

tower sends
  <message type='groupchat' from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit' id='m2'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><body>Alice has said this</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='tower@rooms.verona.lit' id='{one}'/></message>
  <message type='groupchat' from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit' id='m3'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><body>yes</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='tower@rooms.verona.lit' id='{theirs}'/></message>
  <message type='groupchat' from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit' id='m4'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><body>no</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='tower@rooms.verona.lit' id='{theirs}'/></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Juliet' id='m2'><body>Alice has said this</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='0' end='5'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{two}'/></message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Juliet' id='m3'><body>yes</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{theirs}'/></message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Juliet' id='m4'><body>no</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{four}'/></message>
