# The values of every site (docs/incident-room.md). Only equalSites.site differs, which the installation adds.
equalSites:
  sites:
  - {name: east, domain: east.example.org}
  - {name: west, domain: west.example.org}
  - {name: north, domain: north.example.org}
  issuer: equal-sites
clients:
  ingress: {enabled: true}
  oidc:
    issuer: https://login.example.org/realms/staff
    clientId: warren
    clientSecretRef: {name: company, key: login}
service:
  allowedRooms:
    tenants: [{namespace: payments, equalSites: true}]
  files: {enabled: true}
  clients:
    notifications:
      ntfy: {url: https://ntfy.example.org, tokenSecretRef: {name: company, key: ntfy}, includeText: true}
certificate: {issuer: letsencrypt}
lobby: {enabled: false}
database: {kind: pod}
image: {registry: registry.example.org/warren}
extraObjects:
- apiVersion: cert-manager.io/v1
  kind: Issuer
  metadata: {name: equal-sites}
  spec: {ca: {secretName: equal-sites-ca}}
