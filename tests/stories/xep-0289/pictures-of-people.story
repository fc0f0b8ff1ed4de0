# XEP-0289 5.6: remote occupants' avatars work: presence carries the hash (XEP-0153), and the account serves the vCard and PEP
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user account hamlet@denmark.lit

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='vcard-temp:x:update'><photo>5ku11</photo></x></presence>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/Hamlet'><x xmlns='vcard-temp:x:update'><photo>5ku11</photo></x>
    <x xmlns='http://jabber.org/protocol/muc#user'><item affiliation='none' role='participant'/></x></presence>
swallow

alice sends
  <iq type='get' id='{ask}' to='rabbithole@rooms.wonderland.lit/Hamlet'><vCard xmlns='vcard-temp'/></iq>
account receives
  <iq type='get' id='{passed}' from='elsinore@talk.denmark.lit/Alice'><vCard xmlns='vcard-temp'/></iq>

account sends
  <iq type='result' id='{passed}' to='elsinore@talk.denmark.lit/Alice'><vCard xmlns='vcard-temp'>
    <PHOTO><TYPE>image/png</TYPE><BINVAL>c2t1bGw=</BINVAL></PHOTO></vCard></iq>
alice receives
  <iq type='result' id='{ask}' from='rabbithole@rooms.wonderland.lit/Hamlet'><vCard xmlns='vcard-temp'>
    <PHOTO><TYPE>image/png</TYPE><BINVAL>c2t1bGw=</BINVAL></PHOTO></vCard></iq>

alice sends
  <iq type='get' id='{pep}' to='rabbithole@rooms.wonderland.lit/Hamlet'>
    <pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:avatar:data'/></pubsub></iq>
account receives
  <iq type='get' id='{pep-passed}' from='elsinore@talk.denmark.lit/Alice'>
    <pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:avatar:data'/></pubsub></iq>
