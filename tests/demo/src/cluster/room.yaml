apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: sre-incidents, namespace: sre}
spec:
  serviceRef: {name: chat, namespace: warren}
  title: Incidents
  config: {membersOnly: true, anonymity: NonAnonymous}
  groups: [{name: sre, affiliation: Member}]
  federation: {equalSites: true}
  api: {generateSecret: true}
  webhooks:
  - {name: alerts, nick: Alertmanager, generateSecret: true, urgentSeverities: [critical], heartbeat: {}}
