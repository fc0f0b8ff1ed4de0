# How the operator authenticates the users of kubectl warren (docs/internals/design/0009-kubectl-access.md). Apply this file once per cluster.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: admintickets.warren.chat
spec:
  group: warren.chat
  scope: Namespaced
  names: {kind: AdminTicket, plural: admintickets, singular: adminticket}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        description: >-
          A statement by a user that it is the author of one call of kubectl warren. The plugin creates it, and the operator
          deletes it on use. A ticket grants no permission.
        type: object
        required: [spec]
        properties:
          spec:
            type: object
            required: [user, call]
            x-kubernetes-validations:
            - {rule: self == oldSelf, message: a ticket cannot be changed}
            properties:
              call: {description: The SHA-256 hash of the call., type: string, maxLength: 64}
              user:
                description: The creator of the ticket, as kubectl auth whoami shows it.
                type: object
                required: [username]
                properties:
                  username: {type: string}
                  uid: {type: string}
                  groups: {type: array, items: {type: string}}
                  extra: {type: object, additionalProperties: {type: array, items: {type: string}}}
---
# The operator refuses all calls while this policy is not in force.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: admintickets.warren.chat
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [warren.chat], apiVersions: ["*"], resources: [admintickets], operations: [CREATE]}
  validations:
  # Groups and extra fields must be complete, because an authoriser may use them to restrict a user.
  - expression: >-
      object.spec.user.username == request.userInfo.username
      && object.spec.user.?uid.orValue('') == request.userInfo.?uid.orValue('')
      && sets.equivalent(object.spec.user.?groups.orValue([]), request.userInfo.?groups.orValue([]))
      && object.spec.user.?extra.orValue({}) == request.userInfo.?extra.orValue({})
    message: spec.user must be the user who creates the ticket
  - expression: "!has(object.metadata.finalizers)"
    message: a ticket must not have finalizers
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: admintickets.warren.chat
spec:
  policyName: admintickets.warren.chat
  validationActions: [Deny]
