{{- if and .Values.certificate.issuer (not .Values.certificate.secret) }}
{{- if not (.Capabilities.APIVersions.Has "cert-manager.io/v1") }}
{{- fail "certificate.issuer: cert-manager is not in this cluster. Install it (https://cert-manager.io), or set certificate.secret (with helm template, add --api-versions cert-manager.io/v1)" }}
{{- end }}
{{- $names := list (include "site.service" . | fromYaml).domain }}
{{- $clients := include "site.clients" . | fromYaml }}
{{- if or .Values.server.enabled $clients }}
{{- $names = prepend $names (include "site.domain" .) }}
{{- end }}
{{- /* A Gateway has its own certificate, and so has an Ingress with tlsSecret. */}}
{{- if and $clients.host (not (or $clients.httpRoute.enabled (and $clients.ingress.enabled $clients.ingress.tlsSecret))) }}
{{- $names = append $names $clients.host | uniq }}
{{- end }}
{{- if include "site.certifiesOnlyIngress" . }}
{{- $names = list $clients.host }}
{{- end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "site.certificate" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "warren.common" . | nindent 4 }}
  {{- include "warren.annotations" (list . 2) }}
spec:
  secretName: {{ include "site.certificate" . }}
  {{- with include "warren.commonMetadata" . | fromYaml }}
  secretTemplate: {{- toYaml . | nindent 4 }}
  {{- end }}
  dnsNames: {{ toJson $names }}
  issuerRef:
    kind: {{ .Values.certificate.issuerKind | default "ClusterIssuer" }}
    name: {{ .Values.certificate.issuer | quote }}
    {{- with .Values.certificate.issuerGroup }}
    group: {{ . }}
    {{- end }}
  {{- with .Values.certificate.rotationPolicy }}
  privateKey: {rotationPolicy: {{ . }}}
  {{- end }}
{{- end }}
