apiVersion: v2
name: warren-site
description: A highly available XMPP group chat site, with a database, certificates, and user accounts on the nodes or on an optional XMPP server. Requires the operator from the warren chart.
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.33.0-0"
keywords: [xmpp, chat, muc, federation]
