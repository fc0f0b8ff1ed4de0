# XEP-0045 7.2.8, 7.6: a client may change to the nick of another client of its account, as it may join under that nick
site wonderland rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea
user hare hatter@wonderland.lit/hare

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter joins rabbithole@rooms.wonderland.lit as Hatter
hare joins rabbithole@rooms.wonderland.lit as Hare
hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/Hare' id='n1'/>
hatter receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' nick='Hare' jid='hatter@wonderland.lit/tea'/>
    <status code='303'/><status code='110'/></x></presence>
  <presence from='rabbithole@rooms.wonderland.lit/Hare' id='n1'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='hatter@wonderland.lit/tea'/><status code='110'/></x></presence>
alice receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/></x></presence>
hare receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/></x></presence>

# The client stays in the room under the shared nick after the other one has left.
hare leaves rabbithole@rooms.wonderland.lit
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>No room!</body></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hare' id='m1'><body>No room!</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
swallow

# A nick that only resembles another nick of the same account is allowed too.
hare joins rabbithole@rooms.wonderland.lit as March
hare sends
  <presence to='rabbithole@rooms.wonderland.lit/hare'/>
alice receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/March'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' nick='hare'/><status code='303'/></x></presence>
  <presence from='rabbithole@rooms.wonderland.lit/hare'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
swallow

# A join under the other nick is reported as a nick change too, so that the client does not conclude that it has left.
hare sends
  <presence to='rabbithole@rooms.wonderland.lit/Hare' id='j1'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hare receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/hare'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' nick='Hare' jid='hatter@wonderland.lit/hare'/>
    <status code='303'/><status code='110'/></x></presence>
swallow
