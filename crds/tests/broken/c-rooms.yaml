apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: typo}
spec:
  serviceRef: {name: rooms}
  config: {memebersOnly: true, anonymity: Semi, maxOccupants: 0}
  federation: {required: denmark}
  title: no
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: jids}
spec:
  serviceRef: {name: rooms}
  affiliations:
    entries:
    - {jid: alice@@wonderland.lit, affiliation: Owner}
    - {jid: alice@wonderland.lit/phone, affiliation: Owner}
    - {jid: wonderland.lit, affiliation: Owner}
    - {jid: Hatter@wonderland.lit, affiliation: Member}
    - {jid: hatter@wonderland.lit, affiliation: Owner}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: peers}
spec:
  serviceRef: {name: rooms}
  federation:
    jidExposure: Real
    uplink:
      candidates:
      - {peer: verna}
    downlinks: [{peer: typo}, {peer: nobody}]
    required: [elsewhere]
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: later}
spec:
  serviceRef: {name: rooms}
  federation:
    jidExposure: Real
    uplink:
      whenCut: Continue
      candidates: [{peer: verona}, {peer: denmark, room: b@d}]
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: undecided}
spec:
  serviceRef: {name: rooms}
  localpart: "in valid"
  config: {passwordSecretRef: {name: passwords, key: undecided}}
  federation: {}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: one}
spec: {serviceRef: {name: rooms}, localpart: tea}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: two}
spec: {serviceRef: {name: rooms}, localpart: TEA}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: one}
spec: {serviceRef: {name: rooms}, localpart: other}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: stranger, namespace: other}
spec: {serviceRef: {name: rooms, namespace: default}}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: homeless}
spec: {serviceRef: {name: room}}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: outdated}
spec:
  serviceRef: {name: rooms}
  config: {history: {maxMessages: 1000}}
  federation: {jidExposure: Real, collision: Strict}
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {name: wildcard}
spec:
  serviceRef: {name: rooms}
  affiliations: {entries: [{jid: "*.example", affiliation: Outcast}]}
