{{- /* Fails if values that omit server.enabled may belong to a release that has the chart's Prosody, because the render would delete
it. Where lookup is unavailable, the hook that generates the Secrets makes the check. */}}
{{- define "site.requireServerChoice" }}
{{- $server := .Values.server }}
{{- if kindIs "invalid" $server.enabled }}
{{- $namespace := .Release.Namespace }}
{{- $name := include "warren.serverName" . }}
{{- $isCustomised := or $server.watchDomains $server.webClient (ne (toJson $server.users) `["alice","bob"]`) (ne $server.image "docker.io/prosodyim/prosody:0.12") }}
{{- /* An uninstalled release leaves the server's Secret and volume for the next one. */}}
{{- $hasAccounts := and (lookup "v1" "Secret" $namespace $name) (not (lookup "v1" "Secret" $namespace (printf "%s-clients" (include "warren.name" .)))) }}
{{- $cause := "" }}
{{- if or $hasAccounts (lookup "apps/v1" "StatefulSet" $namespace $name) }}
{{- $cause = "this release has its accounts on the chart's Prosody" }}
{{- else if $isCustomised }}
{{- $cause = "the values configure the chart's Prosody" }}
{{- else if not (lookup "v1" "Secret" $namespace "") }}
{{- if or .Release.IsUpgrade (not (include "site.hasClients" .)) (not (dig "generate" true (.Values.secrets | default dict))) }}
{{- $cause = "this render cannot tell whether the release uses the chart's Prosody" }}
{{- end }}
{{- end }}
{{- with $cause }}
{{- fail (printf "server.enabled: %s, which is not installed by default. To keep it, set server.enabled=true. To serve users from the nodes instead, set clients.enabled=true,server.enabled=false (docs/install.md#replacing-prosody)" .) }}
{{- end }}
{{- end }}
{{- end }}
