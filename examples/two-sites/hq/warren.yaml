# The upstream site of docs/two-sites-prosody.md. It allows the ship to join its room.
apiVersion: warren.chat/v1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.hq.example
  homeDomains: [hq.example]              # local users are user@hq.example
  transport:
    component: {host: 127.0.0.1, port: 15347, secretRef: {name: component, key: secret}}
---
apiVersion: v1
kind: Secret
metadata: {name: component}
stringData: {secret: hq-secret}          # the component_secret in prosody.cfg.lua
---
apiVersion: warren.chat/v1
kind: FederationPeer
metadata: {name: ship}
spec:
  domain: rooms.ship.example             # the domain of the peer's rooms
  vouch: {domains: [ship.example]}       # the domains of the users that it may relay
  rooms: {localparts: [bridge]}          # the local rooms that it may join
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: bridge}                 # bridge@rooms.hq.example
spec:
  serviceRef: {name: chat}
  federation:
    jidExposure: Real                    # required: the peer learns the occupants' JIDs
