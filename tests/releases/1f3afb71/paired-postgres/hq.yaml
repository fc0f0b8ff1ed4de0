# After an edit, run: muc-node reload
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.hq.fleet.example
  homeDomains: ["hq.fleet.example"]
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
    domain: "hq.fleet.example"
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
    firstAdminLink: {tokenSha256: "a6b61902495ab86e99e75eb8845755f2f4fc1629e36cbc5e473194d58629d4a8", expires: "2027-01-06T09:57:21Z"}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: "logbook"}
spec:
  serviceRef: {name: chat}
  # The room is in the room list of everybody on the sites that share it, so its urgent messages reach them.
  bookmarkForEverybody: true
  # Each message shows the account that wrote it.
  config: {anonymity: NonAnonymous}
  # The sites that you invite to this room learn its users' addresses. Add allSites: true for every site.
  federation: {jidExposure: Real}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: "ops"}
spec:
  serviceRef: {name: chat}
  # The room is in the room list of everybody on the sites that share it, so its urgent messages reach them.
  bookmarkForEverybody: true
  # Each message shows the account that wrote it.
  config: {anonymity: NonAnonymous}
  # The sites that you invite to this room learn its users' addresses. Add allSites: true for every site.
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
      codeSha256: 73f7586483cb48aee0279aae358f5628d1ca95e0fe89bf1022a88193496c2520
      deletionPolicy: Retain
      expires: "2027-01-12T09:57:23Z"
  domain: rooms.ship.fleet.example
  profile: Auto
  remoteOwners: true
  rooms:
    localparts:
    - ops
    - logbook
  sharesPeople: true
  sharesPublicRooms: true
  sharesUserRooms: true
  vouch:
    domains:
    - ship.fleet.example
  timers: {retry: 1s}
  backlog: {maxAge: 3650d}
