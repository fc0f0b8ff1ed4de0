# XEP-0085 5.5: a chat state is delivered once on every site, and is stored in neither the history nor the archive
level core node
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='s1'>
    <composing xmlns='http://jabber.org/protocol/chatstates'/><no-store xmlns='urn:xmpp:hints'/></message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' id='s1'>
    <composing xmlns='http://jabber.org/protocol/chatstates'/><no-store xmlns='urn:xmpp:hints'/></message>
denmark sends wonderland
  <message type='groupchat' from='elsinore@talk.denmark.lit/Hamlet' to='rabbithole@rooms.wonderland.lit' id='s1'>
    <composing xmlns='http://jabber.org/protocol/chatstates'/><no-store xmlns='urn:xmpp:hints'/>
    <fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/castle'/></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='s1'>
    <composing xmlns='http://jabber.org/protocol/chatstates'/><no-store xmlns='urn:xmpp:hints'/></message>
wonderland sends nothing

# The message sequence between the sites continues after the chat state.
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>To be</body>
    <active xmlns='http://jabber.org/protocol/chatstates'/></message>
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m1'><body>To be</body>
    <active xmlns='http://jabber.org/protocol/chatstates'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{one}'/></message>
swallow

hatter sends
  <presence to='rabbithole@rooms.wonderland.lit/Hatter'><x xmlns='http://jabber.org/protocol/muc'/></presence>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Alice'>{*}</presence>
  <presence from='rabbithole@rooms.wonderland.lit/Hamlet'>{*}</presence>
  <presence from='rabbithole@rooms.wonderland.lit/Hatter'>{*}</presence>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m1'>{*}<body>To be</body></message>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit'><subject/></message>
swallow

hatter sends
  <iq type='set' id='q1' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'/></iq>
hatter receives
  <message from='rabbithole@rooms.wonderland.lit'><result xmlns='urn:xmpp:mam:2' id='{one}'>{*}</result></message>
  <iq type='result' id='q1' from='rabbithole@rooms.wonderland.lit'><fin xmlns='urn:xmpp:mam:2' complete='true'>
    <set xmlns='http://jabber.org/protocol/rsm'><first index='0'>{one}</first><last>{one}</last><count>1</count></set></fin></iq>
