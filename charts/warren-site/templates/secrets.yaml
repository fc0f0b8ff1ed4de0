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
{{- with $parts.clients }}
{{- /* A Secret that Helm has generated stays in the release until the Job has adopted it, so that Helm can roll back. If the Job is
about to change the accounts, the Secret leaves the release at once, because Helm would restore the old ones. Its resource policy keeps it. */}}
{{- $data := (lookup "v1" "Secret" $.Release.Namespace .name).data | default dict }}
{{- $accounts := "" }}
{{- range .users }}
{{- $accounts = printf "%s%s:%s\n" $accounts . (get $data (printf "password.%s" .) | b64dec) }}
{{- end }}
{{- if eq (b64enc $accounts) (get $data "accounts") }}
{{- include "warren.releasedSecret" (dict "root" $ "name" .name) }}
{{- end }}
{{- end }}
{{- end }}
