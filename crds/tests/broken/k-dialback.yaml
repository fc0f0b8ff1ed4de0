# A peer of a service in S2S mode that does not choose its authentication.
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {name: meadow, namespace: garden}
spec:
  domain: rooms.meadow.lit
  vouch: {domains: [meadow.lit]}
