# One site whose users connect directly, without another XMPP server. docs/direct-clients.md shows how to start it with a
# certificate for example.org, and how to create accounts.
apiVersion: warren.chat/v1
kind: MucService
metadata:
  name: chat
spec:
  domain: rooms.example.org          # rooms are localpart@rooms.example.org
  homeDomains: [example.org]
  clients:
    domain: example.org              # accounts are user@example.org
    listAccounts: true               # users pick the people to invite from a list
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
