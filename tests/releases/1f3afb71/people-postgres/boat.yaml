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
    firstAdminLink: {tokenSha256: "eed03aaf897621e114be47cadfd5a88063e176f349f316cbabf24fbb69f36ca2", expires: "2027-01-06T09:58:06Z"}
---
---
apiVersion: v1
kind: Secret
metadata:
  name: hub-pairing
  namespace: default
stringData:
  secret: _-2DxWQBsiEjtXItfLaOQx77u9ASknOJ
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
      hubKeySha256: 778eb342bec51683308bd37f5b596c4338254092c26a07aff1dd673abebb5d8d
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
  identity: warren-identity1.Chhyb29tcy5ib2F0LmZsZWV0LmV4YW1wbGUSIKqNm48nRF9TuN_R9pWJJryOpKVMuXWvwVRNGFT9J2OHGpkCCj4KEAVwMI1p6TeaI_jgysMC0f4SIHeOs0K-xRaDMIvTf1tZbEM4JUCSwmoHr_HdZzq-u12NGAEiBsLVo6quNBIYcm9vbXMucG9ydC5mbGVldC5leGFtcGxlGAEiggEKPgoQwnefPg6cyNeP6-mU6aM8ohIg-Gd2QP2qfRGaNi4p9sIgkbh2KX-TOnpKktAEIHewWPAYASIGydWjqq40EkB8qij5dAq0xMiISRBJnpjODLXO1J6KbChMHA9v7CL0_FRaV98ejJ0_LegD8qB02n-n9VN29rQsIp6m5NUgAlgEKAE4AUogFfAKY8eWyQReKtt0ikhgpMcIERsHG_Iszuc-dnD9GjZ6EHeOs0K-xRaDMIvTf1tZbEM.925a056b
