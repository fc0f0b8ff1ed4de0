# The downstream site, talk.denmark.lit, which may join the room rabbithole. It may relay stanzas only for users of
# denmark.lit.
apiVersion: warren.chat/v1
kind: FederationPeer
metadata:
  name: denmark
spec:
  domain: talk.denmark.lit
  vouch:
    domains: [denmark.lit]
  rooms:
    localparts: [rabbithole]
  timers:
    # Shortened for the demo; the defaults are 10s, 60s and 5s. The grace period outlasts the demo's outage, so remote
    # occupants stay in the room.
    ackTimeout: 2s
    peeringGrace: 30s
    retry: 1s
