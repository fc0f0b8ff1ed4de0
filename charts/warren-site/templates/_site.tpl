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

{{- /* Whether the cluster has Warren's CRDs. They serve both versions, so `helm template --api-versions` may name either. */}}
{{- define "site.hasOperator" -}}
{{- if or (.Capabilities.APIVersions.Has "warren.chat/v1") (.Capabilities.APIVersions.Has "warren.chat/v1alpha1") }}true{{ end }}
{{- end }}

{{- /* The domain of the user accounts. */}}
{{- define "site.domain" -}}
{{ (include "site.equalSite" . | fromYaml).domain | default .Values.domain }}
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
{{- if include "site.hasClients" . }}
{{- /* The web client opens bookmarked rooms, and a room bookmarks itself for its members. */}}
{{- $members := list (dict "jid" (include "site.domain" .) "affiliation" "Member") }}
{{- $lobby = merge $lobby (dict "bookmark" true "affiliations" (dict "entries" $members)) }}
{{- end }}
{{- .Values.rooms | default (dig "lobby" "enabled" true .Values.AsMap | ternary (dict "lobby" $lobby) dict) | toYaml }}
{{- end }}

{{- /* The `server` argument of the shared server templates. */}}
{{- define "site.server" -}}
{{- merge (dict "domain" .Values.domain "serviceType" .Values.serviceType "tlsSecret" (include "site.certificate" .)) (pick .Values "loadBalancerClass" "loadBalancerSourceRanges") .Values.server | toYaml }}
{{- end }}

{{- /* The `store.postgres` field of the MucService. */}}
{{- define "site.postgres" -}}
{{- $name := include "site.databaseName" . }}
{{- $kind := include "site.database" . }}
{{- if and .Values.database.caSecret (ne $kind "given") }}
{{- fail "database.caSecret: this value applies only to your own database. Set database.secret too, or remove it" }}
{{- end }}
{{- $key := .Values.database.key | default "uri" }}
{{- if and (ne $key "uri") (ne $kind "given") }}
{{- fail "database.key: this value applies only to your own database. Set database.secret too, or remove it" }}
{{- end }}
{{- if eq $kind "given" }}
dsnSecretRef: {name: {{ .Values.database.secret | quote }}, key: {{ $key | quote }}}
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

{{- /* Whether the site takes part in pairing. */}}
{{- define "site.pairs" -}}
{{- $pairs := (.Values.pairing).enabled }}
{{- range $peer := .Values.peers }}
{{- $pairs = or $pairs ($peer.auth).pairing }}
{{- end }}
{{- if $pairs }}true{{ end }}
{{- end }}

{{- /* The `spec` of the MucService. */}}
{{- define "site.service" -}}
{{- $own := deepCopy .Values.service }}
{{- $domain := include "site.domain" . }}
{{- $spec := dict "domain" (printf "rooms.%s" $domain) "homeDomains" (list $domain) "store" (dict "postgres" (include "site.postgres" . | fromYaml)) }}
{{- if not (kindIs "invalid" .Values.replicas) }}
{{- $_ := set $spec "replicas" .Values.replicas }}
{{- end }}
{{- $clients := include "site.clients" . | fromYaml }}
{{- if $clients }}
{{- $_ := set $own "clients" (include "site.clientsSpec" . | fromYaml) }}
{{- end }}
{{- with include "site.files" . | fromYaml }}
{{- $_ := set $own "files" . }}
{{- end }}
{{- with include "site.backup" . | fromYaml }}
{{- $_ := set $spec "backup" (dict "maxAge" .maxAge) }}
{{- end }}
{{- $pairs := include "site.pairs" . }}
{{- if and $pairs (or .Values.server.enabled ($own.transport).component (and $clients (not $clients.s2s))) }}
{{- fail "pairing: it needs S2S mode. Set server.enabled=false,clients.enabled=true, leave clients.s2s at true, and omit service.transport.component" }}
{{- end }}
{{- if .Values.server.enabled }}
{{- range list "domain" "transport" }}
{{- if hasKey $own . }}
{{- fail (printf "service.%s: this field is determined by the chart's XMPP server. To use your own server, set server.enabled=false" .) }}
{{- end }}
{{- end }}
{{- $secret := dict "name" (include "warren.serverName" .) "key" "component" }}
{{- $_ := set $spec "transport" (dict "component" (dict "host" (include "warren.componentHost" .) "port" 5347 "secretRef" $secret)) }}
{{- else if include "site.equalSite" . }}
{{- $_ := merge $spec (include "site.equalSitesSpec" . | fromYaml) }}
{{- $own = omit $own "transport" }}
{{- else if and $clients (not $pairs) (not (hasKey $own "transport")) (not (and $clients.s2s (include "site.certificate" .))) }}
{{- if .Values.peers }}
{{- fail "peers: federation needs S2S mode. Set pairing.enabled, certificate.issuer or certificate.secret, and leave clients.s2s at true" }}
{{- end }}
{{- else if not (hasKey $own "transport") }}
{{- $secret := include "site.certificate" . }}
{{- if not (or $secret $pairs) }}
{{- fail "certificate: S2S mode requires a certificate that other servers trust. Set certificate.issuer or certificate.secret, or set service.transport.component to connect to your own XMPP server, or clients.enabled=true to let users connect directly" }}
{{- end }}
{{- $s2s := dict }}
{{- with $secret }}
{{- $_ := set $s2s "tls" (dict "secretName" .) }}
{{- end }}
{{- with .Values.certificate.caSecret }}
{{- $_ := set $s2s "caSecretRef" (dict "name" . "key" "ca.crt") }}
{{- end }}
{{- $_ := set $spec "transport" (dict "s2s" $s2s) }}
{{- $_ := set $spec "networking" (dict "serviceType" (empty $secret | ternary "ClusterIP" .Values.serviceType)) }}
{{- end }}
{{- if and .Values.certificate.caSecret (not $spec.networking) }}
{{- fail "certificate.caSecret: this value applies only to S2S mode. Set server.enabled=false and omit service.transport, or set service.transport.s2s.caSecretRef instead" }}
{{- end }}
{{- with include "site.podTemplate" . | fromYaml }}
{{- $_ := set $own "podTemplate" . }}
{{- end }}
{{- /* Without the operator, the lookup of the existing MucService would fail before rooms.yaml can name the remedy. */}}
{{- with and (include "site.hasOperator" .) (include "site.nodeResources" . | fromYaml) }}
{{- $_ := set $spec "resources" . }}
{{- end }}
{{- if and $spec.networking $own.networking }}
{{- $_ := merge $own.networking $spec.networking }}
{{- end }}
{{- range $field, $value := $own }}
{{- $_ := set $spec $field $value }}
{{- end }}
{{- if not (or .Values.database.secret .Values.service.store) }}
{{- /* The write-ahead log shares the database's volume. */}}
{{- $volume := include "site.bytes" (include "warren.volumeSize" .Values.storage) | int64 }}
{{- $wal := max (div $volume 5) (min 1073741824 (div $volume 2)) }}
{{- if not (hasKey ($spec.limits | default dict) "storeBytes") }}
{{- $_ := set $spec "limits" (merge (dict "storeBytes" (printf "%dMi" (div (sub $volume $wal) 1048576))) ($spec.limits | default dict)) }}
{{- end }}
{{- end }}
{{- /* This value also applies if `service` replaces the field that contains it. */}}
{{- if and .Values.ipFamilyPolicy (hasKey ($spec.transport | default dict) "s2s") }}
{{- $_ := set $spec "networking" (merge ($spec.networking | default dict) (dict "ipFamilyPolicy" .Values.ipFamilyPolicy)) }}
{{- end }}
{{- range $networking := list $spec.networking ($spec.clients).networking | compact }}
{{- range $field, $value := include "warren.loadBalancer" (list $networking.serviceType $.Values) | fromYaml }}
{{- $_ := set $networking $field (dig $field $value $networking) }}
{{- end }}
{{- end }}
{{- toYaml $spec }}
{{- end }}

{{- /* Renders one Warren resource. Argument: (list . "KIND" "NAME" SPEC ANNOTATIONS) */}}
{{- define "site.object" }}
{{- $root := index . 0 }}
---
apiVersion: warren.chat/v1
kind: {{ index . 1 }}
metadata:
  name: {{ index . 2 | quote }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- include "warren.common" $root | nindent 4 }}
  {{- include "warren.annotations" (list $root 2 (index . 4)) }}
spec: {{- index . 3 | toYaml | nindent 2 }}
{{- end }}

{{- /* Fails if the single-pod database exists but its password is lost, because a generated one would lock the nodes out. Where lookup
is unavailable, the hook that generates the Secrets makes this check. Arguments: `root`, the database's `name`, and `isInline`, which
is set if the Secret is part of the release. */}}
{{- define "site.requireDatabasePassword" }}
{{- $release := .root.Release }}
{{- if not (get ((lookup "v1" "Secret" $release.Namespace .name).data | default dict) "password") }}
{{- if or (lookup "apps/v1" "StatefulSet" $release.Namespace .name) (lookup "v1" "PersistentVolumeClaim" $release.Namespace (printf "data-%s-0" .name)) }}
{{- $in := printf "-n %s" $release.Namespace }}
{{- $create := printf "kubectl create secret generic %s %s --from-literal=password=NEW --dry-run=client -o yaml | kubectl apply -f -" .name $in }}
{{- $alter := printf "kubectl exec %s-0 %s -- psql -c \"ALTER USER postgres PASSWORD 'NEW'\"" .name $in }}
{{- $remedy := printf "Restore the Secret, or set a new password:\n  %s\nRepeat the helm command, and then run:\n  %s" $create $alter }}
{{- if and .isInline $release.IsUpgrade }}
{{- $remedy = printf "Restore it from the current revision, and then repeat the upgrade:\n  helm rollback %s %d %s" $release.Name (sub $release.Revision 1) $in }}
{{- end }}
{{- fail (printf "the Secret %s with the password of the existing database is missing, and a generated one would lock the nodes out. %s" .name $remedy) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The `podTemplate` field of the MucService: service.podTemplate, merged with the values for all pods. */}}
{{- define "site.podTemplate" -}}
{{- $own := deepCopy (.Values.service.podTemplate | default dict) }}
{{- $shared := include "warren.placement" . | fromYaml }}
{{- $labels := include "warren.podLabels" (list . dict) | fromYaml }}
{{- $more := dict "labels" $labels "serviceAccountName" (include "warren.serviceAccountName" .) "topologySpreadConstraints" .Values.topologySpreadConstraints "omitFixedIds" .Values.omitFixedIds }}
{{- range $field, $value := merge $shared $more }}
{{- $given := get $own $field }}
{{- if not $value }}
{{- else if or (not (hasKey $own $field)) (kindIs "invalid" $given) }}
{{- $_ := set $own $field $value }}
{{- else if kindIs "map" $value }}
{{- $_ := merge $given $value }}
{{- else if has $field (list "imagePullSecrets" "tolerations") }}
{{- $_ := set $own $field (concat $given $value | uniq) }}
{{- end }}
{{- end }}
{{- toYaml $own }}
{{- end }}

{{- /* The `resources` field of the MucService, unless service.resources is set. */}}
{{- define "site.nodeResources" -}}
{{- $arguments := dict "given" (dict "requests" (dict "memory" "128Mi")) "request" "128Mi" "limit" "1Gi" }}
{{- with (lookup "warren.chat/v1" "MucService" .Release.Namespace (include "warren.name" .)).spec }}
{{- $_ := set $arguments "live" (.resources | default dict) }}
{{- end }}
{{- $resources := include "warren.resources" $arguments | fromYaml }}
{{- if $resources.limits }}
{{- toYaml $resources }}
{{- end }}
{{- end }}
