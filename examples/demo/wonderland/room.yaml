# rabbithole@rooms.wonderland.lit is the upstream room, so it has no uplink.
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata:
  name: rabbithole
spec:
  serviceRef: {name: rooms}
  title: Down the rabbit hole
  description: Tea at any hour
  affiliations:
    entries:
    - {jid: alice@wonderland.lit, affiliation: Owner}
  federation:
    jidExposure: Real                # Denmark receives the occupants' JIDs; only moderators see them
