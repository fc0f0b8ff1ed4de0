# The values of every site.
image: {registry: registry.example.org/warren}
clients: {enabled: true}
server: {enabled: false}
lobby: {enabled: false}
database: {kind: pod}
certificate:
  issuer: fleet                     # a cert-manager ClusterIssuer of your private CA
  caSecret: chat-tls                # cert-manager stores that CA beside the certificate
