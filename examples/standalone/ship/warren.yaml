# A ship whose room joins the room "bridge" at headquarters. Its users keep chatting during an outage, and afterwards each
# site receives the messages that it missed.
#   muc-node serve --manifests examples/standalone/ship --store sqlite:ship.db --s2s-cert fullchain.pem --s2s-key privkey.pem
apiVersion: warren.chat/v1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.ship.example.org
  homeDomains: [ship.example.org]
  transport:
    s2s: {}
---
apiVersion: warren.chat/v1
kind: FederationPeer
metadata: {name: hq}
spec:
  domain: rooms.hq.example.org
  auth: {mechanism: External}            # headquarters must present a valid certificate
  flavour: Warren
  sharesArchive: true                    # one archive for both sites; only for a fully trusted site
  vouch: {domains: [hq.example.org]}
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: bridge}                 # bridge@rooms.ship.example.org, federated with bridge@rooms.hq.example.org
spec:
  serviceRef: {name: chat}
  title: Bridge
  federation:
    jidExposure: Real                    # headquarters receives the occupants' JIDs; only moderators see them
    uplink:
      mode: PrimaryPrimary
      candidates:
      - {peer: hq, room: bridge}
