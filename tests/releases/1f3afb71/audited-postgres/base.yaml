# After an edit, run: muc-node reload
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.base.fleet.example
  homeDomains: ["base.fleet.example"]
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
    domain: "base.fleet.example"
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
    firstAdminLink: {tokenSha256: "38447a0c413f2d1c8a90f749661868794d255ce4529bbbe50227543015210b73", expires: "2027-01-06T09:59:08Z"}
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
  name: camp.fleet.example
  namespace: default
spec:
  auth:
    pairing:
      codeSha256: 1ec859d10dfd5e7409f1281bd8622037f84eae06c6b1a5a47d2757f07e458446
      deletionPolicy: Retain
      expires: "2027-01-12T09:59:11Z"
  domain: rooms.camp.fleet.example
  profile: Auto
  remoteOwners: true
  rooms:
    localparts:
    - ops
  sharesPeople: true
  sharesPublicRooms: true
  sharesUserRooms: true
  vouch:
    domains:
    - camp.fleet.example
  dailyBudgetBytes: 20M
  flavour: Warren
  timers: {retry: 1s}
  backlog: {maxAge: 3650d}
