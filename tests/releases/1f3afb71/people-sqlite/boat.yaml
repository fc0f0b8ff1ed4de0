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
    firstAdminLink: {tokenSha256: "eca40f885777ba942c04b135240c1454b7c4acfaa6458d6af3529874872dcbc0", expires: "2027-01-06T09:55:15Z"}
---
---
apiVersion: v1
kind: Secret
metadata:
  name: hub-pairing
  namespace: default
stringData:
  secret: 86rgfT49V2Y1iXVCKCCSM_rB_V5oB16S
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
      hubKeySha256: 64ce8f2274ebf6ad14af58b5e1ceed32bdf01c31145b1e6b72ecc812348d2f69
      secretRef:
        key: secret
        name: hub-pairing
  domain: rooms.port.fleet.example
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
  identity: warren-identity1.Chhyb29tcy5ib2F0LmZsZWV0LmV4YW1wbGUSIL5B17j5PajCpyhkabj_DJtIDzZbf0zbROJt5cBm28ebGpkCCj4KEFMYEEqy7F4-fmNl67OpFOUSIGTOjyJ06_atFK9YteHO7TK98BwxFFsea3LsyBI0jS9pGAEiBsuFmaquNBIYcm9vbXMucG9ydC5mbGVldC5leGFtcGxlGAEiggEKPgoQVyI8eUlgMSYta200ISWSXRIg52vP4b42DhpFVWCCWSggAkc1tBGR4tf75hX6H9GzrF4YASIG0oWZqq40EkA4u2jmVbsimWok42WW2ZiSYFyRUbtaePVY2mu_EVSTyr1Uvw5a0JanPl2ls0NZcWeAb3IeRLTz_pIrWoODB3YDKAE4AUogxj-L5MMwsHGv27vugtndNuL2-xACCjryPh6MaEZUcah6EGTOjyJ06_atFK9YteHO7TI.0157e4e4
