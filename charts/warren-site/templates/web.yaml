{{- /* Routes from a proxy that terminates TLS to the operator's Service for plain HTTP. */}}
{{- /* Helm renders this file first, so no error that follows from the missing choice hides it. */}}
{{- include "site.requireServerChoice" . }}
{{- $clients := include "site.clients" . | fromYaml }}
{{- $name := printf "%s-web" (include "warren.name" .) }}
{{- if ($clients.ingress).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "warren.common" . | nindent 4 }}
  {{- include "warren.annotations" (list . 2 (include "site.ingressAnnotations" . | fromYaml)) }}
spec:
  {{- with $clients.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  tls:
  - hosts: [{{ quote $clients.host }}]
    {{- with $clients.ingress.tlsSecret | default (include "site.certificate" .) }}
    secretName: {{ . }}
    {{- end }}
  rules:
  - host: {{ quote $clients.host }}
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: {{ $name }}, port: {name: http}}}}
{{- end }}
{{- if ($clients.httpRoute).enabled }}
{{- if not (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1") }}
{{- fail "clients.httpRoute.enabled: the Gateway API is not in this cluster. Install it, or use clients.ingress (with helm template, add --api-versions gateway.networking.k8s.io/v1)" }}
{{- end }}
{{- if not $clients.httpRoute.parentRefs }}
{{- fail "clients.httpRoute.parentRefs is required: the HTTPS listener of a Gateway, such as [{name: public, namespace: gateways, sectionName: https}]" }}
{{- end }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "warren.common" . | nindent 4 }}
  {{- include "warren.annotations" (list . 2) }}
spec:
  parentRefs: {{- toYaml $clients.httpRoute.parentRefs | nindent 2 }}
  hostnames: [{{ quote $clients.host }}]
  rules:
  - matches: [{path: {type: PathPrefix, value: /}}]
    backendRefs: [{name: {{ $name }}, port: 80}]
{{- if include "site.files" . }}
{{- /* Some Gateways end every request after 15 s. This route is separate, because a Gateway without `timeouts` may reject it. */}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ include "warren.name" . }}-files
  namespace: {{ .Release.Namespace }}
  labels: {{- include "warren.common" . | nindent 4 }}
  {{- include "warren.annotations" (list . 2) }}
spec:
  parentRefs: {{- toYaml $clients.httpRoute.parentRefs | nindent 2 }}
  hostnames: [{{ quote $clients.host }}]
  rules:
  - matches: [{path: {type: PathPrefix, value: /files}}]
    timeouts: {request: 1h}
    backendRefs: [{name: {{ $name }}, port: 80}]
{{- end }}
{{- end }}
