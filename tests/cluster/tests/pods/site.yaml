apiVersion: v1
kind: Pod
metadata: {name: postgres, labels: {app: postgres}}
spec:
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: postgres
    image: localhost/postgres:1
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: postgres}
spec:
  selector: {app: postgres}
  ports: [{port: 5432}]
---
apiVersion: v1
kind: Secret
metadata: {name: site}
stringData:
  component: change-me
  database: postgres://postgres:secret@postgres/postgres?sslmode=disable
---
apiVersion: warren.chat/v1
kind: MucService
metadata: {name: chat}
spec:
  domain: rooms.example.org
  homeDomains: [example.org]
  transport: {component: {host: prosody, port: 5347, secretRef: {name: site, key: component}}}
  store: {postgres: {dsnSecretRef: {name: site, key: database}}}
  replicas: 2
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: lobby}
spec: {serviceRef: {name: chat}}
