# The downstream site of docs/two-sites-prosody.md. Its room joins the room at headquarters.
apiVersion: warren.chat/v1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.ship.example
  homeDomains: [ship.example]            # local users are user@ship.example
  transport:
    component: {host: 127.0.0.1, port: 15347, secretRef: {name: component, key: secret}}
---
apiVersion: v1
kind: Secret
metadata: {name: component}
stringData: {secret: ship-secret}        # the component_secret in prosody.cfg.lua
---
apiVersion: warren.chat/v1
kind: FederationPeer
metadata: {name: hq}
spec:
  domain: rooms.hq.example               # the domain of the peer's rooms
  vouch: {domains: [hq.example]}         # the domains of the users that it may relay
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: bridge}                 # bridge@rooms.ship.example
spec:
  serviceRef: {name: chat}
  federation:
    jidExposure: Real                    # required: the peer learns the occupants' JIDs
    uplink:
      candidates: [{peer: hq, room: bridge}]
