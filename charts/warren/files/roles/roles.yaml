# Roles for users, aggregated into the built-in view, edit and admin roles. Viewers can read all three kinds and inspect a running
# service, editors can also manage rooms, and admins can also manage services and peers, read personal data and moderate.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: warren-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [warren.chat]
  resources: [mucservices, federationpeers, federatedrooms]
  verbs: [get, list, watch]
- apiGroups: [warren.chat]
  resources: [mucservices/inspect]
  verbs: [get]                           # kubectl warren status, peers, rooms and dashboard
- apiGroups: [warren.chat]
  resources: [admintickets]
  verbs: [create]                        # proves the user's identity to the operator, and grants nothing
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: warren-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [warren.chat]
  resources: [federatedrooms]
  verbs: [create, update, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: warren-admin
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [warren.chat]
  resources: [mucservices, federationpeers]
  verbs: [create, update, patch, delete, deletecollection]
- apiGroups: [warren.chat]
  resources: [mucservices/scale]
  verbs: [get, update, patch]            # get: for kubectl scale --timeout and for autoscalers
- apiGroups: [warren.chat]
  resources: [mucservices/personaldata]
  verbs: [create]                        # kubectl warren occupants, alerts, bans, log, export and backup; listing accounts
- apiGroups: [warren.chat]
  resources: [mucservices/moderate]
  verbs: [create]                        # kubectl warren kick, ban, unban, destroy, announce, erase and peer rotate-key
- apiGroups: [warren.chat]
  resources: [mucservices/accounts]
  verbs: [create]                        # kubectl warren account, app-password and guest-link
