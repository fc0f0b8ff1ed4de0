# All values, with their defaults. values.schema.json rejects unknown keys.

global:
  # A mirror that replaces localhost, docker.io and ghcr.io in this chart's images, such as MIRROR/prosodyim/prosody:0.12. An image
  # that names another registry keeps it.
  imageRegistry: ""

image:
  # The registry of the warren-operator, muc-node and warren-talk images, such as ghcr.io/OWNER/warren. `make images` tags its
  # images with `localhost`; load its archives into the cluster first.
  registry: localhost
  # Default: the chart's appVersion.
  tag: ""
  # The digest of the operator's image, or with standalone.enabled of the node's.
  digest: ""
  # The digests of Warren's images, such as {muc-node: "sha256:…"}. The keys are warren-operator, muc-node and warren-talk.
  digests: {}
  pullPolicy: IfNotPresent
  # Names of image pull Secrets in the release's namespace, for the pods of this release.
  pullSecrets: []

# Labels for the release's objects and pods, and for its pods only.
commonLabels: {}
podLabels: {}
# Annotations for the release's objects and pods.
commonAnnotations: {}
# The settings of the Job that generates the Secrets, and of the pods of `helm test`.
hooks:
  podAnnotations: {}
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {cpu: 500m, memory: 128Mi}

# ---- Pod settings of the operator, or of the node if standalone.enabled is set ----

# The log filter, such as info or info,warren_operator=debug.
log: info
# Unless you set limits or another memory request, a new installation also gets limits.memory: 1Gi. The same applies to
# standalone.server.resources.
resources:
  requests: {cpu: 50m, memory: 64Mi}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# Omit runAsUser, runAsGroup and fsGroup from all pods, as OpenShift's default security context constraints require. The operator
# applies it to the pods of each MucService too.
omitFixedIds: false
# The ipFamilyPolicy of the standalone Services. PreferDualStack gives them an IPv4 and an IPv6 address. Default: the cluster's primary family.
ipFamilyPolicy: ""

# ---- Operator ----

# One replica is the leader. A standby takes over immediately after a shutdown, and 15 s after a crash. Rooms keep running without
# the operator.
replicas: 2
# How the replicas spread over zones or other domains. A constraint needs no labelSelector.
topologySpreadConstraints: []
# The namespaces to watch. The operator gets permissions only in these. Default: all namespaces.
namespaces: []
# The maximum number of status updates per second. 0 selects the operator's default, 20.
statusRate: 0

crds:
  # Install and upgrade the three CRDs. If false, manage them yourself with `kubectl apply -f crds/yaml`.
  enabled: true
  # Keep the CRDs, and with them all services and rooms, when the release is uninstalled.
  keep: true

rbac:
  # Extend the built-in roles: view can read services, peers and rooms, edit can also manage rooms, and admin can manage all three.
  aggregate: true

gateway:
  # Accept the calls of `kubectl warren`, which the API server forwards to port 9183 of the operator's pods.
  enabled: true
  # The RBAC subjects that may reach the gateway. Each call also needs a permission in the namespace of its MucService.
  subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:authenticated"}

# ---- Standalone node ----

# Runs one muc-node on SQLite instead of the operator, configured from these values. It needs no CRDs and no cluster permissions.
standalone:
  enabled: false
  # The `spec` of the MucService. See examples/minimal.
  service:
    domain: rooms.example.org
    homeDomains: [example.org]
    transport:
      component: {host: prosody.example.org, port: 5347, secretRef: {name: component, key: secret}}
  # Maps NAME to the `spec` of a FederatedRoom, without serviceRef. The room's address is NAME@DOMAIN.
  rooms:
    lobby: {title: Lobby}
  # Maps NAME to the `spec` of a FederationPeer.
  peers: {}
  # Maps NAME to {KEY: VALUE}, for the Secrets that secretRef and passwordSecretRef refer to.
  secrets:
    component: {secret: change-me}
  # A Secret in the release's namespace with additional manifests (KEY.yaml) that do not belong in values, such as `kind: Secret`.
  manifestsSecret: ""
  storage:
    # To enlarge an existing volume, see docs/install.md#growing-a-volume.
    size: 1Gi
    # Default: the cluster's default storage class.
    className: ""
  # An optional Prosody server with user accounts. If it is enabled, the rooms are served at rooms.DOMAIN, and the
  # domains and the transport in `service` are ignored.
  server:
    enabled: false
    domain: example.org
    # The accounts that the chart manages. Removing a name deletes that account and its data. The passwords are stored in a Secret;
    # `helm get notes` shows how to read it.
    users: [alice, bob]
    # Prosody 0.12 or 13.
    image: docker.io/prosodyim/prosody:0.12
    resources:
      requests: {cpu: 100m, memory: 128Mi}
    # A Secret with a certificate (tls.crt, tls.key) for DOMAIN and rooms.DOMAIN. Default: a self-signed certificate, which clients
    # do not trust.
    tlsSecret: ""
    # Use LoadBalancer to let clients and other servers connect from outside the cluster.
    serviceType: ClusterIP
    # With LoadBalancer: its implementation, and the networks that may connect.
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
    # The URL of your own copy of the directory `dist` of Converse.js 12 or 13. Default: the server has no web client.
    webClient: ""

# These two apply to the XMPP server of a standalone node.
secrets:
  # Run a Job that generates the missing passwords and keys. If false, create the Secrets yourself (docs/install.md#secrets).
  generate: true
networkPolicy:
  # Let only the node connect to the server's component port.
  enabled: true

# ---- Monitoring ----

podMonitor:
  # podMonitor and prometheusRule require the Prometheus operator.
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
  # The URL at which your team reads docs/troubleshooting.md. Each alert's runbook_url links to a section of that page. Default:
  # the relative path.
  runbookUrl: ""
dashboard:
  # Creates a ConfigMap with a Grafana dashboard, which Grafana's sidecar discovers by these labels.
  enabled: false
  labels: {grafana_dashboard: "1"}

# ---- helm test ----

# The test logs in to your XMPP server as `jid`, joins `room`, sends a message and waits for the room to reflect it.
test:
  jid: ""
  # A Secret in the release's namespace whose key `password` holds the account's password.
  passwordSecret: ""
  # A second account on the same server, which must receive the message, and the Secret with its `password`.
  readerJid: ""
  readerPasswordSecret: ""
  room: ""
  # The server's client address, as HOST:PORT. Default: resolved in DNS from the account's domain.
  server: ""
  # Log in without TLS.
  plaintext: false
