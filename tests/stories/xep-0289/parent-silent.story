# XEP-0289 5.1: local users can chat when the upstream does not respond or sends an unsolicited `left`
level core
site wonderland rooms.wonderland.lit uplink rabbithole -> tower@rooms.verona.lit
peer tower tower@rooms.verona.lit
allow wonderland <- tower retry=1s
user alice alice@wonderland.lit/rabbit

alice joins rabbithole@rooms.wonderland.lit as Alice
time 2s
tower receives
  <presence from='rabbithole@rooms.wonderland.lit/Alice' to='tower@rooms.verona.lit/Alice'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='alice@wonderland.lit/rabbit'/>
    <x xmlns='http://jabber.org/protocol/muc'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x></presence>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Alone</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'><body>Alone</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
tower receives nothing
