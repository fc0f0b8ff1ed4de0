{{- $common := include "warren.commonMetadata" . | fromYaml }}
{{- range .Values.extraObjects }}
{{- $text := toYaml . }}
{{- if kindIs "string" . }}
{{- $text = tpl . $ }}
{{- end }}
{{- range $document := regexSplit `(?m)^---` $text -1 }}
{{- $object := fromYaml $document }}
{{- if and $common $object.metadata }}
{{- $document = merge $object (dict "metadata" (deepCopy $common)) | toYaml }}
{{- end }}
---
{{ $document }}
{{- end }}
{{- end }}
