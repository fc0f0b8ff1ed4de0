# XEP-0045 7.2.2, 17.1: letters newer than Unicode 3.2 are not folded, so they name another account and stay in a nick
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit owner=ann@wonderland.lit outcast=bob@wonderland.lit
user other ᵃnn@wonderland.lit/x
user ann ann@wonderland.lit/x
user not-bob ᵇob@wonderland.lit/x

other sends
  <presence to='rabbithole@rooms.wonderland.lit/🄱en'><x xmlns='http://jabber.org/protocol/muc'/></presence>
other receives
  <presence from='rabbithole@rooms.wonderland.lit/🄱en'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='ᵃnn@wonderland.lit/x'/><status code='110'/></x></presence>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit'><subject/></message>

# The two nicks are still confusable.
ann sends
  <presence to='rabbithole@rooms.wonderland.lit/Ben'><x xmlns='http://jabber.org/protocol/muc'/></presence>
ann receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/Ben'><error type='cancel'>
    <conflict xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>

not-bob joins rabbithole@rooms.wonderland.lit as Robert
