# The values of every site.
image: {registry: registry.example.org/warren}
clients: {enabled: true}
server: {enabled: false}
lobby: {enabled: false}
database: {kind: pod}
pairing: {enabled: true}
