# The fleet's rooms, and the ships that may follow them.
service:
  networking: {serviceType: LoadBalancer, externalTrafficPolicy: Local}
rooms:
  bridge:
    title: Bridge
    federation: {jidExposure: Real}
peers:
  aurora: &ship
    domain: rooms.aurora.example.org
    vouch: {domains: [aurora.example.org]}
    auth: {mechanism: External}
    compactLink: true
    rooms: {all: true}
    offersRooms: true
    sharesUserRooms: true
  borealis:
    <<: *ship
    domain: rooms.borealis.example.org
    vouch: {domains: [borealis.example.org]}
