# The values of the hub and of its standby, which therefore admit the same ships.
service:
  networking: {serviceType: LoadBalancer, externalTrafficPolicy: Local}
# Replace each entry with the output of `kubectl warren peer invite --print=values`.
peers:
  standby.example.org:              # the standby ignores its own entry
    domain: rooms.standby.example.org
    vouch: {domains: [standby.example.org]}
    standby: {addresses: ["rooms.standby.example.org:5269"]}
    sharesUserRooms: true
    sharesPeople: true
    sharesPublicRooms: true
    remoteOwners: true
    auth:
      pairing:
        codeSha256: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
        expires: "2027-01-07T00:00:00Z"
        deletionPolicy: Retain
  aurora.example.org:
    domain: rooms.aurora.example.org
    vouch: {domains: [aurora.example.org]}
    rooms: {all: true}
    sharesUserRooms: true
    sharesPeople: true
    sharesPublicRooms: true
    remoteOwners: true
    auth:
      pairing:
        codeSha256: bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb
        expires: "2027-01-07T00:00:00Z"
        deletionPolicy: Retain
  borealis.example.org:
    domain: rooms.borealis.example.org
    vouch: {domains: [borealis.example.org]}
    rooms: {all: true}
    sharesUserRooms: true
    sharesPeople: true
    sharesPublicRooms: true
    remoteOwners: true
    auth:
      pairing:
        codeSha256: cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc
        expires: "2027-01-07T00:00:00Z"
        deletionPolicy: Retain
