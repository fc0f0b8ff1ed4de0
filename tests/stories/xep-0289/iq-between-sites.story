# XEP-0289 5.6: an IQ between occupants of different sites is routed through their rooms, and so is the response
level core node real
requires normal-link
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
alice sends
  <iq type='get' id='{ask}' to='rabbithole@rooms.wonderland.lit/Hamlet'><query xmlns='jabber:iq:version'/></iq>
wonderland sends denmark
  <iq type='get' id='{between}' from='rabbithole@rooms.wonderland.lit/Alice' to='elsinore@talk.denmark.lit/Hamlet'>
    <query xmlns='jabber:iq:version'/></iq>
hamlet receives
  <iq type='get' id='{passed}' from='elsinore@talk.denmark.lit/Alice'><query xmlns='jabber:iq:version'/></iq>

hamlet sends
  <iq type='result' id='{passed}' to='elsinore@talk.denmark.lit/Alice'><query xmlns='jabber:iq:version'>
    <name>Skull</name></query></iq>
denmark sends wonderland
  <iq type='result' id='{between}' from='elsinore@talk.denmark.lit/Hamlet' to='rabbithole@rooms.wonderland.lit/Alice'>
    <query xmlns='jabber:iq:version'><name>Skull</name></query></iq>
alice receives
  <iq type='result' id='{ask}' from='rabbithole@rooms.wonderland.lit/Hamlet'><query xmlns='jabber:iq:version'>
    <name>Skull</name></query></iq>

# The opposite direction, with an error response.
hamlet sends
  <iq type='get' id='{back}' to='elsinore@talk.denmark.lit/Alice'><ping xmlns='urn:xmpp:ping'/></iq>
denmark sends wonderland
  <iq type='get' id='{back-between}' from='elsinore@talk.denmark.lit/Hamlet' to='rabbithole@rooms.wonderland.lit/Alice'>
    <ping xmlns='urn:xmpp:ping'/></iq>
alice receives
  <iq type='get' id='{back-passed}' from='rabbithole@rooms.wonderland.lit/Hamlet'><ping xmlns='urn:xmpp:ping'/></iq>

alice sends
  <iq type='error' id='{back-passed}' to='rabbithole@rooms.wonderland.lit/Hamlet'><error type='cancel'>
    <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
wonderland sends denmark
  <iq type='error' id='{back-between}' from='rabbithole@rooms.wonderland.lit/Alice' to='elsinore@talk.denmark.lit/Hamlet'>
    <error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
hamlet receives
  <iq type='error' id='{back}' from='elsinore@talk.denmark.lit/Alice'><error type='cancel'>
    <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>
