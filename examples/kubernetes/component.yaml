# One node on SQLite, with a room for the users of your own XMPP server. That server must accept the component rooms.example.org at
# prosody:5347, as the one in prosody.yaml does.
apiVersion: v1
kind: Secret
metadata: {name: component}
stringData: {secret: change-me}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: rooms}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: warren.chat/v1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.example.org
  homeDomains: [example.org]
  transport: {component: {host: prosody, port: 5347, secretRef: {name: component, key: secret}}}
  store: {sqlite: {claimName: rooms}}
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: lobby}
spec: {serviceRef: {name: chat}, title: Lobby}
