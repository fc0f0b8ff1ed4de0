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
    firstAdminLink: {tokenSha256: "8f734f5c52e6cad29cc63a211fd926e2c19c1b2c2406e42d10b566a707677768", expires: "2027-01-02T10:20:24Z"}
---
---
apiVersion: v1
kind: Secret
metadata:
  name: hub-pairing
  namespace: default
stringData:
  secret: nxafCZL0rd2PPdAKdRRo6fJKOJdgKiK1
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
      hubKeySha256: cb8cfc3be3b46a215d46dc89de2368a0c2751d93f3c9ee01ab026386d5818a97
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
  identity: warren-identity1.Chhyb29tcy5ib2F0LmZsZWV0LmV4YW1wbGUSIL2fPX_bnymxWSVchBNeS3c-kHsMfZ6qy1AYrzi-eouIGocCCj4KEFdAyGFJsX8iPK5s_IKsUKoSIMuM_DvjtGohXUbcid4jaKDCdR2T88nuAasCY4bVgYqXGAEiBsqWkIatNBIYcm9vbXMucG9ydC5mbGVldC5leGFtcGxlGAEiggEKPgoQu_qJk-rK9VNe7skHeaTiFRIgGHEDCpMth3OFlTyAtTNIG_WddV3hmlXifLtDP4BnWPsYASIGspeQhq00EkDzx-Qbv03qkDFv3ea5MUBUTFYIU3NlnuXUCNKM3z5nAVaV5X4ASTg-oK25l3D3gMWkUn-073Th97eJvNmStBsFKAE4AUog-Ox5m5OnjQZwq02fGBA30rLvj2Qhxa2MVdnRQikXWbk.f7d4f1ff
