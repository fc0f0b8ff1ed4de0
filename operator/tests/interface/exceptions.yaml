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

- reason: The last release lists these fields and values as deprecated.
  changes:
  - 'FederatedRoom.v1.spec.config.history.maxMessages: maximum 1000 -> 500'
  - 'FederatedRoom.v1.spec.federation.collision: removed'
  - 'FederatedRoom.v1.spec.federation.jidExposure: enum ["Real","Alias",null] -> ["Real",null]'
  - 'FederatedRoom.v1.spec.federation.uplink.profile: removed'
  - 'FederatedRoom.v1.spec.federation.uplink.sync: removed'
  - 'FederatedRoom.v1alpha1.spec.config.history.maxMessages: maximum 1000 -> 500'
  - 'FederatedRoom.v1alpha1.spec.federation.collision: removed'
  - 'FederatedRoom.v1alpha1.spec.federation.jidExposure: enum ["Real","Alias",null] -> ["Real",null]'
  - 'FederatedRoom.v1alpha1.spec.federation.uplink.profile: removed'
  - 'FederatedRoom.v1alpha1.spec.federation.uplink.sync: removed'
  - 'FederationPeer.v1.spec.direction: maxLength none -> 8'
  - 'FederationPeer.v1.spec.jidExposure: maxLength none -> 8'
  - 'FederationPeer.v1.spec.rooms.namespaces.from: enum ["Same","All","Selector"] -> ["Same","All"]'
  - 'FederationPeer.v1.spec.rooms.onDemand: removed'
  - 'FederationPeer.v1alpha1.spec.direction: maxLength none -> 8'
  - 'FederationPeer.v1alpha1.spec.jidExposure: maxLength none -> 8'
  - 'FederationPeer.v1alpha1.spec.rooms.namespaces.from: enum ["Same","All","Selector"] -> ["Same","All"]'
  - 'FederationPeer.v1alpha1.spec.rooms.onDemand: removed'
  - 'MucService.v1.spec.allowedRooms.namespaces.from: enum ["Same","All","Selector"] -> ["Same","All"]'
  - 'MucService.v1.spec.deletionPolicy: removed'
  - 'MucService.v1.spec.networking.proxyProtocol: removed'
  - 'MucService.v1.spec.statusDetail: removed'
  - 'MucService.v1alpha1.spec.allowedRooms.namespaces.from: enum ["Same","All","Selector"] -> ["Same","All"]'
  - 'MucService.v1alpha1.spec.deletionPolicy: removed'
  - 'MucService.v1alpha1.spec.networking.proxyProtocol: removed'
  - 'MucService.v1alpha1.spec.statusDetail: removed'
  - 'charts/warren.schema.FederatedRoom.config.history.maxMessages: maximum 1000 -> 500'
  - 'charts/warren.schema.FederatedRoom.federation.collision: removed'
  - 'charts/warren.schema.FederatedRoom.federation.jidExposure: enum ["Real","Alias",null] -> ["Real",null]'
  - 'charts/warren.schema.FederatedRoom.federation.uplink.profile: removed'
  - 'charts/warren.schema.FederatedRoom.federation.uplink.sync: removed'
  - 'charts/warren.schema.MucService.allowedRooms.namespaces.from: enum ["Same","All","Selector",null] -> ["Same","All",null]'
  - 'charts/warren.schema.FederationPeer.direction: removed'
  - 'charts/warren.schema.FederationPeer.jidExposure: removed'
  - 'charts/warren.schema.FederationPeer.rooms.namespaces: removed'
  - 'charts/warren.schema.FederationPeer.rooms.onDemand: removed'
  - 'charts/warren.schema.FederationPeer.rooms.selector: removed'
  - 'charts/warren.schema.MucService.allowedRooms.namespaces.selector: removed'
  - 'charts/warren.schema.MucService.deletionPolicy: removed'
  - 'charts/warren.schema.MucService.limits.maxRooms: removed'
  - 'charts/warren.schema.MucService.networking.proxyProtocol: removed'
  - 'charts/warren.schema.MucService.statusDetail: removed'
  - 'charts/warren-site.schema.FederatedRoom.config.history.maxMessages: maximum 1000 -> 500'
  - 'charts/warren-site.schema.FederatedRoom.federation.collision: removed'
  - 'charts/warren-site.schema.FederatedRoom.federation.jidExposure: enum ["Real","Alias",null] -> ["Real",null]'
  - 'charts/warren-site.schema.FederatedRoom.federation.uplink.profile: removed'
  - 'charts/warren-site.schema.FederatedRoom.federation.uplink.sync: removed'
  - 'charts/warren-site.schema.MucService.allowedRooms.namespaces.from: enum ["Same","All","Selector",null] -> ["Same","All",null]'
  - 'charts/warren-site.schema.FederationPeer.direction: removed'
  - 'charts/warren-site.schema.FederationPeer.jidExposure: removed'
  - 'charts/warren-site.schema.FederationPeer.rooms.namespaces: removed'
  - 'charts/warren-site.schema.FederationPeer.rooms.onDemand: removed'
  - 'charts/warren-site.schema.FederationPeer.rooms.selector: removed'
  - 'charts/warren-site.schema.MucService.allowedRooms.namespaces.selector: removed'
  - 'charts/warren-site.schema.MucService.deletionPolicy: removed'
  - 'charts/warren-site.schema.MucService.limits.maxRooms: removed'
  - 'charts/warren-site.schema.MucService.networking.proxyProtocol: removed'
  - 'charts/warren-site.schema.MucService.statusDetail: removed'

- reason: No release has set these status fields, or reported this state.
  changes:
  - 'FederatedRoom.v1.status.occupants: removed'
  - 'FederatedRoom.v1.status.peers[].error: removed'
  - 'FederatedRoom.v1.status.peers[].lastSync: removed'
  - 'FederatedRoom.v1.status.peers[].remoteOccupants: removed'
  - 'FederatedRoom.v1.status.peers[].rttMillis: removed'
  - 'FederatedRoom.v1.status.peers[].state: enum ["Idle","Connecting","Joined","Degraded","Unreachable","Denied","Rejected"] -> ["Idle","Connecting","Joined","Degraded","Unreachable","Rejected"]'
  - 'FederatedRoom.v1alpha1.status.occupants: removed'
  - 'FederatedRoom.v1alpha1.status.peers[].error: removed'
  - 'FederatedRoom.v1alpha1.status.peers[].lastSync: removed'
  - 'FederatedRoom.v1alpha1.status.peers[].remoteOccupants: removed'
  - 'FederatedRoom.v1alpha1.status.peers[].rttMillis: removed'
  - 'FederatedRoom.v1alpha1.status.peers[].state: enum ["Idle","Connecting","Joined","Degraded","Unreachable","Denied","Rejected"] -> ["Idle","Connecting","Joined","Degraded","Unreachable","Rejected"]'
  - 'FederationPeer.v1.status.certificate: removed'
  - 'FederationPeer.v1.status.lastConnected: removed'
  - 'FederationPeer.v1.status.lastError: removed'
  - 'FederationPeer.v1.status.link: removed'
  - 'FederationPeer.v1.status.rooms: removed'
  - 'FederationPeer.v1.status.state: removed'
  - 'FederationPeer.v1alpha1.status.certificate: removed'
  - 'FederationPeer.v1alpha1.status.lastConnected: removed'
  - 'FederationPeer.v1alpha1.status.lastError: removed'
  - 'FederationPeer.v1alpha1.status.link: removed'
  - 'FederationPeer.v1alpha1.status.rooms: removed'
  - 'FederationPeer.v1alpha1.status.state: removed'
  - 'MucService.v1.status.peersConnected: removed'
  - 'MucService.v1.status.shards: removed'
  - 'MucService.v1.status.storeReachable: removed'
  - 'MucService.v1alpha1.status.peersConnected: removed'
  - 'MucService.v1alpha1.status.shards: removed'
  - 'MucService.v1alpha1.status.storeReachable: removed'

- reason: The schema now states the ranges that its CEL rules already enforced.
  changes:
  - 'FederationPeer.v1.spec.files.autoFetchBytes: maximum none -> 4294967296'
  - 'FederationPeer.v1.spec.files.quotaBytes: maximum none -> 1125899906842624'
  - 'FederationPeer.v1alpha1.spec.files.autoFetchBytes: maximum none -> 4294967296'
  - 'FederationPeer.v1alpha1.spec.files.quotaBytes: maximum none -> 1125899906842624'
  - 'MucService.v1.spec.files.maxFileBytes: maximum none -> 4294967296'
  - 'MucService.v1.spec.files.maxFileBytes: minimum 0 -> 1024'
  - 'MucService.v1.spec.files.siteQuotaBytes: maximum none -> 1125899906842624'
  - 'MucService.v1.spec.files.siteQuotaBytes: minimum 0 -> 1024'
  - 'MucService.v1.spec.files.userQuotaBytes: maximum none -> 1125899906842624'
  - 'MucService.v1.spec.files.userQuotaBytes: minimum 0 -> 1024'
  - 'MucService.v1alpha1.spec.files.maxFileBytes: maximum none -> 4294967296'
  - 'MucService.v1alpha1.spec.files.maxFileBytes: minimum 0 -> 1024'
  - 'MucService.v1alpha1.spec.files.siteQuotaBytes: maximum none -> 1125899906842624'
  - 'MucService.v1alpha1.spec.files.siteQuotaBytes: minimum 0 -> 1024'
  - 'MucService.v1alpha1.spec.files.userQuotaBytes: maximum none -> 1125899906842624'
  - 'MucService.v1alpha1.spec.files.userQuotaBytes: minimum 0 -> 1024'
  - 'charts/warren.schema.FederationPeer.files.autoFetchBytes: maximum none -> 4294967296'
  - 'charts/warren.schema.FederationPeer.files.quotaBytes: maximum none -> 1125899906842624'
  - 'charts/warren.schema.MucService.files.maxFileBytes: maximum none -> 4294967296'
  - 'charts/warren.schema.MucService.files.maxFileBytes: minimum 0 -> 1024'
  - 'charts/warren.schema.MucService.files.siteQuotaBytes: maximum none -> 1125899906842624'
  - 'charts/warren.schema.MucService.files.siteQuotaBytes: minimum 0 -> 1024'
  - 'charts/warren.schema.MucService.files.userQuotaBytes: maximum none -> 1125899906842624'
  - 'charts/warren.schema.MucService.files.userQuotaBytes: minimum 0 -> 1024'
  - 'charts/warren-site.schema.FederationPeer.files.autoFetchBytes: maximum none -> 4294967296'
  - 'charts/warren-site.schema.FederationPeer.files.quotaBytes: maximum none -> 1125899906842624'
  - 'charts/warren-site.schema.MucService.files.maxFileBytes: maximum none -> 4294967296'
  - 'charts/warren-site.schema.MucService.files.maxFileBytes: minimum 0 -> 1024'
  - 'charts/warren-site.schema.MucService.files.siteQuotaBytes: maximum none -> 1125899906842624'
  - 'charts/warren-site.schema.MucService.files.siteQuotaBytes: minimum 0 -> 1024'
  - 'charts/warren-site.schema.MucService.files.userQuotaBytes: maximum none -> 1125899906842624'
  - 'charts/warren-site.schema.MucService.files.userQuotaBytes: minimum 0 -> 1024'

- reason: The last release lists these as deprecated in favour of --name and WARREN_NAME.
  changes:
  - 'muc-node.serve.$WARREN_POD: removed'
  - 'muc-node.serve.--pod: removed'
  - 'warren-operator.$WARREN_POD: removed'
  - 'warren-operator.--pod: removed'

- reason: The operator no longer removes a finalizer.
  changes:
  - 'warren-operator.(metrics).warren_operator_writes.what=finalizer: removed'

- reason: The defaults are the same, but the nodes apply them, so that they can refuse a change that nobody has stated.
  changes:
  - 'FederatedRoom.v1alpha1.spec.federation.remoteMembers: default Listed -> none'
  - 'MucService.v1alpha1.spec.roomCreation: default HomeUsers -> none'
