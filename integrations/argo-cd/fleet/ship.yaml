# The values of every ship. A ship dials the hub, and needs no open port or DNS record.
replicas: 1
service:
  networking: {serviceType: ClusterIP}
peers:
  hub:
    domain: rooms.hq.example.org
    vouch: {domains: ["*.example.org"]}
    auth: {mechanism: External}
    compactLink: true
    endpoints: [{host: rooms.hq.example.org, port: 5269}]
    subscribe: true
    sharesUserRooms: true
