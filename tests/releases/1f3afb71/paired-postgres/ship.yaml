# After an edit, run: muc-node reload
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.ship.fleet.example
  homeDomains: ["ship.fleet.example"]
  # The users of all sites see this name instead of the domain.
  # displayName: Head office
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
    # Web Push needs the Internet. Without it, add your own server: ntfy: {url: "http://ntfy.example.org"}
    notifications: {webPush: true}
    # Guests need a link from an administrator.
    guests: Invited
    # The members of this group own the site's rooms, and manage accounts at /admin.
    adminGroup: admins
    # The link that `init` printed. You can delete this line after its use.
    firstAdminLink: {tokenSha256: "5f5776de88558aebf7e292db7fa37421387dc010d93e3fe3417fcf9cae6db1b2", expires: "2027-01-06T09:57:21Z"}
---
---
apiVersion: v1
kind: Secret
metadata:
  name: hub-pairing
  namespace: default
stringData:
  secret: o7KGS6aXC86JjrBM03NzIBTRzTLerHQI
---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata:
  name: hub
  namespace: default
spec:
  acceptsStandby: true
  auth:
    pairing:
      hubKeySha256: 5fb530b59c1ca9c398c027f46a808ae7ff522ac9b852bbf0bc5ada6adce6d172
      secretRef:
        key: secret
        name: hub-pairing
  domain: rooms.hq.fleet.example
  endpoints:
  - host: "127.0.0.1"
    port: 5269
  profile: Auto
  remoteOwners: true
  sharesPeople: true
  sharesPublicRooms: true
  sharesUserRooms: true
  subscribe: true
  vouch:
    any: true
  timers: {retry: 1s}
  backlog: {maxAge: 3650d}
