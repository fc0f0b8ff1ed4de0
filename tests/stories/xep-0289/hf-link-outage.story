# XEP-0289 8: on an HF link, occupants stay through a ten-minute outage, and each side's message arrives once
level core
site wonderland rooms.wonderland.lit
site denmark    talk.denmark.lit      uplink elsinore -> rabbithole@rooms.wonderland.lit
allow wonderland <- denmark hf
allow denmark <- wonderland hf
unwatched wonderland denmark
user alice alice@wonderland.lit/rabbit
user hamlet hamlet@denmark.lit/castle

alice joins rabbithole@rooms.wonderland.lit as Alice
hamlet joins elsinore@talk.denmark.lit as Hamlet
cut wonderland denmark
alice sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Curiouser</body></message>
hamlet sends
  <message type='groupchat' to='elsinore@talk.denmark.lit' id='m2'><body>To be</body></message>
swallow

time 600s
alice receives nothing
hamlet receives nothing

heal wonderland denmark
time 900s
alice receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hamlet' id='m2'><body>To be</body>{*}</message>
hamlet receives
  <message type='groupchat' from='elsinore@talk.denmark.lit/Alice' id='m1'><body>Curiouser</body>{*}</message>
