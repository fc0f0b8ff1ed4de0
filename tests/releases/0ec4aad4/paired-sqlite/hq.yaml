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
    firstAdminLink: {tokenSha256: "c91940bd94b87bd295e48c27cfc2edccf3da7591dce8f04f2a0cb27fa1c2aa41", expires: "2027-01-02T09:20:31Z"}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: "logbook"}
spec:
  serviceRef: {name: chat}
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
      codeSha256: f60daa838887cea876a185ddc8ecc90c5a6474ed821305c0e4851b4587299825
      deletionPolicy: Retain
      expires: "2027-01-08T09:20:35Z"
  domain: rooms.ship.fleet.example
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
