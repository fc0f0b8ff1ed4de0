# XEP-0289 5.5: by default, a moderated members-only room applies its own affiliations to remote users
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit members-only moderated owner=alice@wonderland.lit member=juliet@verona.lit
peer tower tower@rooms.verona.lit
peer globe globe@rooms.venice.lit
user alice alice@wonderland.lit/rabbit

alice joins rabbithole@rooms.wonderland.lit as Alice

# A site without a member receives no room traffic.
globe sends
  <presence from='globe@rooms.venice.lit/Iago' to='rabbithole@rooms.wonderland.lit/Iago'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='iago@venice.lit/x'/><x xmlns='http://jabber.org/protocol/muc'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='owner' role='moderator'/></x></presence>
globe receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/Iago' to='globe@rooms.venice.lit/Iago'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='iago@venice.lit/x'/><error type='auth'>
    <registration-required xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
  <presence from='rabbithole@rooms.wonderland.lit' to='globe@rooms.venice.lit'>
    <fmuc xmlns='http://isode.com/protocol/fmuc'><reject>{*}</reject></fmuc></presence>
globe sends
  <presence from='globe@rooms.venice.lit/Iago' to='rabbithole@rooms.wonderland.lit/Iago'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='iago@venice.lit/x'>
      <peering xmlns='urn:warren:fmuc:0' protocol='1' mode='primary'/></fmuc><x xmlns='http://jabber.org/protocol/muc'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='owner' role='moderator'/></x></presence>
globe receives
  <presence from='rabbithole@rooms.wonderland.lit' to='globe@rooms.venice.lit'>
    <fmuc xmlns='http://isode.com/protocol/fmuc'><reject>{*}</reject></fmuc></presence>
alice receives nothing

# A member joins with the local affiliation, not the one that the peer claims.
tower sends
  <presence from='tower@rooms.verona.lit/Juliet' to='rabbithole@rooms.wonderland.lit/Juliet'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/>
    <x xmlns='http://jabber.org/protocol/muc'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='owner' role='moderator'/></x></presence>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/Juliet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='member' role='participant' jid='juliet@verona.lit/balcony'/></x></presence>
swallow
tower sends
  <presence from='tower@rooms.verona.lit/Tybalt' to='rabbithole@rooms.wonderland.lit/Tybalt'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='tybalt@verona.lit/sword'/>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='member' role='participant'/></x></presence>
  <message type='groupchat' from='tower@rooms.verona.lit/Tybalt' to='rabbithole@rooms.wonderland.lit' id='m1'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='tybalt@verona.lit/sword'/><body>What, drawn?</body></message>
  <message type='groupchat' from='tower@rooms.verona.lit/Tybalt' to='rabbithole@rooms.wonderland.lit' id='m2'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='tower@rooms.verona.lit'/><body>What, drawn?</body></message>
tower receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/Tybalt' to='tower@rooms.verona.lit/Tybalt'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='tybalt@verona.lit/sword'/><error type='auth'>
    <registration-required xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
alice receives nothing

# Revoking the membership removes the user, who was that site's last occupant.
alice sends
  <iq type='set' id='a1' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/muc#admin'>
    <item affiliation='none' jid='juliet@verona.lit'/></query></iq>
alice receives
  <iq type='result' id='a1' from='rabbithole@rooms.wonderland.lit'/>
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Juliet'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='juliet@verona.lit/balcony'><actor nick='Alice'/></item>
    <status code='321'/></x></presence>
tower receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/Juliet' to='tower@rooms.verona.lit/Juliet'>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/balcony'/><error type='auth'>
    <registration-required xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
  <presence from='rabbithole@rooms.wonderland.lit' to='tower@rooms.verona.lit'>
    <fmuc xmlns='http://isode.com/protocol/fmuc'><left/></fmuc></presence>
