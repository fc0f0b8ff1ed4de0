# XEP-0289 5.4: a user whose first session leaves while another stays is not seen to leave on any site
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit
site verona     rooms.verona.lit
allow denmark <- wonderland vouch=wonderland.lit,verona.lit
allow verona <- wonderland vouch=wonderland.lit,denmark.lit
room rabbithole@rooms.wonderland.lit
room elsinore@talk.denmark.lit uplink=rabbithole@rooms.wonderland.lit
room tower@rooms.verona.lit uplink=rabbithole@rooms.wonderland.lit
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle
user phone hamlet@denmark.lit/phone
user tablet hamlet@denmark.lit/tablet
user juliet juliet@verona.lit/balcony
unwatched wonderland denmark
unwatched wonderland verona

alice joins rabbithole@rooms.wonderland.lit as Alice
juliet joins tower@rooms.verona.lit as Juliet
hamlet joins elsinore@talk.denmark.lit as Hamlet
phone sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
tablet sends
  <presence to='elsinore@talk.denmark.lit/Hamlet'><x xmlns='http://jabber.org/protocol/muc'/></presence>
swallow

hamlet sends
  <presence type='unavailable' to='elsinore@talk.denmark.lit/Hamlet'/>
phone sends
  <presence type='unavailable' to='elsinore@talk.denmark.lit/Hamlet'/>
alice receives nothing
juliet receives nothing
swallow

tablet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit'><body>To be</body></message>
juliet receives
  <message type='groupchat' from='tower@rooms.verona.lit/Hamlet'><body>To be</body>{*}</message>
swallow

tablet sends
  <presence type='unavailable' to='elsinore@talk.denmark.lit/Hamlet'/>
alice receives
  <presence type='unavailable' from='rabbithole@rooms.wonderland.lit/Hamlet'>{*}</presence>
juliet receives
  <presence type='unavailable' from='tower@rooms.verona.lit/Hamlet'>{*}</presence>
swallow
