# The second of two sites: talk.denmark.lit, for the users of denmark.lit. It connects to their server (ejabberd or
# Prosody) as a component. The demo substitutes the actual host and port in a copy of this file.
apiVersion: warren.chat/v1
kind: MucService
metadata:
  name: talk
spec:
  domain: talk.denmark.lit
  homeDomains: [denmark.lit]
  transport:
    component:
      host: 127.0.0.1
      port: 8888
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
  secret: something-is-rotten        # the server's component secret; choose your own
