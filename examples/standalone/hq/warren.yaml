# Headquarters: a site in S2S mode, which connects to other XMPP servers directly. Its users can have accounts on any
# server. For the DNS records and certificates that it needs, see docs/install-machine.md.
#   muc-node serve --manifests examples/standalone/hq --store sqlite:hq.db --s2s-cert fullchain.pem --s2s-key privkey.pem
apiVersion: warren.chat/v1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.hq.example.org
  homeDomains: [hq.example.org]          # local users are user@hq.example.org
  transport:
    s2s: {}                              # requires TLS; authenticates servers by certificate or dialback
---
apiVersion: warren.chat/v1
kind: FederationPeer
metadata: {name: ship}
spec:
  domain: rooms.ship.example.org
  auth: {mechanism: External}            # the ship must present a valid certificate
  sharesArchive: true                    # the ship gets the whole archive; only for a fully trusted site
  vouch: {domains: [ship.example.org]}   # the ship may relay stanzas for its own users
  rooms: {localparts: [bridge]}          # the rooms that the ship may join
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: bridge}                 # bridge@rooms.hq.example.org
spec:
  serviceRef: {name: chat}
  title: Bridge
  federation:
    jidExposure: Real                    # the ship receives the occupants' JIDs; only moderators see them
