{{- $name := include "site.databaseName" . }}
{{- $own := deepCopy (.Values.database.cluster | default dict) }}
{{- if eq (include "site.database" .) "cloudnativepg" }}
{{- if ($own.storage).size }}
{{- fail "database.cluster.storage.size: set storage.size instead, which also determines the quota for files" }}
{{- end }}
{{- $apis := .Capabilities.APIVersions }}
{{- $live := and ($apis.Has "postgresql.cnpg.io/v1") (lookup "postgresql.cnpg.io/v1" "Cluster" .Release.Namespace $name).spec }}
{{- /* Only CloudNativePG 1.28 and later accept the field failoverQuorum. An annotation has the same effect from 1.27 on, and earlier
versions ignore it. Reading the CRD would need cluster-wide permissions, so the annotation replaces the field unless the existing
Cluster has that field. A new Cluster gets the field, unless the lack of the kind FailoverQuorum shows a version before 1.27. */}}
{{- $hasQuorumField := or ($apis.Has "postgresql.cnpg.io/v1/FailoverQuorum") (not ($apis.Has "postgresql.cnpg.io/v1/Cluster")) }}
{{- $resources := dict "given" .Values.database.resources "request" "256Mi" "limit" "1Gi" }}
{{- with $live }}
{{- $hasQuorumField = hasKey (dig "postgresql" "synchronous" dict .) "failoverQuorum" }}
{{- $_ := set $resources "live" (.resources | default dict) }}
{{- end }}

{{- $pods := include "warren.placement" . | fromYaml }}
{{- /* CloudNativePG has different names for the placement fields. */}}
{{- $affinity := pick $pods "nodeSelector" "tolerations" }}
{{- range $from, $to := dict "nodeAffinity" "nodeAffinity" "podAffinity" "additionalPodAffinity" "podAntiAffinity" "additionalPodAntiAffinity" }}
{{- with get ($pods.affinity | default dict) $from }}
{{- $_ := set $affinity $to . }}
{{- end }}
{{- end }}
{{- $storage := dict "size" (include "warren.volumeSize" .Values.storage) }}
{{- with .Values.storage.className }}
{{- $_ := set $storage "storageClass" . }}
{{- end }}

{{- /* Zero-filling a new WAL segment stalls all commits, and uploads need many segments. */}}
{{- $parameters := dict "wal_init_zero" "off" }}
{{- /* Without a limit, the replication slot of a replica that is down retains WAL until the primary's volume is full. */}}
{{- $slotBytes := div (include "site.bytes" $storage.size) 5 }}
{{- with ($own.walStorage).size }}
{{- $slotBytes = div (include "site.bytes" .) 2 }}
{{- end }}
{{- $_ := set $parameters "max_slot_wal_keep_size" (printf "%dMB" (div $slotBytes 1048576)) }}
{{- with include "site.maxConnections" . }}
{{- $_ := set $parameters "max_connections" . }}
{{- end }}
{{- $postgresql := dict "parameters" $parameters }}

{{- $annotations := include "warren.keep" . | fromYaml }}
{{- $instances := $own.instances | default 3 | int }}
{{- if gt $instances 1 }}
{{- /* A commit is confirmed only after a second instance has stored it. */}}
{{- $_ := set $postgresql "synchronous" (dict "method" "any" "number" 1) }}
{{- if dig "failoverQuorum" true .Values.database }}
{{- if $hasQuorumField }}
{{- $_ := set $postgresql.synchronous "failoverQuorum" true }}
{{- else }}
{{- $_ := set $annotations "alpha.cnpg.io/failoverQuorum" "true" }}
{{- end }}
{{- end }}
{{- end }}

{{- $spec := dict "instances" $instances "storage" $storage "postgresql" $postgresql "resources" (include "warren.resources" $resources | fromYaml) }}
{{- $spec = merge $spec (pick $pods "imagePullSecrets" "priorityClassName") }}
{{- with $affinity }}
{{- $_ := set $spec "affinity" . }}
{{- end }}
{{- with include "warren.podLabels" (list . dict) | fromYaml }}
{{- $_ := set $spec "inheritedMetadata" (dict "labels" .) }}
{{- end }}
{{- with .Values.commonAnnotations }}
{{- $_ := merge $spec (dict "inheritedMetadata" (dict "annotations" (deepCopy .))) }}
{{- end }}
{{- with include "warren.spread" (list . (dict "cnpg.io/cluster" $name)) | fromJsonArray }}
{{- $_ := set $spec "topologySpreadConstraints" . }}
{{- end }}
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "warren.common" . | nindent 4 }}
  # Deleting the Cluster would delete the archive.
  {{- include "warren.annotations" (list . 2 $annotations) }}
spec: {{- mergeOverwrite $spec $own | toYaml | nindent 2 }}

{{- with .Values.database.scheduledBackup }}
{{- $schedule := .schedule | default "" }}
{{- if not (regexMatch `^@|^\S+(\s+\S+){5}$` $schedule) }}
{{- fail "database.scheduledBackup.schedule: CloudNativePG needs six fields, of which the first is the second. \"0 17 2 * * *\" means daily at 02:17" }}
{{- end }}
{{- /* CloudNativePG's own default is barmanObjectStore, which it removes in version 1.31. */}}
{{- $method := .method | default (hasKey ($own.backup | default dict) "barmanObjectStore" | ternary "barmanObjectStore" "plugin") }}
{{- if eq $method "plugin" }}
{{- if not (and $own.plugins (.pluginConfiguration).name) }}
{{- fail "database.scheduledBackup: the method plugin needs pluginConfiguration.name, and that plugin in database.cluster.plugins (docs/backup-kubernetes.md#cloudnativepg)" }}
{{- end }}
{{- else if not (hasKey ($own.backup | default dict) $method) }}
{{- fail (printf "database.scheduledBackup: the method %s needs database.cluster.backup.%s. Set that value, or another method" $method $method) }}
{{- end }}
---
apiVersion: postgresql.cnpg.io/v1
kind: ScheduledBackup
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "warren.common" $ | nindent 4 }}
  {{- include "warren.annotations" (list $ 2) }}
spec: {{- merge (dict "cluster" (dict "name" $name) "method" $method) (deepCopy .) | toYaml | nindent 2 }}
{{- end }}
{{- else if or $own .Values.database.scheduledBackup }}
{{- fail "database.cluster and database.scheduledBackup apply only to the chart's CloudNativePG database. Remove them, or set database.kind=cloudnativepg for a new site. To move an existing one, see docs/production.md#another-database" }}
{{- end }}
