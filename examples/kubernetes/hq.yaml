# Values of charts/warren-site for the release `chat` in the namespace `hq` (docs/quick-start-kubernetes.md).
# For a trial only: the site admits anybody as a guest, and trusts the cluster's network to identify its peer.
domain: hq.example.org
replicas: 1
storage: {size: 1Gi}
server: {enabled: false}                  # no Prosody: users connect to the nodes
clients:
  enabled: true
  publicUrl: http://localhost:5290
service:
  displayName: Head office
  files: {enabled: true, guestUploads: true}
  clients: {guests: Open, adminGroup: admins, listAccounts: true}
lobby: {enabled: false}                   # the only room is that of room.yaml
pairing: {enabled: true}                  # opens port 5269 in the cluster, without a certificate
peers:
  ship:
    domain: rooms.ship.example.org
    endpoints: [{host: chat.ship.svc.cluster.local, port: 5269}]
    vouch: {domains: [ship.example.org]}  # the users whose messages it may relay
    auth: {mechanism: Dialback}           # whoever answers at that address counts as the ship
    offersRooms: true                     # this site is the hub
    sharesPeople: true                    # users find the people of both sites
test: {room: ops@rooms.hq.example.org}
