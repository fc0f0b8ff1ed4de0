{{- $kind := include "site.database" . }}
{{- $parts := dict "root" . }}
{{- if .Values.server.enabled }}
{{- $_ := set $parts "server" (include "site.server" . | fromYaml) }}
{{- end }}
{{- with include "site.clients" . | fromYaml }}
{{- $_ := set $parts "clients" . }}
{{- end }}
{{- if eq $kind "pod" }}
{{- $_ := set $parts "database" (include "site.databaseName" .) }}
{{- end }}
{{- if and (ne $kind "given") (eq (.Values.database.kind | default "auto") "auto") }}
{{- $_ := set $parts "detectedDatabase" $kind }}
{{- end }}
{{- if include "site.generatesSecretsInline" $parts }}
{{- include "site.inlineSecrets" $parts }}
{{- else }}
{{- include "warren.secrets" $parts }}
{{- with $parts.clients }}
{{- /* A Secret that Helm has generated stays in the release until the Job has adopted it, so that Helm can roll back. Helm applies
it after the Job has run, so it must list the current accounts. */}}
{{- $annotations := dig "metadata" "annotations" dict (lookup "v1" "Secret" $.Release.Namespace .name) }}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (not (hasKey $annotations "warren.chat/generated")) }}
{{- include "site.inlineSecrets" (omit $parts "database") }}
{{- end }}
{{- end }}
{{- end }}
