# The values of every ship. Only the Secret hub-pairing differs, and the hub tells the ships about its standby.
replicas: 1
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
    acceptsStandby: true
    auth:
      pairing:
        hubKeySha256: ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff
        secretRef: {name: hub-pairing, key: secret}
