# After an edit, run: muc-node reload
apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: chat}
spec:
  identitySecretRef: {name: site-identity, key: identity}
  domain: rooms.boat.fleet.example
  homeDomains: ["boat.fleet.example"]
  # The users of all sites see this name instead of the domain.
  displayName: "RV Ålesund"
  archive: {maxMessages: 0, maxBytes: 1Gi}
  # Files are stored in the database, so keep their quota below half of the disk.
  files: {enabled: true, maxFileBytes: 100Mi, siteQuotaBytes: 4Gi, guestUploads: true}
  # Other sites connect to port 5269.
  transport:
    s2s: {}
  limits: {messagesPerSecond: 1000}
  clients:
    domain: "boat.fleet.example"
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
    firstAdminLink: {tokenSha256: "296bc234c44a71d9e8cac0ce24047cece4e0806d5a280e4a9eb7ce4998525639", expires: "2027-01-02T10:20:17Z"}
---
---
apiVersion: v1
kind: Secret
metadata:
  name: hub-pairing
  namespace: default
stringData:
  secret: BImfe88UY9Zy-Qs98Aty616O8o-R_k_J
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
      hubKeySha256: 5ba0d7eabe549b20b3a61b6f4c9ce9ad5684060be441f557b5a2ef10612c144d
      secretRef:
        key: secret
        name: hub-pairing
  domain: rooms.port.fleet.example
  endpoints:
  - host: "127.0.0.1"
    port: 5269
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
apiVersion: v1
kind: Secret
metadata: {name: ntfy}
stringData: {token: tk_only_for_this_fixture}
---
# The identity of rooms.boat.fleet.example. Whoever has this file can act as that site.
apiVersion: v1
kind: Secret
metadata: {name: site-identity, namespace: "default"}
stringData:
  identity: warren-identity1.Chhyb29tcy5ib2F0LmZsZWV0LmV4YW1wbGUSIA_x8zBUabhJeR8UujwiKxQOO2FMP1061xYXE10ix7aeGocCCj4KEHYn7RkBSZlSsdk9BrzUrbsSIFug1-q-VJsgs6Ybb0yc6a1WhAYL5EH1V7Wi7xBhLBRNGAEiBsW5j4atNBIYcm9vbXMucG9ydC5mbGVldC5leGFtcGxlGAEiggEKPgoQjpm_G5uh0aLcQtq67QFqjxIggGjLOuPvBuCqT_C7wlhwHAspjUIcq9gKMsptSj8VH1UYASIG97mPhq00EkBGBoLCwA6LioPXwq2gB_qSInXC-QII-D6zIEePZTeOKRun7ZrFEllZA1My5_Dqjc6w9n5QNkClbSmYhFk1xDMEKAE4AUogCTDpolZ8bR9YgUZsNBKcRRISIni172-Z4Np5ZHEegg8.5d33cde6
