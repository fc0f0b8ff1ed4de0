# The changes to the last release's interface that are allowed, each with its reason.
#
# A change is written exactly as the test reports it, so that a further change to the same field fails again. A path of *
# matches every field, and VERSION stands for the version of this build. An exception that is no longer needed fails the test.

- reason: The default is still the node image of the operator's own version.
  changes:
  - 'warren-operator.--image: default localhost/muc-node:0.5.0 -> localhost/muc-node:VERSION'

- reason: Nothing is deleted unless somebody has set a limit.
  changes:
  - 'FederatedRoom.v1.spec.archive.maxBytes: default 33554432 -> 0'
  - 'FederatedRoom.v1.spec.archive.maxMessages: default 10000 -> 0'
  - 'MucService.v1.spec.archive.maxBytes: default 33554432 -> 0'
  - 'MucService.v1.spec.archive.maxMessages: default 10000 -> 0'

- reason: An empty room that has left its upstream room pages nobody, and sends no backlog.
  changes:
  - 'FederatedRoom.v1.spec.federation.uplink.join: default WhenOccupied -> Always'
  - 'FederatedRoom.v1alpha1.spec.federation.uplink.join: default WhenOccupied -> none'

- reason: The default depends on the peer, so that a moderator's deletion is final between paired sites.
  changes:
  - 'FederationPeer.v1.spec.remoteModeration: default Hide -> none'

- reason: The site chart serves direct clients by default, and no login page loads a script from a CDN.
  changes:
  - 'charts/warren.schema.standalone.server.webClient: pattern ^https?://[^ "]*[^ "/]$ -> ^(https?://[^ "]*[^ "/])?$'
  - 'charts/warren.values.standalone.server.webClient: default https://cdn.conversejs.org/12.0.0/dist -> '
  - 'charts/warren-site.schema.server.webClient: pattern ^https?://[^ "]*[^ "/]$ -> ^(https?://[^ "]*[^ "/])?$'
  - 'charts/warren-site.values.clients.enabled: default false -> none'
  - 'charts/warren-site.values.server.enabled: default true -> none'
  - 'charts/warren-site.values.server.webClient: default https://cdn.conversejs.org/12.0.0/dist -> '

- reason: The protocol number replaces the comparison of a node's release with each field.
  changes:
  - 'warren-operator.(metrics).warren_operator_reconcile_errors.error=node_outdated: removed'
