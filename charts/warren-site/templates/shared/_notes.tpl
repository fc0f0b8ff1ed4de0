{{- /* Instructions for logging in to the release's XMPP server. */}}
{{- define "warren.logIn" -}}
{{- $name := include "warren.serverName" .root }}
{{- $in := printf "-n %s" .root.Release.Namespace -}}
kubectl get secret {{ $name }}-users {{ $in }} -o go-template='{{ `{{range $name, $password := .data}}{{$name}}` }}@{{ .server.domain }}{{ ` {{$password | base64decode}}{{"\n"}}{{end}}` }}'
{{- if include "warren.webClient" .server }}

kubectl port-forward service/{{ $name }}-web {{ $in }} 8080:80

The second command prints the accounts and their passwords. Log in at http://localhost:8080 in two windows, and send a message.
{{- else }}

kubectl port-forward service/{{ $name }}-xmpp {{ $in }} 5222:5222

The second command prints the accounts and their passwords. Log in with an XMPP client whose server is localhost, and send a message.
{{- end }}
{{- end }}

{{- /* The production checklist items for the XMPP server that both charts print. */}}
{{- define "warren.keepServer" }}
{{- $name := include "warren.serverName" .root }}
{{- if include "warren.webClient" .server }}
  web client     Add an Ingress with TLS for service/{{ $name }}-web.
{{- else }}
  web client     There is none. Host a copy of Converse.js 12 or 13, and set webClient to its URL.
{{- end }}
  accounts       kubectl exec -it {{ $name }}-0 -n {{ .root.Release.Namespace }} -- prosodyctl --config /etc/warren/prosody.cfg.lua adduser NAME@{{ .server.domain }}
{{- end }}
