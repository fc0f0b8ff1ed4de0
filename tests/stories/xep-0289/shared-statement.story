# XEP-0289 7 (scenario 135): users see which sites learn their address, and outsiders of a private room do not
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit members-only member=alice@wonderland.lit description=Tea
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea
user hamlet hamlet@denmark.lit/castle

hamlet sends
  <iq type='get' id='d1' to='elsinore@talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
hamlet receives
  <iq type='result' id='d1' from='elsinore@talk.denmark.lit'><query xmlns='http://jabber.org/protocol/disco#info'>{*}
    <x xmlns='jabber:x:data' type='result'>{*}<field var='muc#roominfo_description' type='text-single'>
      <value>This room is shared with rooms.wonderland.lit. Each site that takes part, directly or through another, receives your messages and learns your address (JID).</value></field></x></query></iq>
hatter sends
  <iq type='get' id='d2' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
hatter receives
  <iq type='result' id='d2' from='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'>
    <identity category='conference' type='text' name='rabbithole'/>
    <feature var='http://jabber.org/protocol/disco#info'/><feature var='http://jabber.org/protocol/muc'/>
    <feature var='muc_hidden'/><feature var='muc_membersonly'/></query></iq>
alice sends
  <iq type='get' id='d3' to='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>
alice receives
  <iq type='result' id='d3' from='rabbithole@rooms.wonderland.lit'><query xmlns='http://jabber.org/protocol/disco#info'>{*}
    <x xmlns='jabber:x:data' type='result'>{*}<field var='muc#roominfo_description' type='text-single'>
      <value>Tea — This room is shared with talk.denmark.lit. Each site that takes part, directly or through another, receives your messages and learns your address (JID).</value></field></x></query></iq>

# Each client also gets the statement once as a message, after its first archive query.
alice joins rabbithole@rooms.wonderland.lit as Alice
alice sends
  <iq type='set' id='q1' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'/></iq>
alice receives
  <iq type='result' id='q1' from='rabbithole@rooms.wonderland.lit'>{*}</iq>
# Dino would hide the page if the statement followed it at once.
alice is told nothing
time 3s
alice is told 'This room is shared with talk.denmark.lit. Each site that takes part, directly or through another, receives your messages and learns your address (JID).'
alice leaves rabbithole@rooms.wonderland.lit
alice joins rabbithole@rooms.wonderland.lit as Alice
alice sends
  <iq type='set' id='q2' to='rabbithole@rooms.wonderland.lit'><query xmlns='urn:xmpp:mam:2'/></iq>
time 3s
alice is told nothing
