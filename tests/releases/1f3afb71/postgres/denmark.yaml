apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: svc}
spec:
  domain: talk.denmark.lit
  homeDomains: [denmark.lit]
  transport: {component: {host: 127.0.0.1, port: 5347, secretRef: {name: component, key: secret}}}

---
apiVersion: v1
kind: Secret
metadata: {name: component}
stringData: {secret: s3cret-component}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: elsinore}
spec:
  serviceRef: {name: svc}
  title: elsinore
  affiliations:
    entries:
    - {jid: hamlet@denmark.lit, affiliation: Owner}
  federation: {jidExposure: Real, uplink: {candidates: [{peer: wonderland, room: tea}]}}
---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {name: wonderland}
spec:
  domain: rooms.wonderland.lit
  vouch: {domains: [wonderland.lit]}
  timers: {ackTimeout: 2s, retry: 1s}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: replica}
spec:
  serviceRef: {name: svc}
  affiliations: {entries: [{jid: hamlet@denmark.lit, affiliation: Owner}]}
  federation: {jidExposure: Real, uplink: {mode: PrimaryReplica, candidates: [{peer: wonderland, room: court}]}}
