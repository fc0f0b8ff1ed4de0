# XEP-0045 7.6, 7.7, 7.14: the self-presence of a status change, a nick change and a leave has the id of the request
site wonderland rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea

hatter joins rabbithole@rooms.wonderland.lit as Hatter
hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/Hatter' id='s1'><show>away</show></presence>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Hatter' id='s1'><show>away</show><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'/><status code='110'/></x></presence>

# A presence that changes nothing is reflected to its sender only.
alice joins rabbithole@rooms.wonderland.lit as Alice
hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/Hatter' id='s2'><show>away</show></presence>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Hatter' id='s2'><show>away</show><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'/><status code='110'/></x></presence>
alice receives nothing

# RFC 6121 4.3.2.1: so is the id of a probe.
hatter sends
  <presence type='probe' to='rabbithole@rooms.wonderland.lit/Alice' id='p1'/>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Alice' id='p1'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
alice leaves rabbithole@rooms.wonderland.lit

hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/March' id='n1'/>
hatter receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' nick='March' jid='hatter@wonderland.lit/tea'/>
    <status code='303'/><status code='110'/></x></presence>
  <presence from='rabbithole@rooms.wonderland.lit/March' id='n1'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'/><status code='110'/></x></presence>

hatter sends
  <presence type='unavailable' to='rabbithole@rooms.wonderland.lit/March' id='L1'/>
hatter receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/March' id='L1'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none' jid='hatter@wonderland.lit/tea'/><status code='110'/></x></presence>
