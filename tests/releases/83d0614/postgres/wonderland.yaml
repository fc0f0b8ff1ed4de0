apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: svc}
spec:
  domain: rooms.wonderland.lit
  homeDomains: [wonderland.lit]
  transport: {component: {host: 127.0.0.1, port: 5347, secretRef: {name: component, key: secret}}}

---
apiVersion: v1
kind: Secret
metadata: {name: component}
stringData: {secret: s3cret-component}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: tea}
spec:
  serviceRef: {name: svc}
  title: tea
  affiliations:
    entries:
    - {jid: alice@wonderland.lit, affiliation: Owner}
  federation: {jidExposure: Real}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: club}
spec:
  serviceRef: {name: svc}
  title: club
  affiliations:
    entries:
    - {jid: alice@wonderland.lit, affiliation: Owner}
  config: {membersOnly: true, moderated: true, anonymity: NonAnonymous, maxOccupants: 30, history: {maxMessages: 20}, passwordSecretRef: {name: club, key: password}}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: unused}
spec:
  serviceRef: {name: svc}
  title: unused
---
apiVersion: v1
kind: Secret
metadata: {name: club}
stringData: {password: open sesame}
---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {name: denmark}
spec:
  domain: talk.denmark.lit
  vouch: {domains: [denmark.lit]}
  rooms: {localparts: [tea]}
  timers: {ackTimeout: 2s, retry: 1s}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: court}
spec:
  serviceRef: {name: svc}
  affiliations: {entries: [{jid: alice@wonderland.lit, affiliation: Owner}]}
  federation: {jidExposure: Real, downlinks: [{peer: denmark}]}
