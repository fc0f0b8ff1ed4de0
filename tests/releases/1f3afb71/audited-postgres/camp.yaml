# After an edit, run: muc-node reload
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.camp.fleet.example
  homeDomains: ["camp.fleet.example"]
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
    domain: "camp.fleet.example"
    # Browsers must use exactly this address.
    publicUrl: "http://127.0.0.1:5280"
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
    firstAdminLink: {tokenSha256: "3cb6b8fa63b92fdf2014dfe9f2e84799b722a9cd9fe62fced2cb0ae50fc77963", expires: "2027-01-06T09:59:08Z"}
---
---
apiVersion: v1
kind: Secret
metadata:
  name: hub-pairing
  namespace: default
stringData:
  secret: _CHoCKsEVAcq9cI-R0CFMTDocOkyXEec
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
      hubKeySha256: 3a3397d84a49529030593da95d3491a4e9b20f5cd8b16a03d3c45982bbbc866c
      secretRef:
        key: secret
        name: hub-pairing
  domain: rooms.base.fleet.example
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
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: downstream}
spec:
  serviceRef: {name: chat}
  federation: {jidExposure: Real, downlinks: [{peer: hub}]}
