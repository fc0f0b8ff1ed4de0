{{- /* Whether Helm generates the Secrets itself, instead of the hook Job. This chart gets its nodes' image from the operator, so
image.registry may be unset even though the default registry has no images. The Job could then never start. Helm can take its place
only if it can read the cluster, and if the Secrets are missing or belong to the release. Secrets that belong to the release stay in it
with any registry, because Helm 3 cannot roll back to a revision whose objects it has left behind. Arguments: as for "warren.secrets". */}}
{{- define "site.generatesSecretsInline" -}}
{{- $root := .root }}
{{- $names := list }}
{{- if .server }}
{{- $names = list (include "warren.serverName" $root) (printf "%s-users" (include "warren.serverName" $root)) }}
{{- end }}
{{- with .clients }}
{{- $names = list .name }}
{{- end }}
{{- with .database }}
{{- $names = append $names . }}
{{- end }}
{{- $owned := 0 }}
{{- $foreign := 0 }}
{{- if and $names (dig "generate" true ($root.Values.secrets | default dict)) }}
{{- range $names }}
{{- with lookup "v1" "Secret" $root.Release.Namespace . }}
{{- $annotations := .metadata.annotations | default dict }}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") $root.Release.Name) (not (hasKey $annotations "warren.chat/generated")) }}
{{- $owned = add1 $owned }}
{{- else }}
{{- $foreign = add1 $foreign }}
{{- end }}
{{- end }}
{{- end }}
{{- /* With access to a cluster, even an empty list has fields. */}}
{{- if and (not $foreign) (or $owned (and (eq $root.Values.image.registry "localhost") (lookup "v1" "Secret" $root.Release.Namespace ""))) }}true{{ end }}
{{- end }}
{{- end }}

{{- /* Adds the domain, the kind of database and a self-signed certificate to a Secret's `data`. Arguments: `data`, `domain` and
`detectedDatabase`. */}}
{{- define "site.addDomainKeys" }}
{{- $data := .data }}
{{- $_ := set $data "domain" (b64enc .domain) }}
{{- with .detectedDatabase }}
{{- $_ := set $data "database" (get $data "database" | default (b64enc .)) }}
{{- end }}
{{- if not (get $data "tls.crt") }}
{{- $certificate := genSelfSignedCert .domain nil (list .domain (printf "rooms.%s" .domain)) 3650 }}
{{- $_ := set $data "tls.crt" (b64enc $certificate.Cert) }}
{{- $_ := set $data "tls.key" (b64enc $certificate.Key) }}
{{- end }}
{{- end }}

{{- /* The Secrets, with the existing values and random ones for the missing keys. Arguments: as for "warren.secrets". */}}
{{- define "site.inlineSecrets" }}
{{- $root := .root }}
{{- $secrets := dict }}
{{- with .server }}
{{- $name := include "warren.serverName" $root }}
{{- $data := (lookup "v1" "Secret" $root.Release.Namespace $name).data | default dict }}
{{- $component := get $data "component" | b64dec | default (randAlphaNum 32) }}
{{- $_ := set $data "component" (b64enc $component) }}
{{- $_ := set $data "component.yaml" (printf "apiVersion: v1\nkind: Secret\nmetadata: {name: server}\nstringData: {component: %s}\n" $component | b64enc) }}
{{- include "site.addDomainKeys" (dict "data" $data "domain" .domain "detectedDatabase" $.detectedDatabase) }}
{{- $_ := set $secrets $name $data }}
{{- $known := (lookup "v1" "Secret" $root.Release.Namespace (printf "%s-users" $name)).data | default dict }}
{{- $passwords := dict }}
{{- range .users }}
{{- $_ := set $passwords . (get $known . | default (randAlphaNum 16 | b64enc)) }}
{{- end }}
{{- $_ := set $secrets (printf "%s-users" $name) $passwords }}
{{- end }}
{{- with .clients }}
{{- $known := (lookup "v1" "Secret" $root.Release.Namespace .name).data | default dict }}
{{- $data := pick $known "database" "tls.crt" "tls.key" }}
{{- include "site.addDomainKeys" (dict "data" $data "domain" .domain "detectedDatabase" $.detectedDatabase) }}
{{- $_ := set $data "token-key" (get $known "token-key" | default (randAlphaNum 48 | b64enc)) }}
{{- $accounts := "" }}
{{- range .users }}
{{- $password := get $known (printf "password.%s" .) | b64dec | default (randAlphaNum 16) }}
{{- $_ := set $data (printf "password.%s" .) (b64enc $password) }}
{{- $accounts = printf "%s%s:%s\n" $accounts . $password }}
{{- end }}
{{- $_ := set $data "accounts" (b64enc $accounts) }}
{{- $_ := set $secrets .name $data }}
{{- end }}
{{- with .database }}
{{- $known := (lookup "v1" "Secret" $root.Release.Namespace .).data | default dict }}
{{- $password := get $known "password" | b64dec | default (randAlphaNum 32) }}
{{- $uri := printf "postgres://postgres:%s@%s/postgres?sslmode=disable" (urlquery $password | replace "+" "%20") . }}
{{- $_ := set $secrets . (dict "password" (b64enc $password) "uri" (b64enc $uri)) }}
{{- end }}
{{- range $name, $data := $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- include "warren.common" $root | nindent 4 }}
  # The volumes outlive the release, and depend on these values.
  {{- include "warren.annotations" (list $root 2 (include "warren.keep" . | fromYaml)) }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
