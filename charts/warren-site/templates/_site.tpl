{{- /* The kind of database: `given` (database.secret), `cloudnativepg` or a single `pod`. With database.kind=auto, a release that
started with a pod keeps it, because its data is there. Where lookup is unavailable, the hook that generates the Secrets refuses a
change of kind. */}}
{{- define "site.database" -}}
{{- if .Values.database.secret -}}
given
{{- else if ne (.Values.database.kind | default "auto") "auto" -}}
{{ .Values.database.kind }}
{{- else if lookup "v1" "Secret" .Release.Namespace (include "site.databaseName" .) -}}
pod
{{- else if .Capabilities.APIVersions.Has "postgresql.cnpg.io/v1" -}}
cloudnativepg
{{- else -}}
pod
{{- end }}
{{- end }}

{{- define "site.databaseName" -}}
{{ include "warren.name" . }}-database
{{- end }}

{{- /* The name of the Secret with the domains' certificate. If it is empty, users get a self-signed certificate. */}}
{{- define "site.certificate" -}}
{{- if .Values.certificate.secret -}}
{{ .Values.certificate.secret }}
{{- else if .Values.certificate.issuer -}}
{{ include "warren.name" . }}-tls
{{- end }}
{{- end }}

{{- define "site.rooms" -}}
{{- $lobby := dict "title" "Lobby" }}
{{- if (.Values.clients).enabled }}
{{- /* The web client opens bookmarked rooms, and a room bookmarks itself for its members. */}}
{{- $members := list (dict "jid" .Values.domain "affiliation" "Member") }}
{{- $lobby = merge $lobby (dict "bookmark" true "affiliations" (dict "entries" $members)) }}
{{- end }}
{{- .Values.rooms | default (dict "lobby" $lobby) | toYaml }}
{{- end }}

{{- /* The `server` argument of the shared server templates. */}}
{{- define "site.server" -}}
{{- merge (dict "domain" .Values.domain "serviceType" .Values.serviceType "tlsSecret" (include "site.certificate" .)) .Values.server | toYaml }}
{{- end }}

{{- /* The `store.postgres` field of the MucService. */}}
{{- define "site.postgres" -}}
{{- $name := include "site.databaseName" . }}
{{- $kind := include "site.database" . }}
{{- if and .Values.database.caSecret (ne $kind "given") }}
{{- fail "database.caSecret: this value applies only to your own database. Set database.secret too, or remove it" }}
{{- end }}
{{- if eq $kind "given" }}
dsnSecretRef: {name: {{ .Values.database.secret | quote }}, key: uri}
{{- with .Values.database.caSecret }}
caSecretRef: {name: {{ quote . }}, key: ca.crt}
{{- end }}
{{- else if eq $kind "cloudnativepg" }}
dsnSecretRef: {name: {{ $name }}-app, key: uri}
caSecretRef: {name: {{ $name }}-ca, key: ca.crt}
{{- else }}
dsnSecretRef: {name: {{ $name }}, key: uri}
{{- end }}
{{- end }}

{{- /* The `spec` of the MucService. */}}
{{- define "site.service" -}}
{{- $own := deepCopy .Values.service }}
{{- $spec := dict "domain" (printf "rooms.%s" .Values.domain) "homeDomains" (list .Values.domain) "store" (dict "postgres" (include "site.postgres" . | fromYaml)) }}
{{- if not (kindIs "invalid" .Values.replicas) }}
{{- $_ := set $spec "replicas" .Values.replicas }}
{{- end }}
{{- $clients := include "site.clients" . | fromYaml }}
{{- if $clients }}
{{- $_ := set $own "clients" (include "site.clientsSpec" . | fromYaml) }}
{{- end }}
{{- if .Values.server.enabled }}
{{- range list "domain" "transport" }}
{{- if hasKey $own . }}
{{- fail (printf "service.%s: this field is determined by the chart's XMPP server. To use your own server, set server.enabled=false" .) }}
{{- end }}
{{- end }}
{{- $secret := dict "name" (include "warren.serverName" .) "key" "component" }}
{{- $_ := set $spec "transport" (dict "component" (dict "host" (include "warren.componentHost" .) "port" 5347 "secretRef" $secret)) }}
{{- else if and $clients (not (hasKey $own "transport")) (not (and $clients.s2s (include "site.certificate" .))) }}
{{- if .Values.peers }}
{{- fail "peers: federation needs S2S mode. Set certificate.issuer or certificate.secret, and leave clients.s2s at true" }}
{{- end }}
{{- else if not (hasKey $own "transport") }}
{{- $secret := include "site.certificate" . }}
{{- if not $secret }}
{{- fail "certificate: S2S mode requires a certificate that other servers trust. Set certificate.issuer or certificate.secret, or set service.transport.component to connect to your own XMPP server, or clients.enabled=true to let users connect directly" }}
{{- end }}
{{- $s2s := dict "tls" (dict "secretName" $secret) }}
{{- with .Values.certificate.caSecret }}
{{- $_ := set $s2s "caSecretRef" (dict "name" . "key" "ca.crt") }}
{{- end }}
{{- $_ := set $spec "transport" (dict "s2s" $s2s) }}
{{- $_ := set $spec "networking" (dict "serviceType" .Values.serviceType) }}
{{- end }}
{{- if and .Values.certificate.caSecret (not $spec.networking) }}
{{- fail "certificate.caSecret: this value applies only to S2S mode. Set server.enabled=false and omit service.transport, or set service.transport.s2s.caSecretRef instead" }}
{{- end }}
{{- with include "warren.placement" . | fromYaml }}
{{- $_ := set $spec "podTemplate" . }}
{{- end }}
{{- if and $spec.networking $own.networking }}
{{- $_ := merge $own.networking $spec.networking }}
{{- end }}
{{- range $field, $value := $own }}
{{- $_ := set $spec $field $value }}
{{- end }}
{{- /* These two values also apply if `service` replaces the field that contains them. */}}
{{- if and .Values.ipFamilyPolicy (hasKey ($spec.transport | default dict) "s2s") }}
{{- $_ := set $spec "networking" (merge ($spec.networking | default dict) (dict "ipFamilyPolicy" .Values.ipFamilyPolicy)) }}
{{- end }}
{{- if and .Values.omitFixedIds (not (hasKey ($spec.podTemplate | default dict) "omitFixedIds")) }}
{{- $_ := set $spec "podTemplate" (set ($spec.podTemplate | default dict) "omitFixedIds" true) }}
{{- end }}
{{- toYaml $spec }}
{{- end }}

{{- /* Renders one Warren resource. Argument: (list . "KIND" "NAME" SPEC) */}}
{{- define "site.object" }}
{{- $root := index . 0 }}
---
apiVersion: warren.chat/v1alpha1
kind: {{ index . 1 }}
metadata:
  name: {{ index . 2 | quote }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- include "warren.common" $root | nindent 4 }}
spec: {{- index . 3 | toYaml | nindent 2 }}
{{- end }}

{{- /* The `helm test` pod that sends a message, or nothing if the chart knows no account. */}}
{{- define "site.talk" }}
{{- if (.Values.test).jid }}
{{- include "warren.accountTalk" . }}
{{- else if .Values.server.enabled }}
{{- include "warren.serverTalk" (dict "root" . "server" (include "site.server" . | fromYaml) "rooms" (include "site.rooms" . | fromYaml)) }}
{{- else if (include "site.clients" . | fromYaml).users }}
{{- include "site.clientsTalk" . }}
{{- end }}
{{- end }}
