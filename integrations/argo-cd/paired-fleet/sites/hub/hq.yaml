domain: hq.example.org
rooms:
  bridge:
    title: Bridge
    federation: {jidExposure: Real}
# Enable these values once you have saved the identity. A hub with an empty database then rebuilds itself.
# service:
#   identitySecretRef: {name: site-identity, key: identity}
#   recovery: {id: rebuild}
