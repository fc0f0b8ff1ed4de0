# XEP-0045 7.2.9: admins and owners count towards the occupant limit and may exceed it
site wonderland rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea
room rabbithole@rooms.wonderland.lit max=2 owner=queen@wonderland.lit admin=king@wonderland.lit
user queen queen@wonderland.lit/croquet
user king king@wonderland.lit/court
user phone alice@wonderland.lit/phone

queen joins rabbithole@rooms.wonderland.lit as Queen
alice joins rabbithole@rooms.wonderland.lit as Alice
hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/Hatter' id='j1'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hatter receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/Hatter' id='j1'><error type='wait'>
    <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
king joins rabbithole@rooms.wonderland.lit as King

# Another client under the same nick adds no occupant. Moving it to a nick of its own would.
phone joins rabbithole@rooms.wonderland.lit as Alice
phone sends
  <presence to='rabbithole@rooms.wonderland.lit/Phone' id='j2'><x xmlns='http://jabber.org/protocol/muc'/></presence>
phone receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/Phone' id='j2'><error type='wait'>
    <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
