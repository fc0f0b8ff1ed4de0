apiVersion: warren.chat/v1
kind: MucService
metadata: {name: chat, namespace: warren}
spec:
  domain: rooms.east.fleet.example
  homeDomains: [east.fleet.example]
  transport: {s2s: {}}
  files: {enabled: true}
  clients:
    domain: east.fleet.example
    publicUrl: "http://127.0.0.1:5280"
    requireTls: false
    accountsSecretRef: {name: accounts, key: all}
    notifications: {ntfy: {url: "http://127.0.0.1:2586", includeText: true}}
  allowedRooms: {tenants: [{namespace: sre, equalSites: true}]}
  equalSites:
    caSecretRef: {name: ca, key: pem}
    sites: [{"name": "east", "domain": "rooms.east.fleet.example", "address": "127.0.0.1:5269"}, {"name": "west", "domain": "rooms.west.fleet.example", "address": "127.0.0.1:5270"}, {"name": "north", "domain": "rooms.north.fleet.example", "address": "127.0.0.1:5271"}]
---
apiVersion: v1
kind: Secret
metadata: {name: accounts, namespace: warren}
stringData: {all: "ann(sre):correct horse\nben(sre):correct horse\nwes(web):correct horse"}
---
apiVersion: v1
kind: Secret
metadata: {name: hooks, namespace: sre}
stringData: {alerts: webhook-token-0123456789}
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: sre-incidents, namespace: sre}
spec:
  serviceRef: {name: chat, namespace: warren}
  config: {membersOnly: true, anonymity: NonAnonymous}
  groups: [{name: sre, affiliation: Member}]
  bookmark: true
  federation: {equalSites: true}
  webhooks: [{name: alerts, nick: Alertmanager, tokenSecretRef: {name: hooks, key: alerts}, urgentSeverities: [critical]}]
