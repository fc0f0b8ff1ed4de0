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
    firstAdminLink: {tokenSha256: "04cb87644317d14307aa3128331d994b3cae80fce4a954a7924a04b6e2459586", expires: "2027-01-06T09:55:51Z"}
---
---
apiVersion: v1
kind: Secret
metadata:
  name: hub-pairing
  namespace: default
stringData:
  secret: PPRldEIBPS2OXtT55FovjYerJD_Fe3oq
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
      hubKeySha256: d66c848a1d9b9b8b782f69974175ba4c0672796f8a5da360371276a0860baffb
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
