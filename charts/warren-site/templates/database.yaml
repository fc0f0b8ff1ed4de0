{{- $name := include "site.databaseName" . }}
{{- $kind := include "site.database" . }}
{{- if eq $kind "cloudnativepg" }}
{{- $apis := .Capabilities.APIVersions }}
{{- $live := and ($apis.Has "postgresql.cnpg.io/v1") (lookup "postgresql.cnpg.io/v1" "Cluster" .Release.Namespace $name).spec }}
{{- /* Only CloudNativePG 1.28 and later accept the field failoverQuorum. An annotation has the same effect from 1.27 on, and earlier
versions ignore it. Reading the CRD would need cluster-wide permissions, so the annotation replaces the field unless the existing
Cluster has that field. A new Cluster gets the field, unless the lack of the kind FailoverQuorum shows a version before 1.27. */}}
{{- $hasQuorumField := or ($apis.Has "postgresql.cnpg.io/v1/FailoverQuorum") (not ($apis.Has "postgresql.cnpg.io/v1/Cluster")) }}
{{- $resources := dict "given" .Values.database.resources "request" "256Mi" "limit" "1Gi" }}
{{- with $live }}
{{- $hasQuorumField = hasKey (dig "postgresql" "synchronous" dict .) "failoverQuorum" }}
{{- $_ := set $resources "live" (.resources | default dict) }}
{{- end }}
{{- $wantsQuorum := dig "failoverQuorum" true .Values.database }}
{{- $annotations := include "warren.keep" . | fromYaml }}
{{- if and $wantsQuorum (not $hasQuorumField) }}
{{- $_ := set $annotations "alpha.cnpg.io/failoverQuorum" "true" }}
{{- end }}
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "warren.common" . | nindent 4 }}
  # Deleting the Cluster would delete the archive.
  annotations: {{- toYaml $annotations | nindent 4 }}
spec:
  instances: 3
  storage:
    size: {{ .Values.storage.size }}
    {{- with .Values.storage.className }}
    storageClass: {{ . }}
    {{- end }}
  resources: {{- include "warren.resources" $resources | nindent 4 }}
  {{- with include "warren.podLabels" (list . dict) | fromYaml }}
  inheritedMetadata: {labels: {{ toJson . }}}
  {{- end }}
  {{- with include "warren.spread" (list . (dict "cnpg.io/cluster" $name)) | fromJsonArray }}
  topologySpreadConstraints: {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- $pods := include "warren.placement" . | fromYaml }}
  {{- with pick $pods "imagePullSecrets" "priorityClassName" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- /* CloudNativePG has different names for the placement fields. */}}
  {{- $affinity := pick $pods "nodeSelector" "tolerations" }}
  {{- range $from, $to := dict "nodeAffinity" "nodeAffinity" "podAffinity" "additionalPodAffinity" "podAntiAffinity" "additionalPodAntiAffinity" }}
  {{- with get $.Values.affinity $from }}
  {{- $_ := set $affinity $to . }}
  {{- end }}
  {{- end }}
  {{- with $affinity }}
  affinity: {{- toYaml . | nindent 4 }}
  {{- end }}
  postgresql:
    # Zero-filling a new WAL segment stalls all commits, and uploads need many segments.
    parameters: {wal_init_zero: "off"}
    # A commit is confirmed only after a second instance has stored it.
    synchronous:
      method: any
      number: 1
      {{- if and $wantsQuorum $hasQuorumField }}
      # A replica is promoted only if it is certain to have every confirmed commit.
      failoverQuorum: true
      {{- end }}
{{- else if eq $kind "pod" }}
{{- $selector := dict "app.kubernetes.io/name" "postgres" "app.kubernetes.io/instance" .Release.Name }}
{{- $labels := merge (deepCopy $selector) (include "warren.common" . | fromYaml) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- toYaml $selector | nindent 4 }}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  serviceName: {{ $name }}
  # Lets an update replace a pod that never became ready, for example because of a mistyped image.
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- include "warren.podLabels" (list . $selector) | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      {{- with include "warren.serviceAccountName" . }}
      serviceAccountName: {{ . }}
      {{- end }}
      # initdb requires a uid that has a user name. 999 is the image's postgres user, and OpenShift names the uid that it assigns.
      securityContext: {{- include "warren.podSecurity" . | replace "65532" "999" | nindent 8 }}
      {{- include "warren.placement" . | nindent 6 }}
      containers:
      - name: postgres
        image: {{ .Values.database.image }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command:
        - sh
        - -ec
        - |
          # All of it or nothing: the pod may end meanwhile.
          if [ ! -e "$PGDATA" ]; then
            rm -rf "$PGDATA.new"
            initdb -D "$PGDATA.new" -U postgres --pwfile=/etc/warren/password --auth-local=trust --auth-host=scram-sha-256 --encoding=UTF8 --locale=C
            echo "host all all all scram-sha-256" >> "$PGDATA.new/pg_hba.conf"
            mv "$PGDATA.new" "$PGDATA"
          fi
          # Kubernetes may have opened it to the group, which PostgreSQL refuses.
          chmod 700 "$PGDATA"
          exec postgres -h '*' -k /var/lib/warren
        env:
        - {name: PGDATA, value: /var/lib/warren/postgres}
        # Defaults for running psql and pg_dump with kubectl exec.
        - {name: PGHOST, value: /var/lib/warren}
        - {name: PGUSER, value: postgres}
        ports: [{name: postgres, containerPort: 5432}]
        readinessProbe: {tcpSocket: {port: postgres}, periodSeconds: 2}
        resources: {{- include "warren.workloadResources" (dict "root" . "kind" "StatefulSet" "name" $name "given" .Values.database.resources "request" "256Mi" "limit" "1Gi") | nindent 10 }}
        securityContext: {{- include "warren.containerSecurity" . | nindent 10 }}
        volumeMounts:
        - {name: data, mountPath: /var/lib/warren}
        - {name: password, mountPath: /etc/warren, readOnly: true}
      volumes:
      - {name: password, secret: {secretName: {{ $name }}, items: [{key: password, path: password}]}}
  {{- include "warren.volumeClaimTemplates" (dict "root" . "name" $name "storage" .Values.storage) | nindent 2 }}
{{- end }}
