domain: standby.example.org
# Replace this with the output of `kubectl warren peer join CODE --print=values`.
peers:
  hub:
    domain: rooms.hq.example.org
    vouch: {any: true}
    endpoints: [{host: rooms.hq.example.org, port: 5269}]
    subscribe: true
    sharesUserRooms: true
    sharesPeople: true
    sharesPublicRooms: true
    remoteOwners: true
    standsBy: true
    auth:
      pairing:
        hubKeySha256: ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff
        secretRef: {name: hub-pairing, key: secret}
