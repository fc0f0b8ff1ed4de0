{{- /* A quantity such as 10Gi, in bytes. */}}
{{- define "site.bytes" -}}
{{- $text := toString . }}
{{- $unit := regexFind "[A-Za-z]*$" $text }}
{{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
{{- $bytes := mulf (trimSuffix $unit $text | float64) (get $factors $unit | default 0) | ceil | int64 }}
{{- if le $bytes 0 }}
{{- fail (printf "%q is not a size. Write a number with a unit such as Mi or Gi" $text) }}
{{- end }}
{{- $bytes }}
{{- end }}

{{- /* The `files` field of the MucService, or nothing if files are off. A full volume stops the chat, so the quota must leave space
for the messages, the write-ahead log and deleted rows. */}}
{{- define "site.files" -}}
{{- if (.Values.service.files).enabled }}
{{- $files := deepCopy .Values.service.files }}
{{- if not (or (include "site.hasClients" .) .Values.service.clients) }}
{{- fail "service.files: only a site with direct clients stores files. Set clients.enabled=true,server.enabled=false" }}
{{- end }}
{{- if not (or .Values.database.secret .Values.service.store) }}
{{- $volume := include "site.bytes" .Values.storage.size | int64 }}
{{- if kindIs "invalid" $files.siteQuotaBytes }}
{{- $_ := set $files "siteQuotaBytes" (printf "%dMi" (div (mul $volume 2) (mul 5 1024 1024))) }}
{{- else if gt (include "site.bytes" $files.siteQuotaBytes | mul 2) $volume }}
{{- fail (printf "service.files.siteQuotaBytes: files may use at most half of the database's volume of %s. Lower the quota, or raise storage.size (docs/install.md#growing-a-volume)" .Values.storage.size) }}
{{- end }}
{{- end }}
{{- toYaml $files }}
{{- end }}
{{- end }}

{{- /* The annotations of the Ingress. By default, ingress-nginx refuses a body above 1 MiB, and spools uploads to its disk. The limit
also applies to webhooks, so it is at least their maximum. */}}
{{- define "site.ingressAnnotations" -}}
{{- $annotations := deepCopy (.Values.clients.ingress.annotations | default dict) }}
{{- with include "site.files" . | fromYaml }}
{{- $size := max (include "site.bytes" (.maxFileBytes | default "100Mi")) (include "site.bytes" "16Mi") }}
{{- range $name, $value := dict "body-size" $size "request-buffering" "off" "read-timeout" 300 "send-timeout" 300 }}
{{- $_ := merge $annotations (dict (printf "nginx.ingress.kubernetes.io/proxy-%s" $name) (toString $value)) }}
{{- end }}
{{- end }}
{{- toYaml $annotations }}
{{- end }}
