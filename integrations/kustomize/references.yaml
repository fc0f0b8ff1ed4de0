# For each kind, the fields of Warren's resources that name an object of that kind.
nameReference:
- version: v1
  kind: Secret
  fieldSpecs:
  - {group: warren.chat, kind: MucService, path: spec/clients/accountsSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/clients/notifications/caSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/clients/notifications/ntfy/tokenSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/clients/oidc/caSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/clients/oidc/clientSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/clients/oidc/tokenKeySecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/clients/tls/secretName}
  - {group: warren.chat, kind: MucService, path: spec/equalSites/caSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/identitySecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/podTemplate/imagePullSecrets/name}
  - {group: warren.chat, kind: MucService, path: spec/store/postgres/caSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/store/postgres/dsnSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/tls/secretName}
  - {group: warren.chat, kind: MucService, path: spec/transport/component/secretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/transport/s2s/caSecretRef/name}
  - {group: warren.chat, kind: MucService, path: spec/transport/s2s/tls/secretName}
  - {group: warren.chat, kind: FederatedRoom, path: spec/api/tokenSecretRef/name}
  - {group: warren.chat, kind: FederatedRoom, path: spec/config/passwordSecretRef/name}
  - {group: warren.chat, kind: FederatedRoom, path: spec/webhooks/tokenSecretRef/name}
  - {group: warren.chat, kind: FederationPeer, path: spec/auth/caBundleRef/name}
  - {group: warren.chat, kind: FederationPeer, path: spec/auth/pairing/secretRef/name}
- version: v1
  kind: PersistentVolumeClaim
  fieldSpecs:
  - {group: warren.chat, kind: MucService, path: spec/store/sqlite/claimName}
- version: v1
  kind: ServiceAccount
  fieldSpecs:
  - {group: warren.chat, kind: MucService, path: spec/podTemplate/serviceAccountName}
- group: scheduling.k8s.io
  version: v1
  kind: PriorityClass
  fieldSpecs:
  - {group: warren.chat, kind: MucService, path: spec/podTemplate/priorityClassName}
- group: warren.chat
  kind: MucService
  fieldSpecs:
  - {group: warren.chat, kind: FederatedRoom, path: spec/serviceRef/name}
- group: warren.chat
  kind: FederationPeer
  fieldSpecs:
  - {group: warren.chat, kind: FederatedRoom, path: spec/federation/downlinks/peer}
  - {group: warren.chat, kind: FederatedRoom, path: spec/federation/required}
  - {group: warren.chat, kind: FederatedRoom, path: spec/federation/uplink/candidates/peer}
  - {group: warren.chat, kind: MucService, path: spec/allowedRooms/tenants/peers}
