# XEP-0289 5.1: a client with presence on request gets no presence from any site, also after a restart
level core
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hatter hatter@wonderland.lit/tea
user hamlet hamlet@denmark.lit/castle

hatter joins rabbithole@rooms.wonderland.lit as Hatter
hamlet joins elsinore@talk.denmark.lit as Hamlet
alice sends
  <presence to='rabbithole@rooms.wonderland.lit/Alice'>
    <x xmlns='http://jabber.org/protocol/muc'><presence-on-request xmlns='urn:warren:members:0'/></x></presence>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/Alice'>{*}</presence>
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit'><subject/></message>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Alice'>{*}</presence>
hamlet receives
  <presence from='elsinore@talk.denmark.lit/Alice'>{*}</presence>

time 10s
crash wonderland
restart wonderland
time 30s
swallow
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><show>away</show></presence>
hamlet receives
  <presence from='elsinore@talk.denmark.lit/Hamlet'>{*}</presence>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Hamlet'>{*}</presence>
alice receives nothing

alice sends
  <iq type='get' id='m' to='rabbithole@rooms.wonderland.lit'>
    <members xmlns='urn:warren:members:0' watch='true'><nick>hamlet</nick></members></iq>
alice receives
  <iq type='result' id='m' from='rabbithole@rooms.wonderland.lit'>
    <members xmlns='urn:warren:members:0' present='3' absent='0'>
      <member nick='Hamlet' id='{id}' affiliation='none' role='participant' site='talk.denmark.lit' show='away'/>
    </members></iq>

# Only the first change is announced.
hamlet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'/>
  <presence type='unavailable' to='elsinore@talk.denmark.lit/Hamlet'/>
alice receives
  <message type='headline' from='rabbithole@rooms.wonderland.lit'><changed xmlns='urn:warren:members:0'/></message>
alice receives nothing
swallow

alice sends
  <presence to='rabbithole@rooms.wonderland.lit/Alice'><show>dnd</show></presence>
alice receives
  <presence from='rabbithole@rooms.wonderland.lit/Alice'>{*}</presence>
hatter receives
  <presence from='rabbithole@rooms.wonderland.lit/Alice'>{*}</presence>
