# XEP-0289 5.5 (scenario 134): the ban of a peer that does not report its end is remembered for an hour
level core
site wonderland rooms.wonderland.lit
peer tower tower@rooms.verona.lit
user alice alice@wonderland.lit/rabbit

alice joins rabbithole@rooms.wonderland.lit as Alice
tower sends
  <presence from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit/Juliet'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><x xmlns='http://jabber.org/protocol/muc'/></presence>
  <presence type='unavailable' from='tower@rooms.verona.lit/Alice' to='rabbithole@rooms.wonderland.lit/Alice'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='alice@wonderland.lit/rabbit'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='outcast' role='none'/><status code='301'/></x></presence>
time 59m
swallow
alice sends
  <presence to='rabbithole@rooms.wonderland.lit/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>
alice receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/Alice'><error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>
    <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>you are banned at rooms.verona.lit, which shares this room</text></error></presence>
tower receives nothing
time 2m
alice joins rabbithole@rooms.wonderland.lit as Alice
