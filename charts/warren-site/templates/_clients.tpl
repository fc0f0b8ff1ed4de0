{{- /* Templates for a site whose nodes serve the users themselves. Values that `helm upgrade --reuse-values` carries over may
lack `clients`, so every default is repeated here. */}}

{{- /* Whether the nodes serve direct clients. Without clients.enabled, they do unless the values choose an XMPP server. */}}
{{- define "site.hasClients" -}}
{{- $enabled := (.Values.clients).enabled }}
{{- if kindIs "invalid" $enabled }}
{{- $enabled = and (kindIs "invalid" .Values.server.enabled) (not (.Values.service.transport).component) }}
{{- end }}
{{- if $enabled }}true{{ end }}
{{- end }}

{{- /* The settings for direct clients, or nothing if there are none. `name` is the name of both the generated Secret and the
operator's Service. `host` is the host of `publicUrl`, if that is a DNS name. */}}
{{- define "site.clients" }}
{{- $values := .Values.clients | default dict }}
{{- $equalSite := include "site.equalSite" . | fromYaml }}
{{- $own := .Values.service.clients | default dict }}
{{- $routes := dict "ingress" ($values.ingress | default dict) "httpRoute" ($values.httpRoute | default dict) }}
{{- if include "site.hasClients" . }}
{{- if .Values.server.enabled }}
{{- fail "clients.enabled: the nodes and the chart's XMPP server cannot both serve the domain. Set server.enabled=false too. The server's accounts are not migrated (docs/install.md#replacing-prosody)" }}
{{- end }}
{{- $name := printf "%s-clients" (include "warren.name" .) }}
{{- $domain := include "site.domain" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $name) }}
{{- fail "clients.enabled: the release's name is part of Service names, so it must start with a letter and contain no dots" }}
{{- end }}
{{- range list "domain" "publicUrl" "oidc" }}
{{- if hasKey $own . }}
{{- fail (printf "service.clients.%s: set the value %s instead" . (eq . "domain" | ternary . (printf "clients.%s" .))) }}
{{- end }}
{{- end }}
{{- /* The hook that generates the Secrets also refuses this change. This check only reports it sooner. */}}
{{- with get ((lookup "v1" "Secret" .Release.Namespace $name).data | default dict) "domain" | b64dec }}
{{- if ne . $domain }}
{{- fail (printf "domain: the accounts and rooms of this release belong to %s. To use %s, install a release with another name" . $domain) }}
{{- end }}
{{- end }}
{{- $users := $values.users }}
{{- if and $users $own.accountsSecretRef }}
{{- fail "clients.users: service.clients.accountsSecretRef replaces the chart's accounts. Remove one of the two values" }}
{{- else if kindIs "invalid" $users }}
{{- $users = or $values.oidc $own.accountsSecretRef | empty | ternary (list "alice" "bob") list }}
{{- end }}
{{- $url := $equalSite.url | default $values.publicUrl | default "http://localhost:8080" }}
{{- $host := (urlParse $url).hostname | lower }}
{{- if regexMatch "^localhost$|^[0-9.]+$|:" $host }}
{{- $host = "" }}
{{- end }}
{{- range $kind, $route := $routes }}
{{- if and $route.enabled (not (and $host (hasPrefix "https://" $url))) }}
{{- fail (printf "clients.%s.enabled: set clients.publicUrl to the HTTPS address that users open, such as https://chat.%s" $kind $domain) }}
{{- end }}
{{- end }}
{{- $settings := dict "name" $name "domain" $domain "users" $users "publicUrl" $url "host" $host "s2s" (dig "s2s" true $values) }}
{{- merge $settings $routes | toYaml }}
{{- else if or $values.oidc $values.publicUrl $values.users $routes.ingress.enabled $routes.httpRoute.enabled }}
{{- fail "clients: these values apply only to a site without an XMPP server. Set clients.enabled=true,server.enabled=false" }}
{{- end }}
{{- end }}

{{- /* The `clients` field of the MucService. */}}
{{- define "site.clientsSpec" }}
{{- $clients := include "site.clients" . | fromYaml }}
{{- $tls := dict "secretName" (include "site.certificate" . | default $clients.name) }}
{{- if include "site.certifiesOnlyIngress" . }}
{{- $_ := set $tls "secretName" $clients.name }}
{{- end }}
{{- $networking := dict "serviceType" .Values.serviceType }}
{{- with .Values.ipFamilyPolicy }}
{{- $_ := set $networking "ipFamilyPolicy" . }}
{{- end }}
{{- $spec := dict "domain" $clients.domain "publicUrl" $clients.publicUrl "tls" $tls "networking" $networking }}
{{- if $clients.users }}
{{- $_ := set $spec "accountsSecretRef" (dict "name" $clients.name "key" "accounts") }}
{{- end }}
{{- with (.Values.clients).oidc }}
{{- $_ := set $spec "oidc" (merge (deepCopy .) (dict "tokenKeySecretRef" (dict "name" $clients.name "key" "token-key"))) }}
{{- end }}
{{- merge (deepCopy (.Values.service.clients | default dict)) $spec | toYaml }}
{{- end }}

{{- /* Instructions for logging in to the web client. */}}
{{- define "site.clientsLogIn" }}
{{- $clients := include "site.clients" . | fromYaml }}
{{- $in := printf "-n %s" .Release.Namespace }}
{{- if $clients.users }}

Print the accounts, as NAME:PASSWORD:

kubectl get secret {{ $clients.name }} {{ $in }} -o go-template='{{ `{{.data.accounts | base64decode}}` }}'
{{- end }}
{{- with regexFind "^http://localhost:[0-9]+$" $clients.publicUrl }}

Forward the web client's port:

kubectl port-forward service/{{ include "warren.name" $ }}-web {{ $in }} {{ splitList ":" . | last }}:80
{{- end }}

Log in at {{ $clients.publicUrl }} in two browser profiles, and send a message.
{{- if (.Values.service.clients).adminGroup }}
For a link that creates an administrator, run: kubectl warren account invite --admin {{ $in }}
{{- end }}
{{- if .Values.clients.oidc }}
At your OpenID provider, register the redirect URI {{ $clients.publicUrl }}/oidc/callback
{{- end }}
{{- end }}

{{- /* The items of the production checklist for direct clients. */}}
{{- define "site.clientsChecklist" }}
{{- $clients := include "site.clients" . | fromYaml }}
{{- $spec := include "site.clientsSpec" . | fromYaml }}
  address        serviceType=LoadBalancer exposes ports 5222, 5223 and 443. Point DNS for {{ $clients.domain }} at the address shown by:
                 kubectl get service {{ $clients.name }} -n {{ .Release.Namespace }}
{{- if include "site.certifiesOnlyIngress" . }}
                 That serves XMPP clients, and adds {{ $clients.domain }} to the certificate, whose issuer then needs DNS-01 challenges.
{{- else if eq $spec.tls.secretName $clients.name }}
  certificate    Set certificate.issuer to a cert-manager ClusterIssuer. Clients reject the current self-signed certificate.
{{- end }}
{{- if not (hasPrefix "https://" $clients.publicUrl) }}
  web client     Set clients.publicUrl=https://chat.{{ $clients.domain }}. Point that name at the same address, or enable clients.ingress or clients.httpRoute.
{{- else if and (or $clients.ingress.enabled $clients.httpRoute.enabled) (not ($spec.proxy).trustedNetworks) }}
  proxy          List the proxy's networks in service.clients.proxy.trustedNetworks. Otherwise all browsers share one address's login limits.
{{- end }}
{{- if not (.Values.service.files).enabled }}
  files          Set service.files.enabled=true to let users share files and pictures.
{{- else if or $clients.ingress.enabled $clients.httpRoute.enabled }}
  files          The proxy must allow large and slow uploads. Traefik ends them after 60 s, unless its own chart has
                 ports.websecure.transport.respondingTimeouts.readTimeout=1h. See docs/files.md#behind-a-proxy
{{- end }}
{{- if not $spec.notifications }}
  notifications  Set service.clients.notifications.webPush=true to reach users whose tab is closed. For ntfy, see docs/notifications.md
{{- end }}
{{- if not $spec.oidc }}
  accounts       Set clients.oidc for company login, or run: kubectl warren account add NAME -n {{ .Release.Namespace }}
{{- end }}
{{- end }}
