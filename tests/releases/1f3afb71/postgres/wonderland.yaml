apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {name: svc}
spec:
  domain: rooms.wonderland.lit
  homeDomains: [wonderland.lit, people.wonderland.lit]
  clients:
    domain: people.wonderland.lit
    requireTls: false
    publicUrl: http://chat.wonderland.lit
    guests: Invited
    accountsSecretRef: {name: accounts, key: accounts}
    oidc: {issuer: "http://127.0.0.1:33089", clientId: chat}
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
metadata: {name: staff}
spec:
  serviceRef: {name: svc}
  affiliations: {entries: [{jid: alice@wonderland.lit, affiliation: Owner}]}
  config: {membersOnly: true}
  groups: [{name: birds, affiliation: Member}]
  title: staff
  bookmark: true
  webhooks: [{name: ci, nick: CI, tokenSecretRef: {name: accounts, key: token}}]
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: garden}
spec:
  serviceRef: {name: svc}
---
apiVersion: v1
kind: Secret
metadata: {name: accounts}
stringData: {"accounts": "lory(birds):older than you\neaglet:$scram$10000$9DnDzQespqlpeKc3+Y3gPuDgEuWqTxCQDGr0v0yVbeQXSJ8PE66GScAtJJg4WBwqmhUlS1sIR5NXUu8Q7ddtZw31Q99PP1A3dx9AS9g1CNGZr4ekCir+WdCS2oUHmjPLt15/86yFrM9ylUiO8C8pQ0BR/LedKR1u\n", "token": "webhook-token-0123456789"}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: court}
spec:
  serviceRef: {name: svc}
  affiliations: {entries: [{jid: alice@wonderland.lit, affiliation: Owner}]}
  federation: {jidExposure: Real, downlinks: [{peer: denmark}]}
