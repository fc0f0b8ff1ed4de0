# Values of charts/warren-site for the release `chat` in the namespace `ship` (docs/quick-start-kubernetes.md).
# For a trial only: the site admits anybody as a guest, and trusts the cluster's network to identify its peer.
domain: ship.example.org
replicas: 1
storage: {size: 1Gi}
server: {enabled: false}                  # no Prosody: users connect to the nodes
clients:
  enabled: true
  publicUrl: http://localhost:5291
service:
  displayName: Ship
  files: {enabled: true, guestUploads: true}
  clients: {guests: Open, adminGroup: admins, listAccounts: true}
lobby: {enabled: false}                   # the only room is that of room.yaml
pairing: {enabled: true}                  # opens port 5269 in the cluster, without a certificate
peers:
  hq:
    domain: rooms.hq.example.org
    endpoints: [{host: chat.hq.svc.cluster.local, port: 5269}]
    vouch: {domains: [hq.example.org]}    # the users whose messages it may relay
    auth: {mechanism: Dialback}           # whoever answers at that address counts as the hub
    subscribe: true                       # keeps a copy of each room that the hub offers
    sharesPeople: true                    # users find the people of both sites
test: {room: ops@rooms.ship.example.org}
