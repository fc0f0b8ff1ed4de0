# XEP-0289 5.2, 5.3: an occupant who joined from a bare JID is visible and audible on the other site
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user bot builds@denmark.lit

alice joins rabbithole@rooms.wonderland.lit as Alice
bot joins elsinore@talk.denmark.lit as builds
bot sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>Build passed</body></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/builds' id='m1'><body>Build passed</body>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
swallow
bot sends
  <presence type='unavailable' to='elsinore@talk.denmark.lit/builds'/>
alice receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/builds'><x xmlns='http://jabber.org/protocol/muc#user'>
    <item affiliation='none' role='none'/></x></presence>
swallow
