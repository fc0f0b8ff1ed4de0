{{- /* An XMPP server with accounts, for rooms at rooms.DOMAIN. Arguments: `root`; `server` (domain, users, image,
resources, tlsSecret, serviceType, loadBalancer…, webClient, watchDomains); `rooms` (the declared rooms by name); `storage` (size, className). */}}
{{- define "warren.server" }}
{{- $root := .root }}
{{- $server := .server }}
{{- $domain := $server.domain }}
{{- $name := include "warren.serverName" $root }}
{{- $selector := dict "app.kubernetes.io/name" "prosody" "app.kubernetes.io/instance" $root.Release.Name }}
{{- $labels := merge (deepCopy $selector) (include "warren.common" $root | fromYaml) }}
{{- /* The hook that generates the Secrets also refuses this change. This check only reports it sooner. */}}
{{- with get ((lookup "v1" "Secret" $root.Release.Namespace $name).data | default dict) "domain" | b64dec }}
{{- if ne . $domain }}
{{- fail (printf "domain: the accounts and rooms of this release belong to %s. To use %s, install a release with another name" . $domain) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- include "warren.annotations" (list $root 2) }}
data:
  {{- include "warren.serverSettings" . | nindent 2 }}
  index.html: |
    <!doctype html>
    <meta charset="utf-8">
    <meta name="viewport" content="width=device-width, initial-scale=1">
    <title>{{ $domain }}</title>
    <link rel="icon" href="data:,">
    {{- if include "warren.webClient" $server }}
    <link rel="stylesheet" href="{{ $server.webClient }}/converse.min.css">
    <script src="{{ $server.webClient }}/converse.min.js"></script>
    <body class="reset">
    <script>
      converse.initialize({
        assets_path: "{{ $server.webClient }}/",
        authentication: "login",
        auto_join_rooms: {{ include "warren.firstRoom" . | list | compact | toJson }},
        default_domain: "{{ $domain }}",
        discover_connection_methods: false,
        muc_nickname_from_jid: true,
        muc_domain: "rooms.{{ $domain }}",
        view_mode: "fullscreen",
        websocket_url: location.origin.replace(/^http/, "ws") + "/xmpp-websocket",
      });
    </script>
    {{- else }}
    <p>This site has no web client. Log in with an XMPP client as NAME@{{ $domain }}, and join a room at rooms.{{ $domain }}.
    {{- end }}
---
# The StatefulSet's governing Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- include "warren.annotations" (list $root 2) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- toYaml $selector | nindent 4 }}
  ports: [{name: component, port: 5347}]
---
# For the nodes' component connection. A cluster IP survives a restart of the pod, whereas DNS caches would keep the old pod's address.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "warren.componentHost" $root }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- include "warren.annotations" (list $root 2) }}
spec:
  {{- include "warren.ipFamilyPolicy" $root }}
  publishNotReadyAddresses: true
  selector: {{- toYaml $selector | nindent 4 }}
  ports: [{name: component, port: 5347}]
---
# For clients and other XMPP servers.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-xmpp
  namespace: {{ $root.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- include "warren.annotations" (list $root 2) }}
spec:
  type: {{ $server.serviceType }}
  {{- include "warren.loadBalancer" (list $server.serviceType $server) }}
  {{- include "warren.ipFamilyPolicy" $root }}
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
  - {name: clients, port: 5222}
  - {name: servers, port: 5269}
---
# The web client, for a TLS-terminating Ingress or kubectl port-forward.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-web
  namespace: {{ $root.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- include "warren.annotations" (list $root 2) }}
spec:
  {{- include "warren.ipFamilyPolicy" $root }}
  selector: {{- toYaml $selector | nindent 4 }}
  ports: [{name: web, port: 80, targetPort: web}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- include "warren.annotations" (list $root 2) }}
spec:
  serviceName: {{ $name }}
  # Lets an update replace a pod that never became ready, for example because of a mistyped image.
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- include "warren.podLabels" (list $root $selector) | nindent 8 }}
      {{- $annotations := dict "checksum/settings" (include "warren.serverSettings" . | sha256sum) }}
      {{- with include "warren.serverSecretsRevision" $root }}
      {{- $_ := set $annotations "warren.chat/secrets-revision" . }}
      {{- end }}
      {{- include "warren.annotations" (list $root 6 $annotations) }}
    spec:
      automountServiceAccountToken: false
      {{- with include "warren.serviceAccountName" $root }}
      serviceAccountName: {{ . }}
      {{- end }}
      securityContext: {{- include "warren.podSecurity" $root | nindent 8 }}
      {{- include "warren.placement" $root | nindent 6 }}
      containers:
      - name: prosody
        image: {{ include "warren.mirrored" (list $root $server.image) }}
        imagePullPolicy: {{ $root.Values.image.pullPolicy }}
        command: [prosody, --config, /etc/warren/prosody.cfg.lua, -F]
        env:
        - {name: COMPONENT_SECRET, valueFrom: {secretKeyRef: {name: {{ $name }}, key: component}}}
        ports:
        - {name: web, containerPort: 5280}
        readinessProbe: {httpGet: {path: /, port: web}, periodSeconds: 2}
        resources: {{- include "warren.workloadResources" (dict "root" $root "kind" "StatefulSet" "name" $name "given" $server.resources "request" "128Mi" "limit" "1Gi") | nindent 10 }}
        securityContext: {{- include "warren.containerSecurity" $root | nindent 10 }}
        volumeMounts:
        - {name: settings, mountPath: /etc/warren, readOnly: true}
        - {name: web, mountPath: /etc/warren-web, readOnly: true}
        - {name: users, mountPath: /etc/warren-users, readOnly: true}
        - {name: tls, mountPath: /etc/warren-tls, readOnly: true}
        - {name: data, mountPath: /var/lib/prosody}
      volumes:
      - {name: settings, configMap: {name: {{ $name }}}}
      - {name: web, configMap: {name: {{ $name }}, items: [{key: index.html, path: index.html}]}}
      - {name: users, secret: {secretName: {{ $name }}-users}}
      - {name: tls, secret: {secretName: {{ $server.tlsSecret | default $name }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}}
  {{- include "warren.volumeClaimTemplates" (dict "root" $root "name" $name "storage" .storage) | nindent 2 }}
{{- if ($root.Values.networkPolicy).enabled }}
---
# The component connection is not encrypted, so only the release's nodes may use its port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
  {{- include "warren.annotations" (list $root 2) }}
spec:
  podSelector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - from: [{{ include "warren.nodePods" $root }}]
    ports: [{protocol: TCP, port: 5347}]
  - ports: [{protocol: TCP, port: 5222}, {protocol: TCP, port: 5269}, {protocol: TCP, port: 5280}]
{{- end }}
{{- end }}

{{- /* The URL of the administrator's copy of Converse.js, or nothing. A script from a public CDN could read every password, so this
ignores the former default, which `helm upgrade --reuse-values` carries over. Argument: the `server` of "warren.server". */}}
{{- define "warren.webClient" -}}
{{- if ne (toString .webClient) "https://cdn.conversejs.org/12.0.0/dist" }}{{ .webClient | default "" }}{{ end }}
{{- end }}

{{- /* The latest revision of the release that has generated a Secret of the running server anew, because it was deleted. The server
reads its Secrets at startup, so it must restart then. */}}
{{- define "warren.serverSecretsRevision" -}}
{{- $name := include "warren.serverName" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and (lookup "v1" "Secret" $.Release.Namespace $name) (lookup "v1" "Secret" $.Release.Namespace (printf "%s-users" $name)) }}
{{- dig "metadata" "annotations" "warren.chat/secrets-revision" "" .spec.template }}
{{- else }}
{{- $.Release.Revision }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The address of the first declared room, or nothing. Takes the arguments of "warren.server". */}}
{{- define "warren.firstRoom" -}}
{{- range $name, $spec := .rooms }}
{{- $spec.localpart | default $name }}@rooms.{{ $.server.domain }}
{{- break }}
{{- end }}
{{- end }}
