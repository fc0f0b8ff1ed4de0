# XEP-0045 7.2.2, 7.6: when address preparation changes the requested nick, the self-presence has status 210
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit
user hatter hatter@wonderland.lit/tea

hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/Ｈatter'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc#user'><status code='210'/>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'/><status code='110'/></x></presence>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit'><subject/></message>

hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/Ｍarch'/>
hatter receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' nick='March' jid='hatter@wonderland.lit/tea'/>
    <status code='303'/><status code='110'/></x></presence>
  <presence from='rabbithole@rooms.wonderland.lit/March'><x xmlns='http://jabber.org/protocol/muc#user'><status code='210'/>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'/><status code='110'/></x></presence>
