# XEP-0289 8 (scenario 130): the notices about an Openfire peer warn that messages can be lost, and are not sent to it
level core
site wonderland rooms.wonderland.lit
peer orchard orchard@conference.verona.lit home=verona.lit
user alice alice@wonderland.lit/rabbit

alice joins rabbithole@rooms.wonderland.lit as Alice
orchard sends
  <presence from='orchard@conference.verona.lit/Romeo' to='rabbithole@rooms.wonderland.lit/Romeo'>
    <x xmlns='http://jabber.org/protocol/muc'/><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='romeo@verona.lit/street'/></presence>
swallow
time 1m
cut wonderland orchard
probe wonderland orchard
time 5m
alice is told 'conference.verona.lit has been unreachable since {*} Messages written meanwhile may be lost.'
heal wonderland orchard
time 5m
orchard receives nothing
alice is told 'conference.verona.lit is reachable again. Some messages may have been lost.'
