# XEP-0289 5.2: each site signs a link to its own copy of a file, and a site without files to its direct peer's copy
level core
site wonderland rooms.wonderland.lit upload=alice@wonderland.lit uplink rabbithole -> elsinore@talk.denmark.lit
site denmark    talk.denmark.lit     files
site verona     rooms.verona.lit     uplink square -> elsinore@talk.denmark.lit
allow wonderland <- denmark vouch=any
allow verona <- denmark vouch=any
unwatched wonderland denmark
unwatched verona denmark
user alice  alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user romeo  romeo@verona.lit/orchard

hamlet joins elsinore@talk.denmark.lit as Hamlet
alice joins rabbithole@rooms.wonderland.lit as Alice
romeo joins square@rooms.verona.lit as Romeo
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'>
    <body>https://wonderland/files/000000000000000000000000000000000265069a/map.png</body>
    <x xmlns='jabber:x:oob'><url>https://wonderland/files/000000000000000000000000000000000265069a/map.png</url></x>
  </message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'>
    <body>https://wonderland/files/000000000000000000000000000000000265069a/{here}/map.png</body>
    <x xmlns='jabber:x:oob'><url>https://wonderland/files/000000000000000000000000000000000265069a/{here}/map.png</url></x>
    <file xmlns='urn:warren:files:0' id='000000000000000000000000000000000265069a'
      url='https://wonderland/files/000000000000000000000000000000000265069a/{here}/map.png'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/>
  </message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Alice' id='m1'>
    <body>https://denmark/files/000000000000000000000000000000000265069a/{there}/map.png</body>
    <x xmlns='jabber:x:oob'><url>https://denmark/files/000000000000000000000000000000000265069a/{there}/map.png</url></x>
    <file xmlns='urn:warren:files:0' id='000000000000000000000000000000000265069a'
      url='https://denmark/files/000000000000000000000000000000000265069a/{there}/map.png'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='elsinore@talk.denmark.lit' id='{one}'/>
  </message>
romeo receives
  <message type='groupchat' from='square@rooms.verona.lit/Alice' id='m1'>
    <body>https://denmark/files/000000000000000000000000000000000265069a/{there}/map.png</body>
    <x xmlns='jabber:x:oob'><url>https://denmark/files/000000000000000000000000000000000265069a/{there}/map.png</url></x>
    <stanza-id xmlns='urn:xmpp:sid:0' by='square@rooms.verona.lit' id='{one}'/>
  </message>
alice is told nothing
