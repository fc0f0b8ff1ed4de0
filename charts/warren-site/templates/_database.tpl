{{- /* The settings of the scheduled dumps, or nothing if they are off. Values that `helm upgrade --reuse-values` carries over
may lack the defaults, so they are repeated here. */}}
{{- define "site.backup" }}
{{- $values := .Values.backup | default dict }}
{{- if $values.claimName }}
{{- if or (ne (include "site.database" .) "pod") .Values.service.store }}
{{- fail "backup.claimName: the chart dumps only its single-pod database. Remove this value, and use database.scheduledBackup with CloudNativePG, or your own database's backups (docs/backup-kubernetes.md)" }}
{{- end }}
{{- /* A CronJob's name has at most 52 characters. */}}
{{- $name := printf "%s-backup" (include "warren.name" . | trunc 45 | trimAll "-.") }}
{{- $labels := dict "app.kubernetes.io/name" "warren-backup" "app.kubernetes.io/instance" .Release.Name }}
{{- merge (dict "name" $name "labels" $labels) $values (dict "schedule" "17 2 * * *" "keep" 7 "maxAge" "26h") | toYaml }}
{{- else if $values.restore }}
{{- fail "backup.restore: set backup.claimName to the claim that holds the dumps" }}
{{- end }}
{{- end }}

{{- /* The max_connections of the chart's database, or nothing for PostgreSQL's default of 100. It allows for a starting and a
terminating node in a rollout, and for ten other clients. It grows in steps of 100, because a change restarts the database. */}}
{{- define "site.maxConnections" }}
{{- $connectionsPerNode := 10 }}
{{- $nodes := .Values.service.replicas | default .Values.replicas | default 1 | add 2 }}
{{- $needed := mul $nodes $connectionsPerNode | add 10 }}
{{- $limit := .Values.database.maxConnections | default (mul (div (add $needed 99) 100) 100) | int }}
{{- if ne $limit 100 }}{{ $limit }}{{ end }}
{{- end }}
