{{- /* Templates for one of several equal sites. After `helm upgrade --reuse-values` from a release that predates them, the
`equalSites` values are absent, so every default is repeated here. */}}

{{- /* The entries of equalSites.sites with their defaults, as a YAML list. */}}
{{- define "site.equalSites" }}
{{- $sites := list }}
{{- range $index, $entry := (.Values.equalSites).sites }}
{{- $path := printf "equalSites.sites[%d]" $index }}
{{- $site := merge (deepCopy $entry) (dict "address" (printf "rooms.%s:5269" $entry.domain) "url" (printf "https://chat.%s" $entry.domain)) }}
{{- if hasPrefix "rooms." $site.domain }}
{{- fail (printf "%s.domain: write the domain of the site's accounts, %s. The chart adds \"rooms.\" for its rooms" $path (trimPrefix "rooms." $site.domain)) }}
{{- end }}
{{- if not (regexMatch `^([-A-Za-z0-9.]+|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$` $site.address) }}
{{- fail (printf "%s.address: %q is not a host and a port. Write an address such as rooms.%s:5269" $path $site.address $site.domain) }}
{{- end }}
{{- if not (regexMatch `^https?://[^/?# ]+$` $site.url) }}
{{- fail (printf "%s.url: %q is not a web address without a path. Write one such as https://chat.%s" $path $site.url $site.domain) }}
{{- end }}
{{- range $earlier := $sites }}
{{- range list "name" "domain" "address" }}
{{- if eq (get $site .) (get $earlier .) }}
{{- fail (printf "%s.%s: %s is listed twice. Give each site its own %s" $path . (get $site .) .) }}
{{- end }}
{{- end }}
{{- end }}
{{- $sites = append $sites $site }}
{{- end }}
{{- toYaml $sites }}
{{- end }}

{{- /* This site's entry of "site.equalSites", or nothing if it has no equal sites. */}}
{{- define "site.equalSite" }}
{{- $values := .Values.equalSites | default dict }}
{{- if $values.sites }}
{{- $sites := dict }}
{{- range include "site.equalSites" . | fromYamlArray }}
{{- $_ := set $sites .name . }}
{{- end }}
{{- $site := get $sites ($values.site | default "") }}
{{- if not $site }}
{{- fail (printf "equalSites.site: %q is not in equalSites.sites. Set it to this site's name, one of %s" ($values.site | default "") (keys $sites | sortAlpha | join ", ")) }}
{{- end }}
{{- $clients := .Values.clients | default dict }}
{{- if or .Values.server.enabled (not (include "site.hasClients" .)) (not (dig "s2s" true $clients)) (.Values.service.transport).component }}
{{- fail "equalSites: it needs direct clients and S2S mode. Set server.enabled=false,clients.enabled=true, leave clients.s2s at true, and omit service.transport.component" }}
{{- end }}
{{- if not (has .Values.domain (list "example.org" $site.domain)) }}
{{- fail (printf "domain: equalSites.sites gives %s the domain %s. Remove this value, or correct that entry" $site.name $site.domain) }}
{{- end }}
{{- if and $clients.publicUrl (ne $clients.publicUrl $site.url) }}
{{- fail (printf "clients.publicUrl: equalSites.sites gives %s the url %s. Remove this value, or set `url` in that entry" $site.name $site.url) }}
{{- end }}
{{- range list "domain" "equalSites" }}
{{- if hasKey $.Values.service . }}
{{- fail (printf "service.%s: this field is determined by equalSites.sites. Remove it" .) }}
{{- end }}
{{- end }}
{{- toYaml $site }}
{{- else if or $values.site $values.issuer $values.secret $values.caSecret }}
{{- fail "equalSites.sites is required: all sites including this one, such as [{name: east, domain: east.example.org}]" }}
{{- end }}
{{- end }}

{{- /* The name of the Secret with the certificate that this site presents to other servers. */}}
{{- define "site.equalSitesCertificate" -}}
{{- $values := .Values.equalSites }}
{{- if eq (empty $values.issuer) (empty $values.secret) }}
{{- fail "equalSites: the sites authenticate each other with certificates from a dedicated CA. Set exactly one of equalSites.issuer and equalSites.secret" }}
{{- end }}
{{- $values.secret | default (printf "%s-equal-sites-tls" (include "warren.name" .)) }}
{{- end }}

{{- /* Whether certificate.issuer serves only the Ingress. Equal sites present another certificate to each other, and no XMPP
client reaches a ClusterIP Service from outside. With only the Ingress's host, an HTTP-01 challenge can succeed. */}}
{{- define "site.certifiesOnlyIngress" -}}
{{- if and (include "site.equalSite" .) .Values.certificate.issuer (not .Values.certificate.secret) }}
{{- $clients := include "site.clients" . | fromYaml }}
{{- $type := ((.Values.service.clients).networking).serviceType | default .Values.serviceType }}
{{- if and $clients.ingress.enabled (not $clients.ingress.tlsSecret) (eq $type "ClusterIP") }}true{{ end }}
{{- end }}
{{- end }}

{{- /* The fields `equalSites`, `transport` and `networking` of the MucService. */}}
{{- define "site.equalSitesSpec" }}
{{- $secret := include "site.equalSitesCertificate" . }}
{{- $sites := include "site.equalSites" . | fromYamlArray }}
{{- range $sites }}
{{- $_ := set . "domain" (printf "rooms.%s" .domain) }}
{{- end }}
{{- $equalSites := dict "sites" $sites "caSecretRef" (dict "name" (.Values.equalSites.caSecret | default $secret) "key" "ca.crt") }}
{{- $s2s := dict "tls" (dict "secretName" $secret) }}
{{- with .Values.certificate.caSecret }}
{{- $_ := set $s2s "caSecretRef" (dict "name" . "key" "ca.crt") }}
{{- end }}
{{- $transport := merge (deepCopy (.Values.service.transport | default dict)) (dict "s2s" $s2s) }}
{{- $type := (.Values.service.networking).serviceType | default (eq .Values.serviceType "NodePort" | ternary "NodePort" "LoadBalancer") }}
{{- $networking := dict "serviceType" $type }}
{{- /* The host name differs between the sites, so their shared values could not hold these annotations. external-dns reads only
the first from version 0.22 on, and only the second before. */}}
{{- $host := regexReplaceAll ":[0-9]+$" (include "site.equalSite" . | fromYaml).address "" }}
{{- if and (eq $type "LoadBalancer") (not (regexMatch "^[0-9.]+$|:" $host)) }}
{{- $_ := set $networking "annotations" (dict "external-dns.kubernetes.io/hostname" $host "external-dns.alpha.kubernetes.io/hostname" $host) }}
{{- end }}
{{- dict "equalSites" $equalSites "transport" $transport "networking" $networking | toYaml }}
{{- end }}
