{{- /* Renders the roles in operator/yaml, which the operator's tests also use: rbac.yaml for the operator, roles.yaml for users. */}}
{{- define "warren.role" }}
{{- $root := index . 0 }}
{{- $metadata := dict "name" (index . 2) "labels" (merge (include "warren.labels" $root | fromYaml) (index . 4 | default dict)) }}
{{- with index . 3 }}
{{- $_ := set $metadata "namespace" . }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ index . 1 }}
metadata: {{- toYaml $metadata | nindent 2 }}
  {{- include "warren.annotations" (list $root 2) }}
{{- end }}
{{- if not .Values.standalone.enabled }}
{{- $name := include "warren.name" . }}
{{- $everywhere := include "warren.clusterName" . }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace) }}
{{- range .Files.Get "files/roles/rbac.yaml" | splitList "\n---\n" }}
{{- $role := fromYaml . }}
{{- /* One (KIND NAME NAMESPACE) entry for each role to generate from this one. */}}
{{- $made := list }}
{{- if eq $role.kind "Role" }}
{{- $made = list (list "Role" (printf "%s-lease" $name) $.Release.Namespace) }}
{{- else if and (eq $role.kind "ClusterRole") $.Values.namespaces }}
{{- range $.Values.namespaces }}
{{- $made = append $made (list "Role" (printf "%s-%s" $.Release.Namespace $name) .) }}
{{- end }}
{{- else if eq $role.kind "ClusterRole" }}
{{- $made = list (list "ClusterRole" $everywhere "") }}
{{- end }}
{{- range $made }}
{{- $kind := index . 0 }}
{{- /* CRDs are cluster-scoped, so a Role grants nothing for them, and a namespace's administrator could not create it. */}}
{{- $rules := list }}
{{- range $role.rules }}
{{- if or (eq $kind "ClusterRole") (not (has "apiextensions.k8s.io" .apiGroups)) }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- include "warren.role" (list $ $kind (index . 1) (index . 2) nil) }}
rules: {{- toYaml $rules | nindent 0 }}
{{- include "warren.role" (list $ (printf "%sBinding" $kind) (index . 1) (index . 2) nil) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ index . 1 | quote }}}
subjects: {{- toYaml $subjects | nindent 0 }}
{{- end }}
{{- end }}
{{- if .Values.rbac.aggregate }}
{{- range .Files.Get "files/roles/roles.yaml" | splitList "\n---\n" | compact }}
{{- $role := fromYaml . }}
{{- include "warren.role" (list $ "ClusterRole" (printf "%s:%s" $everywhere $role.metadata.name) "" $role.metadata.labels) }}
rules: {{- toYaml $role.rules | nindent 0 }}
{{- end }}
{{- end }}
{{- end }}
