# The permissions of warren-operator. The tests in tests/cluster run it with exactly these.
apiVersion: v1
kind: Namespace
metadata:
  name: warren-system
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: warren-operator
  namespace: warren-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: warren-operator
rules:
- apiGroups: [warren.chat]
  resources: [mucservices, federationpeers, federatedrooms]
  verbs: [get, list, watch]
- apiGroups: [warren.chat]
  resources: [mucservices/status, federationpeers/status, federatedrooms/status]
  verbs: [patch]
# To migrate the stored objects to warren.chat/v1. An operator with --namespace needs neither rule.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [mucservices.warren.chat, federationpeers.warren.chat, federatedrooms.warren.chat]
  verbs: [get]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions/status]
  resourceNames: [mucservices.warren.chat, federationpeers.warren.chat, federatedrooms.warren.chat]
  verbs: [patch]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]                   # to diagnose why pods do not run
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [warren.chat]
  resources: [admintickets]
  verbs: [list, watch, create, delete]   # to authenticate kubectl warren; create: a dry run that checks the admission policy
- apiGroups: [authorization.k8s.io]
  resources: [localsubjectaccessreviews]
  verbs: [create]                        # to authorise kubectl warren
# The operator watches each referenced Secret by name, so you can replace this rule with a Role in each namespace that
# lists the Secrets in resourceNames.
- apiGroups: [""]
  resources: [secrets]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [secrets]
  verbs: [create, patch]                 # certificates for services without spec.tls, and generated tokens
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: warren-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: warren-operator}
subjects:
- {kind: ServiceAccount, name: warren-operator, namespace: warren-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: warren-operator-lease
  namespace: warren-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: warren-operator-lease
  namespace: warren-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: warren-operator-lease}
subjects:
- {kind: ServiceAccount, name: warren-operator, namespace: warren-system}
