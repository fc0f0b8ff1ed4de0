{{- /* Helpers for both charts. Edit charts/warren/templates/shared: the directory in charts/warren-site is a generated copy. */}}

{{- /* Object names start with the release name, so that two releases do not collide. */}}
{{- define "warren.name" -}}
{{ .Release.Name | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- define "warren.serverName" -}}
{{ include "warren.name" . }}-server
{{- end }}

{{- /* The Service through which nodes connect to the release's XMPP server. */}}
{{- define "warren.componentHost" -}}
{{ include "warren.name" . }}-component
{{- end }}

{{- /* Converts text to a valid label value. Flux, for example, appends +DIGEST to the chart's version. */}}
{{- define "warren.labelValue" -}}
{{ regexReplaceAll "[^A-Za-z0-9_.-]" . "_" | trunc 63 | trimAll "-_." | quote }}
{{- end }}

{{- /* The labels common to the objects of a release. */}}
{{- define "warren.common" -}}
{{- $own := list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/version" "app.kubernetes.io/part-of" "app.kubernetes.io/managed-by" "helm.sh/chart" }}
{{- range $key, $value := .Values.commonLabels }}
{{- if not (has $key $own) }}
{{- printf "%s: %s\n" (quote $key) (quote $value) }}
{{- end }}
{{- end -}}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ include "warren.labelValue" .Chart.AppVersion }}
app.kubernetes.io/part-of: warren
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "warren.labelValue" (printf "%s-%s" .Chart.Name .Chart.Version) }}
{{- end }}

{{- /* The line `annotations` of an object or a pod, or nothing if it has none. Argument: (list . INDENT MAP…), where each MAP takes
precedence over the later ones and over commonAnnotations. */}}
{{- define "warren.annotations" }}
{{- $all := dict }}
{{- range append (rest (rest .)) (first .).Values.commonAnnotations | compact | reverse }}
{{- $all = mergeOverwrite $all . }}
{{- end }}
{{- with $all }}
{{- dict "annotations" . | toYaml | nindent (index $ 1) }}
{{- end }}
{{- end }}

{{- /* commonLabels and commonAnnotations as `metadata`, for an object that does not get the chart's own labels. */}}
{{- define "warren.commonMetadata" -}}
{{- $metadata := include "warren.annotations" (list . 0) | fromYaml }}
{{- with omit (.Values.commonLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/managed-by" }}
{{- $_ := set $metadata "labels" . }}
{{- end }}
{{- toYaml $metadata }}
{{- end }}

{{- /* An image reference with global.imageRegistry in place of a default registry. Any other registry is the user's choice for this
chart, and takes precedence over a parent chart's. Argument: (list . REFERENCE) */}}
{{- define "warren.mirrored" -}}
{{- $image := index . 1 }}
{{- with ((first .).Values.global).imageRegistry }}
{{- $path := regexReplaceAll `^(localhost|docker\.io|ghcr\.io)/` (contains "/" $image | ternary $image (print "library/" $image)) "" }}
{{- if not (regexMatch `^[^/]*[.:][^/]*/` $path) }}
{{- $image = printf "%s/%s" (toString . | trimSuffix "/") $path }}
{{- end }}
{{- end }}
{{- $image }}
{{- end }}

{{- /* The image reference of a Warren program. A tag cannot contain build metadata. Argument: (list . "muc-node") */}}
{{- define "warren.image" -}}
{{- $root := index . 0 }}
{{- $program := index . 1 }}
{{- $image := $root.Values.image }}
{{- $digest := get ($image.digests | default dict) $program }}
{{- if eq $program (($root.Values.standalone).enabled | default false | ternary "muc-node" "warren-operator") }}
{{- $digest = $image.digest | default $digest }}
{{- end }}
{{- include "warren.mirrored" (list $root (printf "%s/%s" $image.registry $program)) }}:{{ $image.tag | default (splitList "+" $root.Chart.AppVersion | first) }}{{ with $digest }}@{{ . }}{{ end }}
{{- end }}

{{- /* The flags that give the other chart this release's images, for a command that the user is told to run. */}}
{{- define "warren.imageFlags" -}}
{{- if ne .Values.image.registry "localhost" }} --set image.registry={{ .Values.image.registry }}{{ end }}
{{- with (.Values.global).imageRegistry }} --set global.imageRegistry={{ . }}{{ end }}
{{- with .Values.image.tag }} --set-string image.tag={{ . }}{{ end }}
{{- with .Values.image.pullSecrets }} --set-string 'image.pullSecrets={{ join "," . | printf "{%s}" }}'{{ end }}
{{- end }}

{{- /* The annotations that stop Helm, Flux and Argo CD from deleting an object, as a YAML flow mapping. */}}
{{- define "warren.keep" -}}
{helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: "Prune=false,Delete=false"}
{{- end }}

{{- /* The labels of a pod. Argument: (list . LABELS), where LABELS take precedence over those of the values. */}}
{{- define "warren.podLabels" -}}
{{- $values := (index . 0).Values }}
{{- merge (deepCopy (index . 1)) ($values.podLabels | default dict) ($values.commonLabels | default dict) | toYaml }}
{{- end }}

{{- /* The `resources` of a long-running container: the `given` value, plus the memory limit `limit`. That limit suits the chart's
own memory `request`, so it is omitted with any other. It is also not added to a workload that already runs without it, which it
would restart and could starve. `live` holds the `resources` of the existing workload, or is nil. */}}
{{- define "warren.resources" -}}
{{- $resources := deepCopy (.given | default dict) }}
{{- $isUnsized := and (not (hasKey $resources "limits")) (eq (toString ($resources.requests).memory) .request) }}
{{- if and $isUnsized (or (kindIs "invalid" .live) (eq (toString (.live.limits).memory) .limit)) }}
{{- $_ := set $resources "limits" (dict "memory" .limit) }}
{{- end }}
{{- toYaml $resources }}
{{- end }}

{{- /* "warren.resources" for the first container of the Deployment or StatefulSet `name`. Further arguments: `root` and `kind`. */}}
{{- define "warren.workloadResources" -}}
{{- $arguments := pick . "given" "request" "limit" }}
{{- with (((lookup "apps/v1" .kind .root.Release.Namespace .name).spec).template).spec }}
{{- $_ := set $arguments "live" ((first .containers).resources | default dict) }}
{{- end }}
{{- include "warren.resources" $arguments }}
{{- end }}

{{- /* The `resources` of a hook or a test. Values that `helm upgrade --reuse-values` carries over may lack the default. */}}
{{- define "warren.hookResources" -}}
{{- $default := dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" (dict "cpu" "500m" "memory" "128Mi") }}
{{- dig "hooks" "resources" $default .Values.AsMap | toJson }}
{{- end }}

{{- /* The name of the ServiceAccount of a site's long-running pods, or nothing for the namespace's default. */}}
{{- define "warren.serviceAccountName" -}}
{{- with .Values.serviceAccount }}
{{- .name | default (.create | default false | ternary (include "warren.name" $) "") }}
{{- end }}
{{- end }}

{{- /* The value topologySpreadConstraints, in which a missing labelSelector selects the pods with LABELS. Argument: (list . LABELS) */}}
{{- define "warren.spread" -}}
{{- $constraints := list }}
{{- range (index . 0).Values.topologySpreadConstraints }}
{{- $constraints = append $constraints (merge (deepCopy .) (hasKey . "labelSelector" | ternary dict (dict "labelSelector" (dict "matchLabels" (index $ 1))))) }}
{{- end }}
{{- toJson $constraints }}
{{- end }}

{{- /* Satisfies the restricted Pod Security Standard, together with "warren.containerSecurity". */}}
{{- define "warren.podSecurity" -}}
runAsNonRoot: true
{{- if not .Values.omitFixedIds }}
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
{{- end }}
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "warren.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{- /* The image pull Secrets and scheduling settings of all pods. */}}
{{- define "warren.placement" -}}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
- name: {{ . }}
{{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 0 }}
{{- end }}
{{- with .Values.affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- end }}

{{- /* The ipFamilyPolicy field of a Service. */}}
{{- define "warren.ipFamilyPolicy" -}}
{{- with .Values.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
{{- end }}
{{- end }}

{{- /* The load balancer's fields for a Service. Kubernetes refuses them for the other types. Argument: (list TYPE VALUES) */}}
{{- define "warren.loadBalancer" -}}
{{- range $field, $value := pick (index . 1) "loadBalancerClass" "loadBalancerSourceRanges" }}
{{- if and $value (eq (toString (first $)) "LoadBalancer") }}
  {{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A NetworkPolicy peer that matches the muc-node pods of this release, as JSON. */}}
{{- define "warren.nodePods" -}}
{{- $instance := (.Values.standalone).enabled | default false | ternary .Release.Name (include "warren.name" .) }}
{{- dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" "muc-node" "app.kubernetes.io/instance" $instance)) | toJson }}
{{- end }}
