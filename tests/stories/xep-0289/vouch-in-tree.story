# XEP-0289 7 (scenario 133): a sender is told if a site beyond the next one does not accept the message
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
site verona     rooms.verona.lit      uplink tower -> rabbithole@rooms.wonderland.lit
allow denmark <- wonderland vouch=wonderland.lit,verona.lit
unwatched wonderland denmark
unwatched wonderland verona
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user juliet juliet@verona.lit/balcony

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
juliet joins tower@rooms.verona.lit as Juliet
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m1'><body>To be</body></message>
hamlet is told 'Users at rooms.verona.lit do not see your messages, because that site does not accept users of denmark.lit from here. It shows them if its administrator allows that within a week.'
vouch verona <- wonderland wonderland.lit,denmark.lit
juliet receives
  <message type='groupchat' from='tower@rooms.verona.lit/Hamlet' id='m1'><body>To be</body>{*}</message>
hamlet is told 'Users at rooms.verona.lit now see your messages, including those that were held.'
