{{- /* The Job that generates the release's Secrets in the cluster, so that every render of the chart is identical. It runs before
the other objects are applied, and keeps existing values. Arguments: `root`; `server` (domain, users) if the release has an XMPP
server; `clients` (name, domain, users) if it serves direct clients; `database`, the name of the Secret of a single-pod database;
`detectedDatabase`, the kind that database.kind=auto selected; `absentServer`, a StatefulSet whose existence makes the Job fail. */}}
{{- define "warren.secrets" }}
{{- $root := .root }}
{{- $secrets := list }}
{{- $args := list "secrets" (printf "--release=%s" $root.Release.Name) }}
{{- with .server }}
{{- $name := include "warren.serverName" $root }}
{{- $secrets = list $name (printf "%s-users" $name) }}
{{- $args = concat $args (list (printf "--server-secret=%s" $name) (printf "--domain=%s" .domain) (printf "--users-secret=%s-users" $name)) }}
{{- range .users }}
{{- $args = append $args (printf "--user=%s" .) }}
{{- end }}
{{- with $.detectedDatabase }}
{{- $args = append $args (printf "--detected-database=%s" .) }}
{{- end }}
{{- end }}
{{- with .clients }}
{{- $secrets = list .name }}
{{- $args = concat $args (list (printf "--clients-secret=%s" .name) (printf "--domain=%s" .domain)) }}
{{- range .users }}
{{- $args = append $args (printf "--user=%s" .) }}
{{- end }}
{{- with $.detectedDatabase }}
{{- $args = append $args (printf "--detected-database=%s" .) }}
{{- end }}
{{- end }}
{{- with .absentServer }}
{{- $args = append $args (printf "--absent-server=%s" .) }}
{{- end }}
{{- with .database }}
{{- $secrets = append $secrets . }}
{{- $args = append $args (printf "--database-secret=%s" .) }}
{{- end }}
{{- if and $secrets (dig "generate" true ($root.Values.secrets | default dict)) }}
{{- $name := printf "%s-secrets" (include "warren.name" $root) }}
{{- $events := "pre-install,pre-upgrade,pre-rollback" }}
{{- /* The Job creates Secrets by server-side apply, so resourceNames restricts `create` too. */}}
{{- $rules := list (dict "apiGroups" (list "") "resources" (list "secrets") "resourceNames" $secrets "verbs" (list "create" "patch")) }}
{{- with list .database .absentServer | compact }}
{{- $rules = append $rules (dict "apiGroups" (list "apps") "resources" (list "statefulsets") "resourceNames" . "verbs" (list "get")) }}
{{- end }}
{{- include "warren.hookRole" (dict "root" $root "name" $name "events" $events "rules" $rules) }}
{{- $env := list }}
{{- with include "warren.commonMetadata" $root | fromYaml }}
{{- $env = list (dict "name" "WARREN_SECRET_METADATA" "value" (toJson .)) }}
{{- end }}
{{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- $pod := include "warren.hookPod" (dict "root" $root "name" $name "args" $args "env" $env) }}
{{- $podAnnotations := include "warren.annotations" (list $root 6 ($root.Values.hooks).podAnnotations) }}
{{- $podLabels := include "warren.podLabels" (list $root (dict "app.kubernetes.io/name" "warren-secrets" "app.kubernetes.io/instance" $root.Release.Name)) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A Job's pod is immutable, and `kubectl apply` does not delete hooks, so a different pod needs a different name. */}}
  name: {{ $name | trunc 54 | trimSuffix "-" }}-{{ print $name $pod $podLabels $podAnnotations | sha256sum | trunc 8 }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- include "warren.common" $root | nindent 4 }}
  {{- include "warren.annotations" (list $root 2 $hook) }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 120
  template:
    metadata:
      labels: {{- $podLabels | nindent 8 }}
      {{- $podAnnotations }}
    spec: {{- $pod | nindent 6 }}
{{- end }}
{{- end }}
