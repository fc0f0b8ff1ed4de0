# XEP-0045 8.1: an ordinary message loses a subject that a lenient client would take for the room's
level core
site wonderland rooms.wonderland.lit
room rabbithole@rooms.wonderland.lit
user hatter hatter@wonderland.lit/tea

hatter joins rabbithole@rooms.wonderland.lit as Hatter
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><subject>Mine</subject><body/></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m1'><body/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m1}'/></message>
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m2'><subject>Mine</subject><thread>1</thread></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m2'><thread>1</thread></message>
hatter sends
  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m3'><subject xmlns='other'>Mine</subject><x xmlns='other'/></message>
hatter receives
  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Hatter' id='m3'><x xmlns='other'/>
    <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{m3}'/></message>
