# XEP-0045 7.2.1, 7.2.5: a client that is in the room may join again without repeating its nick or the password
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit password=tea
user hatter hatter@wonderland.lit/tea
user hare hatter@wonderland.lit/hare

hatter joins rabbithole@rooms.wonderland.lit as Hatter password=tea
hatter sends
  <presence to='rabbithole@rooms.wonderland.lit' id='j1'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Hatter' id='j1'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'/><status code='110'/></x></presence>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit'><subject/></message>

hare sends
  <presence to='rabbithole@rooms.wonderland.lit/Hatter' id='j2'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hare receives
  <presence type='error' from='rabbithole@rooms.wonderland.lit/Hatter' id='j2'><error type='auth'>
    <not-authorized xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></presence>
