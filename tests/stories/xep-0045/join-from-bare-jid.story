# XEP-0045 7.2.1: a component may join from a bare JID, also to create a room, and is then an ordinary occupant
site wonderland rooms.wonderland.lit creation=Anybody
room rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user bot builds@bots.wonderland.lit

alice joins rabbithole@rooms.wonderland.lit as Alice
bot sends
  <presence to='rabbithole@rooms.wonderland.lit/builds' id='j1'><x xmlns='http://jabber.org/protocol/muc'/></presence>
bot receives
  <presence from='rabbithole@rooms.wonderland.lit/Alice'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>
  <presence from='rabbithole@rooms.wonderland.lit/builds' id='j1'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant' jid='builds@bots.wonderland.lit'/><status code='110'/></x></presence>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit'><subject/></message>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/builds'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='participant'/></x></presence>

bot sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Build passed</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/builds' id='m1'><body>Build passed</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
bot receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/builds' id='m1'><body>Build passed</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
bot leaves rabbithole@rooms.wonderland.lit

bot sends
  <presence to='ci@rooms.wonderland.lit/builds'><x xmlns='http://jabber.org/protocol/muc'/></presence>
bot receives
  <presence from='ci@rooms.wonderland.lit/builds'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='owner' role='moderator' jid='builds@bots.wonderland.lit'/>
    <status code='110'/><status code='201'/></x></presence>
  <message type='groupchat' from='ci@rooms.wonderland.lit'><subject/></message>
