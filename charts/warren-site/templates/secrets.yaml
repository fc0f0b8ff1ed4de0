{{- $kind := include "site.database" . }}
{{- $parts := dict "root" . }}
{{- if .Values.server.enabled }}
{{- $_ := set $parts "server" (include "site.server" . | fromYaml) }}
{{- end }}
{{- with include "site.clients" . | fromYaml }}
{{- $_ := set $parts "clients" . }}
{{- end }}
{{- if and $parts.clients (kindIs "invalid" .Values.server.enabled) }}
{{- $_ := set $parts "absentServer" (include "warren.serverName" .) }}
{{- end }}
{{- if eq $kind "pod" }}
{{- $_ := set $parts "database" (include "site.databaseName" .) }}
{{- end }}
{{- if and (ne $kind "given") (eq (.Values.database.kind | default "auto") "auto") }}
{{- $_ := set $parts "detectedDatabase" $kind }}
{{- end }}
{{- $isInline := include "site.generatesSecretsInline" $parts }}
{{- if and $parts.database (dig "generate" true (.Values.secrets | default dict)) }}
{{- include "site.requireDatabasePassword" (dict "root" . "name" $parts.database "isInline" $isInline) }}
{{- end }}
{{- if $isInline }}
{{- include "site.inlineSecrets" $parts }}
{{- else }}
{{- include "warren.secrets" $parts }}
{{- end }}
