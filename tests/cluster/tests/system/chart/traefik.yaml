# The objects that the chart's routes refer to. traefik.rs replaces the upper-case words.
apiVersion: v1
kind: Service
metadata: {name: chat-web}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: chat-web, labels: {kubernetes.io/service-name: chat-web}}
addressType: FQDN                   # the type IPv4 excludes loopback addresses
ports: [{name: http, port: NODE_PORT}]
endpoints: [{addresses: [127.0.0.1], conditions: {ready: true, serving: true}}]
---
apiVersion: v1
kind: Secret
metadata: {name: web}
stringData: {tls.crt: TLS_CERTIFICATE, tls.key: TLS_KEY}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: traefik}
spec: {controllerName: traefik.io/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public}
spec:
  gatewayClassName: traefik
  listeners:
  - name: https
    protocol: HTTPS
    port: GATEWAY_PORT
    allowedRoutes: {namespaces: {from: Same}}
    tls: {mode: Terminate, certificateRefs: [{group: "", kind: Secret, name: web}]}
