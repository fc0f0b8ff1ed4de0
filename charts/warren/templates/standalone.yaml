{{- if .Values.standalone.enabled }}
{{- $site := .Values.standalone }}
{{- $name := include "warren.name" . }}
{{- $labels := include "warren.labels" . }}
{{- $service := $site.service }}
{{- if hasKey ($service.transport | default dict) "s2s" }}
{{- fail "standalone.service.transport.s2s: with this chart, S2S mode requires the operator (docs/install.md)" }}
{{- end }}
{{- if $site.server.enabled }}
{{- $component := dict "host" (include "warren.componentHost" .) "port" 5347 "secretRef" (dict "name" "server" "key" "component") }}
{{- $ours := dict "domain" (printf "rooms.%s" $site.server.domain) "homeDomains" (list $site.server.domain) }}
{{- $service = merge $ours (dict "transport" (dict "component" $component)) (omit $service "transport") }}
{{- end }}
{{- $objects := list (dict "kind" "MucService" "metadata" (dict "name" "chat") "spec" $service) }}
{{- range $peer, $spec := $site.peers }}
{{- $objects = append $objects (dict "kind" "FederationPeer" "metadata" (dict "name" $peer) "spec" $spec) }}
{{- end }}
{{- range $room, $spec := $site.rooms }}
{{- $spec := merge (dict "serviceRef" (dict "name" "chat")) $spec }}
{{- $objects = append $objects (dict "kind" "FederatedRoom" "metadata" (dict "name" $room) "spec" $spec) }}
{{- end }}
{{- range $objects }}
{{- $_ := set . "apiVersion" "warren.chat/v1" }}
{{- end }}
{{- range $secret, $data := $site.secrets }}
{{- $objects = append $objects (dict "apiVersion" "v1" "kind" "Secret" "metadata" (dict "name" $secret) "stringData" $data) }}
{{- end }}
{{- $manifests := "" }}
{{- range $objects }}
{{- $manifests = printf "%s---\n%s\n" $manifests (toYaml .) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-manifests
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  {{- include "warren.annotations" (list . 2) }}
stringData:
  warren.yaml: |
    {{- $manifests | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  {{- include "warren.annotations" (list . 2) }}
spec:
  clusterIP: None
  {{- include "warren.ipFamilyPolicy" . }}
  selector: {{- include "warren.selector" . | nindent 4 }}
  ports: [{name: admin, port: 9180}]
---
# A StatefulSet guarantees that two pods never use the SQLite file at the same time.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
  {{- include "warren.annotations" (list . 2) }}
spec:
  serviceName: {{ $name }}
  # Lets an update replace a pod that never became ready, for example because of a mistyped image.
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels: {{- include "warren.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "warren.podLabels" (list . (include "warren.selector" . | fromYaml)) | nindent 8 }}
      {{- /* Restarts the node when the manifests change, because it reads them at startup. */}}
      {{- include "warren.annotations" (list . 6 .Values.podAnnotations (dict "checksum/manifests" (sha256sum $manifests))) }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 35
      securityContext: {{- include "warren.podSecurity" . | nindent 8 }}
      {{- include "warren.placement" . | nindent 6 }}
      containers:
      - name: muc-node
        image: {{ include "warren.image" (list . "muc-node") }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        args: [serve]
        env:
        - {name: WARREN_MANIFESTS, value: /etc/warren}
        - {name: WARREN_STORE, value: "sqlite:/var/lib/warren/rooms.db"}
        - {name: WARREN_ADMIN, value: "[::]:9180"}
        - {name: WARREN_LOG, value: {{ .Values.log | quote }}}
        ports:
        - {name: admin, containerPort: 9180}
        livenessProbe:
          httpGet: {path: /live, port: admin}
          periodSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /ready, port: admin}
          periodSeconds: 2
        resources: {{- include "warren.workloadResources" (dict "root" . "kind" "StatefulSet" "name" $name "given" .Values.resources "request" "64Mi" "limit" "1Gi") | nindent 10 }}
        securityContext: {{- include "warren.containerSecurity" . | nindent 10 }}
        volumeMounts:
        - {name: manifests, mountPath: /etc/warren, readOnly: true}
        - {name: data, mountPath: /var/lib/warren}
      volumes:
      - name: manifests
        projected:
          sources:
          - secret: {name: {{ $name }}-manifests}
          {{- if $site.server.enabled }}
          - secret: {name: {{ $name }}-server, items: [{key: component.yaml, path: server.yaml}]}
          {{- end }}
          {{- with $site.manifestsSecret }}
          - secret: {name: {{ . }}}
          {{- end }}
  {{- include "warren.volumeClaimTemplates" (dict "root" . "name" $name "storage" $site.storage) | nindent 2 }}
{{- end }}
