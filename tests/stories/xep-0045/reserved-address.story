# XEP-0045 10.1.1: nobody can create a room at an address that is reserved for private conversations
site wonderland rooms.wonderland.lit creation=Anybody
user alice alice@wonderland.lit/rabbit

alice sends
  <presence to='dm~ubyxmzignsieo34ytus2ljbfdr@rooms.wonderland.lit/Alice' id='j1'><x xmlns='http://jabber.org/protocol/muc'/></presence>
alice receives
  <presence type='error' from='dm~ubyxmzignsieo34ytus2ljbfdr@rooms.wonderland.lit/Alice' id='j1'>
    <x xmlns='http://jabber.org/protocol/muc'/>
    <error type='auth'><forbidden xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>
    </error></presence>
