# Everything that can be set, with its default. Names that are not here are refused (values.schema.json).

image:
  # Where warren-operator, muc-node and warren-talk are pulled from, such as ghcr.io/OWNER/warren. `localhost` is what
  # `make images` writes; load its archives into the cluster first.
  registry: localhost
  # Default: the version of the chart's programs.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets in the release's namespace, for the pods of this release.
  pullSecrets: []

# ---- the operator's pods, or with standalone.enabled the one node's ----

# info, or info,warren_operator=debug
log: info
resources:
  requests: {cpu: 50m, memory: 64Mi}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# ---- the operator ----

# One leads; another takes over at once when it ends, and 15 s after a crash. Rooms do not need it.
replicas: 2
# The namespaces in which services, peers and rooms are looked at, with rights in no others. Default: all.
namespaces: []

crds:
  # Install and upgrade the CRDs of the three kinds. Off: somebody else does (`kubectl apply -f crds/yaml`).
  enabled: true
  # Leave them, and with them all services and rooms, when the release is uninstalled.
  keep: true

rbac:
  # Whoever has Kubernetes' role view in a namespace sees services, peers and rooms there; edit may write rooms, admin all.
  aggregate: true

# ---- without an operator ----

# One muc-node with SQLite and what stands here: no CRDs, and no rights in the cluster.
standalone:
  enabled: false
  # The `spec` of the MucService; examples/minimal explains it.
  service:
    domain: rooms.example.org
    homeDomains: [example.org]
    transport:
      component: {host: prosody.example.org, port: 5347, secretRef: {name: component, key: secret}}
  # NAME: the `spec` of a FederatedRoom, without serviceRef. Its address is NAME@DOMAIN.
  rooms:
    lobby: {title: Lobby}
  # NAME: the `spec` of a FederationPeer.
  peers: {}
  # NAME: {KEY: TEXT}: what secretRef and passwordSecretRef name.
  secrets:
    component: {secret: change-me}
  # A Secret of the release's namespace with manifests (KEY.yaml) that should not stand in values, such as `kind: Secret`.
  manifestsSecret: ""
  storage:
    size: 1Gi
    # Default: the cluster's own.
    className: ""
  # An XMPP server beside the node, for whoever has none: Prosody with users and a web client. The rooms are at rooms.DOMAIN,
  # whatever `service` says of domains and transport.
  server:
    enabled: false
    domain: example.org
    # Accounts that are made if they are missing, with passwords that are in a Secret: NOTES say how to read it.
    users: [alice, bob]
    image: docker.io/prosodyim/prosody:0.12
    resources:
      requests: {cpu: 100m, memory: 128Mi}
    # A Secret with a certificate (tls.crt, tls.key) for DOMAIN and rooms.DOMAIN. Default: one is made, which no client knows.
    tlsSecret: ""
    # LoadBalancer: people and other servers reach it from outside.
    serviceType: ClusterIP
    # Where browsers get Converse.js from: version 12 or 13. From 14 on it is an ES module, which this page does not load.
    webClient: https://cdn.conversejs.org/12.0.0/dist

# ---- monitoring ----

podMonitor:
  # Needs the Prometheus operator, as does prometheusRule.
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
dashboard:
  # A ConfigMap that Grafana's sidecar finds by these labels.
  enabled: false
  labels: {grafana_dashboard: "1"}

# ---- helm test ----

# Logs in at your XMPP server, joins the room, says something and waits until it comes back.
test:
  jid: ""
  # A Secret of the release's namespace that holds the password of the account, under the key `password`.
  passwordSecret: ""
  room: ""
  # HOST:PORT for clients. Default: what the domain of the account says in DNS.
  server: ""
  # Log in without TLS.
  plaintext: false
