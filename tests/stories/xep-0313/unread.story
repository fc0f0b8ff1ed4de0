# XEP-0313 5.1: a user who may read the archive gets the numbers of unread messages and mentions, without joining
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit members-only member=alice@wonderland.lit,hatter@wonderland.lit outcast=knave@wonderland.lit
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea
user knave knave@wonderland.lit/tarts
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hatter sends
  <iq type='get' id='u1' to='rabbithole@rooms.wonderland.lit'><unread xmlns='urn:warren:unread:0'/></iq>
hatter receives
  <iq type='result' id='u1' from='rabbithole@rooms.wonderland.lit'>
    <unread xmlns='urn:warren:unread:0' count='0' mentions='0'/></iq>
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Hatter?</body></message>
swallow
hatter sends
  <iq type='get' id='u2' to='rabbithole@rooms.wonderland.lit'><unread xmlns='urn:warren:unread:0' nick='Hatter'/></iq>
hatter receives
  <iq type='result' id='u2' from='rabbithole@rooms.wonderland.lit'>
    <unread xmlns='urn:warren:unread:0' count='1' mentions='1' last='{one}'/></iq>
hatter sends
  <iq type='get' id='u3' to='rabbithole@rooms.wonderland.lit'><unread xmlns='urn:warren:unread:0' after='{one}'/></iq>
hatter receives
  <iq type='result' id='u3' from='rabbithole@rooms.wonderland.lit'>
    <unread xmlns='urn:warren:unread:0' count='0' mentions='0'/></iq>

# Five of these count, and four of them are mentions.
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><body>Chatter and teapots</body></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><body>@HATTER's hat</body></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m4'><body>More tea!</body></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m5'><body>You</body>
    <reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:hatter@wonderland.lit'/></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m6'><body>And you</body>
    <reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:rabbithole@rooms.wonderland.lit/Hatter'/></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m7'><body>Chatter</body>
    <replace xmlns='urn:xmpp:message-correct:0' id='m2'/></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m8'>
    <reactions xmlns='urn:xmpp:reactions:0' id='{one}'><reaction>+</reaction></reactions></message>
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m9'><body>Retracted</body>
    <retract xmlns='urn:xmpp:message-retract:1' id='{one}'/></message>
swallow
hatter sends
  <iq type='get' id='u4' to='rabbithole@rooms.wonderland.lit'>
    <unread xmlns='urn:warren:unread:0' after='{one}' nick='Hatter'><word>Tea</word><word/></unread></iq>
hatter receives
  <iq type='result' id='u4' from='rabbithole@rooms.wonderland.lit'>
    <unread xmlns='urn:warren:unread:0' count='5' mentions='4' last='{nine}'/></iq>

# A user's own messages are read.
alice sends
  <iq type='get' id='u5' to='rabbithole@rooms.wonderland.lit'><unread xmlns='urn:warren:unread:0'/></iq>
alice receives
  <iq type='result' id='u5' from='rabbithole@rooms.wonderland.lit'>
    <unread xmlns='urn:warren:unread:0' count='0' mentions='0' last='{nine}'/></iq>

# A client learns what to drop from its cache.
hatter sends
  <iq type='get' id='u6' to='rabbithole@rooms.wonderland.lit'><unread xmlns='urn:warren:unread:0' after='{nine}' cached='{one}'/></iq>
hatter receives
  <iq type='result' id='u6' from='rabbithole@rooms.wonderland.lit'>
    <unread xmlns='urn:warren:unread:0' count='0' mentions='0' last='{nine}'><removed id='{one}'/></unread></iq>
hatter sends
  <iq type='get' id='u7' to='rabbithole@rooms.wonderland.lit'><unread xmlns='urn:warren:unread:0' after='expired' cached='expired'/></iq>
hatter receives
  <iq type='result' id='u7' from='rabbithole@rooms.wonderland.lit'>
    <unread xmlns='urn:warren:unread:0' count='5' mentions='1' last='{nine}' stale='true'/></iq>

knave sends
  <iq type='get' id='u8' to='rabbithole@rooms.wonderland.lit'><unread xmlns='urn:warren:unread:0'/></iq>
knave receives
  <iq type='error' id='u8' from='rabbithole@rooms.wonderland.lit'>
    <error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
hamlet sends
  <iq type='get' id='u9' to='rabbithole@rooms.wonderland.lit'><unread xmlns='urn:warren:unread:0'/></iq>
hamlet receives
  <iq type='error' id='u9' from='rabbithole@rooms.wonderland.lit'>
    <error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
