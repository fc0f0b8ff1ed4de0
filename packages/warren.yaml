# One site with one room. Run it with `muc-node serve --manifests examples/minimal --store sqlite:rooms.sqlite`,
# or apply the same file with kubectl.
apiVersion: warren.chat/v1
kind: MucService
metadata:
  name: chat
spec:
  domain: rooms.example.org          # rooms are localpart@rooms.example.org
  homeDomains: [example.org]         # local users are user@example.org
  transport:
    component:                       # Prosody: Component "rooms.example.org", component_secret = "…"
      host: 127.0.0.1
      port: 5347
      secretRef: {name: component, key: secret}
---
apiVersion: v1
kind: Secret
metadata:
  name: component
stringData:
  secret: change-me
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata:
  name: lobby                        # its address: lobby@rooms.example.org
spec:
  serviceRef: {name: chat}
  title: Lobby
  affiliations:
    entries:
    - {jid: alice@example.org, affiliation: Owner}
