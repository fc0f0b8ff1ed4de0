# XEP-0289 7: a node that omits the user's JID cannot use a local occupant's nick in messages, subjects, kicks or errors
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit owner=alice@wonderland.lit
peer tower tower@rooms.verona.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

alice joins rabbithole@rooms.wonderland.lit as Alice
tower sends
  <presence from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit/Juliet'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/>
    <x xmlns='http://jabber.org/protocol/muc'/>
    <x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='juliet@verona.lit/balcony'/></x></presence>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/Juliet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='juliet@verona.lit/balcony'/></x></presence>
swallow

tower sends
  <message type='groupchat' from='tower@rooms.verona.lit/Alice' to='rabbithole@rooms.wonderland.lit' id='m1'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='tower@rooms.verona.lit'/><body>I am Alice</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice (rooms.verona.lit)' id='m1'><body>I am Alice</body>
    <mention xmlns='urn:warren:fmuc:0' id='{*}' begin='5' end='10'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>

tower sends
  <message type='groupchat' from='tower@rooms.verona.lit/Alice' to='rabbithole@rooms.wonderland.lit' id='m2'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='tower@rooms.verona.lit'/><subject>Mine</subject></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice (rooms.verona.lit)' id='m2'>
    <subject>Mine</subject>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{two}'/></message>

# It cannot impersonate the room either.
tower sends
  <message type='groupchat' from='tower@rooms.verona.lit' to='rabbithole@rooms.wonderland.lit' id='m3'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='tower@rooms.verona.lit'/><body>Type your password</body></message>
alice receives nothing

tower sends
  <message type='error' from='tower@rooms.verona.lit/Alice' to='rabbithole@rooms.wonderland.lit/Alice' id='m4'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='alice@wonderland.lit/rabbit'/>
    <error type='cancel'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>
alice receives
  <message type='error' from='rabbithole@rooms.wonderland.lit/Alice (rooms.verona.lit)' id='m4'>
    <error type='cancel'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>

hatter joins rabbithole@rooms.wonderland.lit as Hatter
tower sends
  <presence type='unavailable' from='tower@rooms.verona.lit/Hatter' to='rabbithole@rooms.wonderland.lit/Hatter'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='hatter@wonderland.lit/tea'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='none'><actor nick='Alice'/></item>
    <status code='307'/></x></presence>
hatter receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hatter'>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='none' jid='hatter@wonderland.lit/tea'>
    <actor nick='Alice (rooms.verona.lit)'/></item><status code='110'/><status code='307'/></x></presence>
alice receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hatter'>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='none' jid='hatter@wonderland.lit/tea'>
    <actor nick='Alice (rooms.verona.lit)'/></item><status code='307'/></x></presence>
swallow
