# After an edit, run: muc-node reload
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.port.fleet.example
  homeDomains: ["port.fleet.example"]
  # The users of all sites see this name instead of the domain.
  displayName: "Port Office"
  archive: {maxMessages: 0, maxBytes: 1Gi}
  # Files are stored in the database, so keep their quota below half of the disk.
  files: {enabled: true, maxFileBytes: 100Mi, siteQuotaBytes: 4Gi, guestUploads: true}
  # Other sites connect to port 5269.
  transport:
    s2s: {}
  limits: {messagesPerSecond: 1000}
  clients:
    domain: "port.fleet.example"
    # Browsers must use exactly this address.
    publicUrl: "http://127.0.0.1:5280"
    requireTls: false
    # Users pick the people to invite from a list.
    listAccounts: true
    # Web Push needs the Internet. Without it, add your own server: ntfy: {url: "http://ntfy.example.org"}
    notifications: {ntfy: {url: 'http://127.0.0.1:2586', includeText: true, tokenSecretRef: {name: ntfy, key: token}}}
    # Guests need a link from an administrator.
    guests: Invited
    # The members of this group own the site's rooms, and manage accounts at /admin.
    adminGroup: admins
    # The link that `init` printed. You can delete this line after its use.
    firstAdminLink: {tokenSha256: "aa326c3f9b0470955612878f38064efe6ac359c271506b3b3357c15bbd2a091c", expires: "2100-01-01T00:00:00Z"}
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
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: "quiet"}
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
  name: sold.fleet.example
  namespace: default
spec:
  auth:
    pairing:
      codeSha256: 4012794924db348f5e1d52967fc49b21908294f2aabce5ba8badbbbd780725f7
      deletionPolicy: Retain
      expires: "2027-01-12T09:58:16Z"
  domain: rooms.sold.fleet.example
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
    - sold.fleet.example
  timers: {retry: 1s}
  backlog: {maxAge: 3650d}
---
---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata:
  name: boat.fleet.example
  namespace: default
spec:
  auth:
    pairing:
      codeSha256: bd70211fb3ff682ae1564af0e2133f26582228d7eb4a7c66d417a19186fefb70
      deletionPolicy: Retain
      expires: "2027-01-12T09:58:10Z"
  domain: rooms.boat.fleet.example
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
    - boat.fleet.example
  timers: {retry: 1s}
  backlog: {maxAge: 3650d}
---
apiVersion: v1
kind: Secret
metadata: {name: ntfy}
stringData: {token: tk_only_for_this_fixture}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: news}
spec:
  serviceRef: {name: chat}
  bookmark: true
  config: {anonymity: NonAnonymous}
  federation: {jidExposure: Real, allSites: true}
