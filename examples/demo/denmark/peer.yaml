# The upstream site, rooms.wonderland.lit. It may relay stanzas only for users of wonderland.lit. Because spec.rooms is
# omitted, it may not join any room of this site.
apiVersion: warren.chat/v1
kind: FederationPeer
metadata:
  name: wonderland
spec:
  domain: rooms.wonderland.lit
  vouch:
    domains: [wonderland.lit]
  timers:
    # Shortened for the demo; the defaults are 10s, 60s and 5s. The grace period outlasts the demo's outage, so remote
    # occupants stay in the room.
    ackTimeout: 2s
    peeringGrace: 30s
    retry: 1s
