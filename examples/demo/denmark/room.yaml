# elsinore@talk.denmark.lit joins rabbithole@rooms.wonderland.lit, and the two form one federated room.
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata:
  name: elsinore
spec:
  serviceRef: {name: talk}
  title: Elsinore
  description: To be there or not to be there
  affiliations:
    entries:
    - {jid: hamlet@denmark.lit, affiliation: Owner}
  federation:
    jidExposure: Real                # Wonderland receives the occupants' JIDs; only moderators see them
    uplink:
      mode: PrimaryPrimary           # both sites keep working during an outage
      candidates:
      - {peer: wonderland, room: rabbithole}
