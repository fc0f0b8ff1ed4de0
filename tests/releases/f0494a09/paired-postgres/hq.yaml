# After an edit, run: muc-node reload
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.hq.fleet.example
  homeDomains: ["hq.fleet.example"]
  archive: {maxMessages: 0, maxBytes: 1Gi}
  # Files are stored in the database, so keep their quota below half of the disk.
  files: {enabled: true, maxFileBytes: 100Mi, siteQuotaBytes: 4Gi, guestUploads: true}
  # Other sites connect to port 5269.
  transport:
    s2s: {}
  limits: {messagesPerSecond: 1000}
  clients:
    domain: "hq.fleet.example"
    # Browsers must use exactly this address.
    publicUrl: "http://127.0.0.1:5280"
    requireTls: false
    # Users pick the people to invite from a list.
    listAccounts: true
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: "logbook"}
spec:
  serviceRef: {name: chat}
  # The sites that you invite to this room learn its users' addresses.
  federation: {jidExposure: Real}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: "ops"}
spec:
  serviceRef: {name: chat}
  # The sites that you invite to this room learn its users' addresses.
  federation: {jidExposure: Real}
---
---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata:
  name: ship.fleet.example
  namespace: default
spec:
  auth:
    pairing:
      codeSha256: dcc4daf80b7e72914e379c5e8cca53aba3da3a9bca1deefe59019f0ec6dd2ea2
      expires: "2027-01-06T00:41:28Z"
  domain: rooms.ship.fleet.example
  rooms:
    localparts:
    - ops
    - logbook
  sharesUserRooms: true
  vouch:
    domains:
    - ship.fleet.example
  timers: {retry: 1s}
  backlog: {maxAge: 3650d}
