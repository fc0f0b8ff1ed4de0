# Everything that can be set, with its default. Names that are not here are refused (values.schema.json).

# Of people's accounts; rooms are at rooms.DOMAIN. It stays: for another domain install another release in another namespace.
domain: example.org
# Pods that have the rooms. When one dies, another goes on.
replicas: 2
# NAME: the `spec` of a FederatedRoom, without serviceRef. Its address is NAME@rooms.DOMAIN. Default: one room, lobby.
rooms: {}
# NAME: the `spec` of a FederationPeer: another site that may share rooms.
peers: {}
# What else the `spec` of the MucService has, such as admins or archive; `kubectl explain mucs.spec` lists it. A field here replaces
# the chart's.
service: {}
# LoadBalancer: people and other servers reach the site from outside.
serviceType: ClusterIP

certificate:
  # A ClusterIssuer of cert-manager that signs a certificate for DOMAIN and rooms.DOMAIN, and proves names by DNS-01.
  issuer: ""
  # Or a Secret that has one (tls.crt, tls.key). Default: one is made, which no client knows.
  secret: ""

database:
  # A Secret with the address of a PostgreSQL database for these rooms alone, under the key `uri`. Default: a database is made. Where
  # CloudNativePG is in the cluster, it has three pods with a copy each, else it is one pod.
  secret: ""
  # Of that one pod.
  image: docker.io/library/postgres:17
  # Of each pod that is made. For many people: docs/production.md.
  resources:
    requests: {cpu: 100m, memory: 256Mi}

# An XMPP server with accounts and a web client: Prosody, one pod. Off: people have their accounts on servers of their own, and the
# rooms speak to these.
server:
  enabled: true
  # Accounts that are made if they are missing, with passwords that are in a Secret: NOTES say how to read it.
  users: [alice, bob]
  image: docker.io/prosodyim/prosody:0.12
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # Where browsers get Converse.js from: version 12 or 13. From 14 on it is an ES module, which this page does not load.
  webClient: https://cdn.conversejs.org/12.0.0/dist

# Of each volume: those of the database and the one of the server.
storage:
  size: 10Gi
  # Default: the cluster's own.
  className: ""

image:
  # Where warren-talk is pulled from, for `helm test`. The rooms' pods have the operator's registry.
  registry: localhost
  # Default: the version of the chart's programs.
  tag: ""
  # Of all images, but those of the rooms' pods.
  pullPolicy: IfNotPresent
  # Names of Secrets in the release's namespace, for all pods.
  pullSecrets: []

# Where pods run, the same for all.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
