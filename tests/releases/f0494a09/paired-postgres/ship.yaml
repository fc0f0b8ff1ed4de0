# After an edit, run: muc-node reload
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.ship.fleet.example
  homeDomains: ["ship.fleet.example"]
  archive: {maxMessages: 0, maxBytes: 1Gi}
  # Files are stored in the database, so keep their quota below half of the disk.
  files: {enabled: true, maxFileBytes: 100Mi, siteQuotaBytes: 4Gi, guestUploads: true}
  # Other sites connect to port 5269.
  transport:
    s2s: {}
  limits: {messagesPerSecond: 1000}
  clients:
    domain: "ship.fleet.example"
    # Browsers must use exactly this address.
    publicUrl: "http://127.0.0.1:5281"
    requireTls: false
    # Users pick the people to invite from a list.
    listAccounts: true
---
---
apiVersion: v1
kind: Secret
metadata:
  name: hub-pairing
  namespace: default
stringData:
  secret: eyoRDAEVgVw1TTRsHE6cBdAa6BWSjR2C
---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata:
  name: hub
  namespace: default
spec:
  auth:
    pairing:
      hubKeySha256: 3181c1c1f2d0672dd9478ab6636b14c2a5568318e6d37f7abbc0a31cebba504d
      secretRef:
        key: secret
        name: hub-pairing
  domain: rooms.hq.fleet.example
  endpoints:
  - host: "127.0.0.1"
    port: 5269
  sharesUserRooms: true
  subscribe: true
  vouch:
    any: true
  timers: {retry: 1s}
  backlog: {maxAge: 3650d}
