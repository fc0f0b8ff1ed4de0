{{- if not (include "site.hasOperator" .) }}
{{- fail (print "the Warren operator is not installed in this cluster, or its installation has not finished. Run: helm install warren " "charts/warren" (include "warren.imageFlags" .) " -n warren-system --create-namespace --wait (with helm template, add --api-versions warren.chat/v1)") }}
{{- end }}
{{- /* See helm/helm#31768. Helm compares the render with its own record of the release, which a template cannot read. The live objects
do not replace that record, because a failed upgrade changes only them. */}}
{{- $helm := .Capabilities.HelmVersion.Version }}
{{- if and .Release.IsUpgrade (regexMatch `^v?4\.(0|1\.0)\b` $helm) }}
{{- fail (printf "Helm %s deletes a resource whose apiVersion changes, which can destroy a room. Upgrade this release with Helm 4.1.1 or later, or with Helm 3" $helm) }}
{{- end }}
{{- $name := include "warren.name" . }}
{{- $rooms := include "site.rooms" . | fromYaml }}
{{- $annotations := .Values.annotations | default dict }}
{{- range $kind, $declared := dict "rooms" $rooms "peers" (.Values.peers | default dict) }}
{{- range $key, $_ := dig $kind dict $annotations }}
{{- if not (hasKey $declared $key) }}
{{- fail (printf "annotations.%s.%s: the value %s has no entry of that name. Correct or remove it" $kind $key $kind) }}
{{- end }}
{{- end }}
{{- end }}
{{- include "site.object" (list . "MucService" $name (include "site.service" . | fromYaml) $annotations.service) }}
{{- $transport := (include "site.service" . | fromYaml).transport | default dict }}
{{- $allowsBoth := and (hasKey $transport "s2s") (ne (len (($transport.s2s).mechanisms | default list)) 1) }}
{{- range $peer, $spec := .Values.peers }}
{{- $auth := $spec.auth | default dict }}
{{- if and $allowsBoth (not (or $auth.mechanism $auth.pairing $auth.pinnedSha256 $auth.caBundleRef)) }}
{{- fail (printf "peers.%s.auth.mechanism: say how the peer authenticates. Set External if it has a valid certificate, or pin its key. With Dialback, whoever answers at its address counts as the peer" $peer) }}
{{- end }}
{{- include "site.object" (list $ "FederationPeer" $peer $spec (dig "peers" $peer dict $annotations)) }}
{{- end }}
{{- /* Maps each FederatedRoom in the namespace to the release that installed it. Empty where lookup is unavailable. */}}
{{- $owners := dict }}
{{- range (lookup "warren.chat/v1" "FederatedRoom" .Release.Namespace "").items }}
{{- $_ := set $owners .metadata.name (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) }}
{{- end }}
{{- range $room, $spec := $rooms }}
{{- $spec := merge (dict "serviceRef" (dict "name" $name)) $spec }}
{{- /* Helm 3 removes only what it has written, so an existing resource would keep the default of an earlier CRD. */}}
{{- with dig "uplink" nil ($spec.federation | default dict) }}
{{- $_ := set . "join" (.join | default "Always") }}
{{- end }}
{{- $object := $room }}
{{- $prefixed := printf "%s-%s" $name $room }}
{{- $owner := get $owners $room }}
{{- /* An existing resource keeps its name, because a rename deletes the resource, and with deletionPolicy: Destroy also the room. */}}
{{- if and (ne $owner $.Release.Name) (or $.Values.prefixRoomNames $owner (eq (get $owners $prefixed) $.Release.Name)) }}
{{- $object = $prefixed }}
{{- $_ := set $spec "localpart" ($spec.localpart | default $room) }}
{{- end }}
{{- include "site.object" (list $ "FederatedRoom" $object $spec (dig "rooms" $room dict $annotations)) }}
{{- end }}
