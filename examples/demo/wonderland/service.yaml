# The first of two sites: rooms.wonderland.lit, for the users of wonderland.lit, as a component of their server (Prosody).
# `make demo` switches this site to S2S mode in its copy of this file.
apiVersion: warren.chat/v1
kind: MucService
metadata:
  name: rooms
spec:
  domain: rooms.wonderland.lit
  homeDomains: [wonderland.lit]
  transport:
    component:
      host: 127.0.0.1
      port: 5347
      secretRef: {name: component, key: secret}
  timers:
    # Shortened so that an outage and its recovery fit into a one-minute demo. Omit them in production: the defaults
    # (1s, 2s, 35s) avoid mistaking a slow server for a failed one.
    pingInterval: 500ms
    pingIdle: 500ms
    suspectAfter: 4s
---
apiVersion: v1
kind: Secret
metadata:
  name: component
stringData:
  secret: down-the-rabbit-hole       # the server's component_secret; choose your own
