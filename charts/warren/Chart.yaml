apiVersion: v2
name: warren
description: Federated XMPP group chat. Installs the operator for MucService, FederationPeer and FederatedRoom, or a standalone node.
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.33.0-0"
keywords: [xmpp, chat, muc, federation]
