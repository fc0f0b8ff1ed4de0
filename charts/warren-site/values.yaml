# All values, with their defaults. values.schema.json rejects unknown keys.

# The domain of the user accounts. Rooms are served at rooms.DOMAIN. It cannot be changed later: for another domain, install
# another release in another namespace.
domain: example.org
# The number of muc-node pods. When one fails, another takes over its rooms. Set it to null to leave the number to an autoscaler
# or to `kubectl scale`.
replicas: 2
# Maps NAME to the `spec` of a FederatedRoom, without serviceRef. The room's address is NAME@rooms.DOMAIN.
rooms: {}
lobby:
  # Declare the room lobby while `rooms` is empty.
  enabled: true
# Name each FederatedRoom RELEASE-NAME instead of NAME, so that releases in one namespace do not collide. The rooms' addresses stay
# the same. `helm install` and `helm upgrade` do this by themselves for a name that another release uses.
prefixRoomNames: false
# Maps NAME to the `spec` of a FederationPeer, which is another site that may share rooms with this one. A hub and its standby can
# have the same entries (docs/pairing-kubernetes.md#a-standby-hub).
peers: {}
# Annotations for the MucService, and by NAME for the entries of `rooms` and `peers`, such as {rooms: {lobby: {team: ops}}}.
annotations:
  service: {}
  rooms: {}
  peers: {}
pairing:
  # Use S2S mode even without a certificate, so that `kubectl warren peer` can pair this site (docs/pairing-kubernetes.md). A paired
  # entry in `peers` implies it. Without a certificate, only service.networking.serviceType exposes port 5269, which a hub needs.
  enabled: false
# Sites that trust each other fully, and share each room that sets federation.equalSites (docs/incident-room.md). They need
# direct clients. The Service for port 5269 is a LoadBalancer, unless serviceType is NodePort or
# service.networking.serviceType is set.
equalSites:
  # The name of this site in `sites`. Its entry supplies `domain` and clients.publicUrl, so no other value differs between the sites.
  site: ""
  # All sites, in the same order on each, such as [{name: east, domain: east.example.org}]. `domain` is that of the site's accounts.
  # An entry may also set `address`, where the other sites reach it (default: rooms.DOMAIN:5269), and the `url` of its web client
  # (default: https://chat.DOMAIN).
  sites: []
  # A cert-manager issuer of a CA that serves only these sites. Whoever can use it can read all shared rooms, and every namespace
  # can use a ClusterIssuer. The site presents this certificate to all other servers, and `certificate` only to its users.
  issuer: ""
  # Issuer (in the release's namespace), or the kind and API group of another issuer.
  issuerKind: Issuer
  issuerGroup: ""
  # Alternatively, an existing Secret with such a certificate for rooms.DOMAIN, in tls.crt and tls.key.
  secret: ""
  # A Secret whose key `ca.crt` holds that CA, or the old and the new one while you replace it. Default: the certificate's Secret.
  caSecret: ""
# Additional fields for the `spec` of the MucService, such as admins or archive (see `kubectl explain mucs.spec`). A field set here
# replaces the value that the chart would generate, except that `networking`, `clients` and `podTemplate` are merged with it.
# Without `resources`, each node of a new installation gets limits.memory: 1Gi.
# `files: {enabled: true}` lets direct users share files. In the chart's database, files.siteQuotaBytes defaults to 40 % of
# storage.size, and may be at most half of it.
# `clients: {notifications: {webPush: true, ntfy: {url: URL, tokenSecretRef: {name: ntfy, key: token}}}}` notifies users whose tab is
# closed (docs/notifications.md).
# `identitySecretRef: {name: site-identity, key: identity}` gives a rebuilt site its saved identity (docs/site-loss.md).
# `recovery: {id: rebuild}` fetches the site's rooms, messages and files from its peers, once for each id and database.
service: {}
# The type of the XMPP Services. Use LoadBalancer to let clients and other servers connect from outside the cluster. In S2S
# mode, docs/production.md#loss-of-a-machine recommends further settings under service.networking.
serviceType: ClusterIP
# For each Service of the type LoadBalancer: its implementation, and the networks that may connect. The same fields under
# service.networking and service.clients.networking take precedence.
loadBalancerClass: ""
loadBalancerSourceRanges: []
# Omit runAsUser, runAsGroup and fsGroup from all pods, as OpenShift's default security context constraints require.
omitFixedIds: false
# The ipFamilyPolicy of the XMPP and web Services. PreferDualStack gives them an IPv4 and an IPv6 address. Default: the cluster's primary family.
ipFamilyPolicy: ""

certificate:
  # A cert-manager issuer for the certificate of DOMAIN, rooms.DOMAIN and the host of clients.publicUrl. It must use DNS-01
  # challenges. On an equal site with clients.ingress and serviceType=ClusterIP, it gets only that host, so HTTP-01 works too.
  issuer: ""
  # ClusterIssuer, Issuer (in the release's namespace), or the kind and API group of an external issuer.
  issuerKind: ClusterIssuer
  issuerGroup: ""
  # Whether a renewal replaces the private key: Always or Never. Set Never if a peer pins the key. Default: that of cert-manager,
  # which is Always from version 1.18 on.
  rotationPolicy: ""
  # Alternatively, an existing Secret with tls.crt and tls.key. Default: a self-signed certificate, which clients do not trust.
  secret: ""
  # In S2S mode: a Secret whose key `ca.crt` holds the CAs that verify other XMPP servers. Default: the public CAs.
  caSecret: ""

secrets:
  # Generate the missing passwords and keys. If false, create the Secrets yourself (docs/install.md#secrets).
  generate: true

networkPolicy:
  # Let only the nodes connect to the chart's database and to the XMPP server's component port.
  enabled: true
  # Other pods that may connect to the database, such as a metrics exporter, in the format of a NetworkPolicy's `from`.
  databaseClients: []

database:
  # A Secret, and its key, with the connection string of a PostgreSQL database dedicated to this site. Default: the chart creates
  # a database.
  secret: ""
  key: uri
  # With `secret`: a Secret whose key `ca.crt` holds the CA that verifies the database's certificate.
  caSecret: ""
  # The database that the chart creates: `cloudnativepg` (three replicated instances) or a single `pod`. `auto` selects CloudNativePG
  # if it is installed before the site. Changing the kind does not move any data.
  kind: auto
  # Let CloudNativePG fail over only to a replica that has every confirmed commit. It takes effect from CloudNativePG 1.27 on.
  failoverQuorum: true
  # Merged into the `spec` of the CloudNativePG Cluster, such as instances, imageName, plugins, backup, bootstrap or
  # postgresql.parameters. Maps are merged, and lists replace the chart's.
  cluster: {}
  # The `spec` of a CloudNativePG ScheduledBackup, without `cluster` (docs/backup-kubernetes.md#cloudnativepg).
  scheduledBackup: {}
  # The max_connections of the chart's database. A change restarts it. Default: enough for `replicas`, in steps of 100.
  maxConnections: null
  # The image of the single-pod database and of its backups. CloudNativePG has its own images: set cluster.imageName.
  image: docker.io/library/postgres:17
  # The resources of each database pod that the chart creates. For sizing, see docs/production.md. Unless you set limits or another
  # memory request, a new installation also gets limits.memory: 1Gi. The same applies to server.resources.
  resources:
    requests: {cpu: 100m, memory: 256Mi}

# Scheduled dumps of the single-pod database (docs/backup-kubernetes.md).
backup:
  # A PersistentVolumeClaim for the dumps, whose volume should outlive the namespace. Default: no dumps are made.
  claimName: ""
  # In the format of a CronJob, in UTC.
  schedule: "17 2 * * *"
  # The number of dumps to keep.
  keep: 7
  # The age of the last dump at which the nodes report the problem BackupTooOld.
  maxAge: 26h
  # The dump from which to create the database if its volume is empty: `latest`, or a file name. The site then recovers newer messages
  # from its peers.
  restore: ""

# Users connect to the nodes directly, with a browser or an XMPP client. Further fields of the MucService's `spec.clients`, such as guests,
# adminGroup, proxy, limits and networking, go under service.clients.
clients:
  # Default: true, unless the values set server.enabled or service.transport.component.
  enabled: null
  # The local accounts that the chart manages. Removing a name disconnects that user. The passwords are stored in a Secret;
  # `helm get notes` shows how to read it. Default: alice and bob, or none with `oidc` or service.clients.accountsSecretRef.
  users: null
  # The address that users open in a browser, such as https://chat.example.org. Default: http://localhost:8080, for kubectl port-forward.
  publicUrl: ""
  # Company login: issuer, clientId, clientSecretRef and the other fields of `kubectl explain mucs.spec.clients.oidc`.
  oidc: null
  # With a certificate, also use S2S mode, which serves federated sites and the users of other XMPP servers.
  s2s: true
  # An Ingress for the host of publicUrl. Without it or an HTTPRoute, browsers connect to port 443 of the Service RELEASE-clients.
  ingress:
    enabled: false
    # Default: the cluster's default ingress class.
    className: ""
    annotations: {}
    # A Secret with the certificate of the Ingress. Default: that of `certificate`, or else the ingress controller's own.
    tlsSecret: ""
  # A Gateway API HTTPRoute for the host of publicUrl.
  httpRoute:
    enabled: false
    # The Gateway's HTTPS listener, such as [{name: public, namespace: gateways, sectionName: https}].
    parentRefs: []

# A single-pod Prosody server with user accounts, instead of `clients`. Without either, users need accounts on other XMPP servers.
server:
  # Default: false. A release that has this server must state the value, so that no upgrade removes it by accident.
  enabled: null
  # The accounts that the chart manages. Removing a name deletes that account and its data. The passwords are stored in a Secret;
  # `helm get notes` shows how to read it.
  users: [alice, bob]
  # Prosody 0.12 or 13.
  image: docker.io/prosodyim/prosody:0.12
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # The room domains of peers in S2S mode. The server closes its stream to such a domain after 12 s without a response, so that a
  # lost machine there interrupts federation only briefly. Do not list peers behind slow links.
  watchDomains: []
  # The URL of your own copy of the directory `dist` of Converse.js 12 or 13. Default: the server has no web client.
  webClient: ""

# The settings of each volume of the database and of the XMPP server.
storage:
  # To enlarge existing volumes, see docs/install.md#growing-a-volume.
  size: 10Gi
  # Default: the cluster's default storage class.
  className: ""

global:
  # A mirror that replaces localhost, docker.io and ghcr.io in this chart's images, such as MIRROR/prosodyim/prosody:0.12. An image
  # that names another registry keeps it.
  imageRegistry: ""

image:
  # The registry of the warren-operator and warren-talk images, which generate the Secrets and run `helm test`. The muc-node pods use
  # the operator's registry.
  registry: localhost
  # Default: the chart's appVersion.
  tag: ""
  # The digest of the warren-operator image.
  digest: ""
  # The digests of the images by name, such as {warren-talk: "sha256:…"}. The operator's chart sets the one of muc-node.
  digests: {}
  # Applies to all images except muc-node.
  pullPolicy: IfNotPresent
  # Names of image pull Secrets in the release's namespace, for all pods.
  pullSecrets: []

# Scheduling settings for all pods.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# How the nodes and the instances of CloudNativePG spread over zones or other domains. A constraint needs no labelSelector.
topologySpreadConstraints: []

# Labels for the release's objects and pods, and for its pods only.
commonLabels: {}
podLabels: {}
# Annotations for the release's objects and pods.
commonAnnotations: {}

# The ServiceAccount of the nodes, the XMPP server and the single-pod database. Its token is not mounted.
serviceAccount:
  create: false
  # Default: the release's name with `create`, and otherwise the namespace's default account.
  name: ""
  annotations: {}

# Further manifests of the release. An entry is an object, or a string that is rendered as a template.
extraObjects: []

# The settings of the Jobs that generate the Secrets and dump the database, and of the pods of `helm test`.
hooks:
  podAnnotations: {}
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {cpu: 500m, memory: 128Mi}

# `helm test` sends a message to `room` as `jid`, and checks the service, its rooms and their peers (docs/install.md#testing-a-site).
# Without `jid`, it uses the first two of server.users or clients.users. With clients.users, `room` defaults to the first of `rooms`.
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
