# Generated from crds/src by `cargo run -p warren-crds --example generate`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: mucservices.warren.chat
spec:
  group: warren.chat
  names:
    categories:
    - muc
    kind: MucService
    plural: mucservices
    shortNames:
    - mucs
    singular: mucservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.domain
      name: Domain
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.readyReplicas
      name: Pods
      type: integer
    - jsonPath: .status.rooms.programmed
      name: Rooms
      type: integer
    - jsonPath: .spec.transport.component.host
      name: Server
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "MucService is one chat room service: its domain, its users' domains and its link to their XMPP server. The FederationPeers of its namespace are its peers."
        properties:
          spec:
            description: >-
              What the service is called, whose users are ours, and how it attaches to the
              users' server.
            properties:
              admins:
                default: []
                description: |-
                  Bare JIDs of people who run the service: owners of every room, with commands for all of them in their clients. 64 at
                  most.
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              allowedRooms:
                description: "Which namespaces may put rooms into this service. Default: only its own."
                nullable: true
                properties:
                  namespaces:
                    description: "Namespaces of FederatedRooms. Default: the service's own."
                    nullable: true
                    properties:
                      from:
                        default: Same
                        description: "Same: the service's own namespace (default). All: every namespace. Selector is deprecated and refused."
                        enum:
                        - Same
                        - All
                        - Selector
                        type: string
                      selector:
                        description: "Deprecated and refused: use from: Same or All."
                        nullable: true
                        properties:
                          matchLabels:
                            additionalProperties:
                              maxLength: 1024
                              type: string
                            default: {}
                            description: Labels that an object must have. At most 16.
                            maxProperties: 16
                            type: object
                        type: object
                    type: object
                type: object
              archive:
                description: "How much of what was said is kept, for rooms that do not say. Default: 10000 messages and 32 MiB of each room."
                nullable: true
                properties:
                  enabled:
                    description: >-
                      Whether whoever may enter a room may read what was said there (XEP-0313).
                      Default true.
                    nullable: true
                    type: boolean
                  maxAge:
                    description: >-
                      Messages older than this duration are deleted, such as 30d or 1h30m. 1h to
                      3650d, or 0 for no limit. Default 0.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                  maxBytes:
                    description: |-
                      The approximate size of each room in the store beyond which the oldest messages are deleted, in bytes or as a
                      quantity such as 10Mi. 100000 to 2000000000, or 0 for no limit. Default 33554432 (32Mi).
                    maxLength: 32
                    maximum: 2000000000.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                  maxMessages:
                    description: |-
                      The newest messages of each room that are kept; older ones are deleted. 1 to 100000000, or 0 for no bound.
                      Default 10000.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                type: object
              contacts:
                description: Whom users and people of other servers can write to. Clients show it (XEP-0157).
                nullable: true
                properties:
                  abuse:
                    default: []
                    description: For complaints. 8 URIs at most, such as mailto:abuse@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                  admin:
                    default: []
                    description: For whoever runs the service. 8 URIs at most, such as mailto:abuse@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                  feedback:
                    default: []
                    description: For praise and ideas. 8 URIs at most, such as mailto:abuse@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                  sales:
                    default: []
                    description: For offers. 8 URIs at most, such as mailto:abuse@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                  security:
                    default: []
                    description: For holes in its security. 8 URIs at most, such as mailto:abuse@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                  support:
                    default: []
                    description: For help. 8 URIs at most, such as mailto:abuse@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                type: object
              deletionPolicy:
                description: |-
                  Deprecated: use spec.deletionPolicy of each FederatedRoom. Deleting a MucService always leaves its
                  FederatedRooms in place, as Orphan did. Cascade is refused.
                enum:
                - Orphan
                - Cascade
                - null
                nullable: true
                type: string
              domain:
                description: |-
                  The domain of the rooms: a room is localpart@domain. Lower-case, A-label form. Immutable, because every
                  room's address ends in it: delete and re-create.
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                type: string
                x-kubernetes-validations:
                - message: "domain is immutable: delete and re-create"
                  rule: self == oldSelf
              homeDomains:
                description: |-
                  Domains of our own users. No FederationPeer may ever vouch for a user of one of them. At least one,
                  64 at most.
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                  type: string
                maxItems: 64
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              image:
                description: "Image of the pods. Default: the operator's."
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
              limits:
                description: >-
                  Size and rate limits for users and other servers. Sizes in bytes may be
                  quantities, such as 256Ki.
                nullable: true
                properties:
                  archiveQueriesPerMinute:
                    description: >-
                      Queries of archives by one user a minute, all rooms together. 1 to 1000000.
                      Default 1200.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  bytesPerSecond:
                    description: Bytes in the stanzas of one user a second. 1 to 1000000000. Default 131072.
                    maxLength: 32
                    maximum: 1000000000.0
                    minimum: 1.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                  invitationsPerMinute:
                    description: Invitations by one user a minute. 1 to 1000000. Default 60.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxHistoryBytes:
                    description: |-
                      Bytes of the messages that a room keeps in memory for newcomers, and that one newcomer is sent. 0 to 16777216.
                      Default 262144.
                    maxLength: 32
                    maximum: 16777216.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                  maxOccupants:
                    description: >-
                      Occupants of a room that does not say how many it takes. 1 to 10000. Default
                      10000.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxRooms:
                    description: "Deprecated and refused: use roomsOfUsers."
                    format: int32
                    maximum: 10000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxSessionsPerUser:
                    description: >-
                      Clients of one user that are in one room at the same time. 1 to 1000. Default
                      20.
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxStanzaBytes:
                    description: |-
                      Bytes of one stanza. 10000 to 458752 (Prosody takes 524288 from a component, and rooms
                      add to what they pass on). Default 262144.
                    maxLength: 32
                    maximum: 458752.0
                    minimum: 10000.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                  maxStanzaDepth:
                    description: Levels of elements in one stanza. 16 to 240. Default 64.
                    format: int32
                    maximum: 240.0
                    minimum: 16.0
                    nullable: true
                    type: integer
                  messagesPerSecond:
                    description: >-
                      Messages of one user a second, chat states and markers included. 1 to 1000000.
                      Default 20.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  nicksPerMinute:
                    description: Changes of nick by one user in one room a minute. 1 to 1000000. Default 10.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  notificationsPerMinute:
                    description: Notifications that one room sends in a minute. 1 to 1000000. Default 20000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  presencesPerMinute:
                    description: |-
                      Presences of one user a minute that are no leaves: joins, changes of nick and status. Of what counts by the
                      minute, a minute's worth may come at once. 1 to 1000000. Default 1200.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  roomsOfUsers:
                    description: |-
                      Rooms that users have made and that still exist, altogether. Each takes some hundred bytes of memory in every
                      node. 0 to 1000000. Default 10000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  roomsPerUser:
                    description: Rooms that one user has made and that still exist. 0 to 1000000. Default 100.
                    format: int32
                    maximum: 1000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  sentBytesPerSecond:
                    description: >-
                      Bytes of the stanzas of one user a second, times all who are sent them by a
                      room. 65536 to 2000000000. Default 2097152.
                    maxLength: 32
                    maximum: 2000000000.0
                    minimum: 65536.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                  stanzasPerSecond:
                    description: |-
                      Stanzas of one user a second, whatever they are; of this and the next two limits 15 seconds' worth may come at
                      once. 1 to 1000000. Default 200.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  subjectsPerMinute:
                    description: Changes of subjects by one user a minute. 1 to 1000000. Default 10.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  usersPerDomain:
                    description: >-
                      A domain that is not one of homeDomains may do as a whole what so many users
                      may. Peers are not counted. 1 to 1000000. Default 50.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              maintenanceUntil:
                description: |-
                  The service may be away until then, for maintenance: other Warren sites keep its people in shared rooms, marked as away,
                  instead of showing that they leave, for 24 hours at most. Set it shortly before: from then on any loss of the service counts
                  as this maintenance. A time that has passed calls it off.
                format: date-time
                nullable: true
                type: string
              networking:
                description: How other servers reach a service with transport.s2s.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    description: Annotations of the Service, such as those of external-dns. 16 at most.
                    maxProperties: 16
                    type: object
                  externalTrafficPolicy:
                    default: Cluster
                    description: |-
                      With LoadBalancer. Cluster: any node takes connections (default). Local: nodes with a pod, which then sees where they
                      come from.
                    enum:
                    - Cluster
                    - Local
                    type: string
                  ipFamilyPolicy:
                    default: SingleStack
                    description: SingleStack (default), PreferDualStack, RequireDualStack.
                    enum:
                    - SingleStack
                    - PreferDualStack
                    - RequireDualStack
                    type: string
                  proxyProtocol:
                    description: |-
                      Deprecated: use externalTrafficPolicy: Local to preserve source addresses. false has no effect, and true is
                      refused.
                    nullable: true
                    type: boolean
                  serviceType:
                    default: ClusterIP
                    description: "ClusterIP: from inside the cluster (default). LoadBalancer: from outside."
                    enum:
                    - ClusterIP
                    - LoadBalancer
                    type: string
                type: object
              podTemplate:
                description: "What else pods need: tolerations, image pull secrets, environment variables and more."
                nullable: true
                properties:
                  affinity:
                    description: Which machines, and which neighbours, are preferred or needed.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    description: Annotations of the pods. 16 at most.
                    maxProperties: 16
                    type: object
                  env:
                    default: []
                    description: |-
                      Environment variables of muc-node, such as WARREN_LOG, WARREN_TTL or WARREN_RECONNECT_MAX; those that the
                      operator sets are refused. 32 at most.
                    items:
                      description: An environment variable.
                      properties:
                        name:
                          description: Its name.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                          type: string
                        value:
                          description: Its value. Whoever may read the MucService reads it.
                          maxLength: 4096
                          type: string
                      required:
                      - name
                      - value
                      type: object
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  imagePullSecrets:
                    default: []
                    description: Secrets of the same namespace with which the image is pulled. 8 at most.
                    items:
                      description: A Secret by its name.
                      properties:
                        name:
                          description: Its name.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 8
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  nodeSelector:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    description: Labels that a machine must have. 16 at most.
                    maxProperties: 16
                    type: object
                  priorityClassName:
                    description: Name of the PriorityClass.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  tolerations:
                    default: []
                    description: Taints of machines that do not matter. 32 at most.
                    items:
                      description: A taint that does not matter.
                      properties:
                        effect:
                          description: "NoSchedule, PreferNoSchedule or NoExecute. Default: any."
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          - null
                          nullable: true
                          type: string
                        key:
                          description: "Key of the taint. Default: any."
                          maxLength: 317
                          nullable: true
                          type: string
                        operator:
                          description: Equal (default) or Exists.
                          enum:
                          - Equal
                          - Exists
                          - null
                          nullable: true
                          type: string
                        tolerationSeconds:
                          description: "With NoExecute: seconds until the pod is evicted all the same. Default: never."
                          format: int32
                          maximum: 2000000000.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        value:
                          description: Value of the taint.
                          maxLength: 63
                          nullable: true
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                type: object
              replicas:
                description: |-
                  Number of pods, 0 to 1000. With transport.s2s they share the rooms; with transport.component one serves and the others stand by.
                  Default: one, unless an autoscaler says otherwise.
                format: int32
                maximum: 1000.0
                minimum: 0.0
                nullable: true
                type: integer
              resources:
                description: "Processor time and memory of each pod. Default: 100m and 128Mi are requested, and there are no bounds."
                nullable: true
                properties:
                  limits:
                    description: What a pod may use.
                    nullable: true
                    properties:
                      cpu:
                        description: Processors, such as 500m or 2.
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                      memory:
                        description: Bytes, such as 512Mi or 2Gi.
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    description: What a pod is promised.
                    nullable: true
                    properties:
                      cpu:
                        description: Processors, such as 500m or 2.
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                      memory:
                        description: Bytes, such as 512Mi or 2Gi.
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                    type: object
                type: object
              roomCreation:
                default: HomeUsers
                description: |-
                  Who may make rooms that no FederatedRoom declares, by joining them. HomeUsers: users of homeDomains (default).
                  Anybody: users of all servers. Nobody: all rooms are declared.
                enum:
                - Nobody
                - HomeUsers
                - Anybody
                - null
                nullable: true
                type: string
              statusDetail:
                description: "Deprecated: use the metrics of the nodes. Transitions has no effect, and Sampled is refused."
                enum:
                - Transitions
                - Sampled
                - null
                nullable: true
                type: string
              store:
                description: |-
                  Where the pods keep everything. Default: the operator runs no pods, and configures those that stand behind
                  the service's control Service, whoever runs them.
                nullable: true
                properties:
                  postgres:
                    description: A PostgreSQL database, for a service of any number of pods.
                    nullable: true
                    properties:
                      dsnSecretRef:
                        description: "How it is reached: postgres://user:password@host/database?sslmode=verify-full."
                        properties:
                          key:
                            description: >-
                              Key in its `data` or `stringData`. The value is text without a line break at
                              its end.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: Name of the Secret, in the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                    required:
                    - dsnSecretRef
                    type: object
                  sqlite:
                    description: A file on a volume, for a service of one pod.
                    nullable: true
                    properties:
                      claimName:
                        description: |-
                          Name of the PersistentVolumeClaim that holds the file, in the same namespace. It is not made and not deleted
                          for you.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - claimName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: say exactly one of sqlite and postgres
                  rule: has(self.sqlite) != has(self.postgres)
              timers:
                description: |-
                  Waiting times. The defaults suit servers on the internet; shorter ones find faults sooner and take slow
                  servers for broken ones.
                nullable: true
                properties:
                  domainGrace:
                    description: Occupants behind a path that is Down stay for so long. Default 10m; 0s to 24h.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                  liveness:
                    description: |-
                      Silence of the component link after which it is probed; unanswered for as long again, it counts as lost.
                      Default 30s; 100ms to 10m.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                  pingIdle:
                    description: >-
                      An idle path is pinged once, so long after its last stanza. Default 2s; 100ms
                      to 10m.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                  pingInterval:
                    description: Pings of a busy path come no closer together than this. Default 1s; 100ms to 1m.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                  suspectAfter:
                    description: >-
                      A ping that is unanswered for so long makes its path Suspect. Default 35s; 1s
                      to 10m.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                type: object
              tls:
                description: |-
                  Certificates between the operator and the pods, and between pods. Default: with store the operator makes and renews
                  them; without it pods are reached at loopback addresses only, and if the operator allows that.
                nullable: true
                properties:
                  secretName:
                    description: |-
                      Name of a Secret in the same namespace with tls.crt, tls.key and ca.crt, as cert-manager makes it. The
                      certificate names the host NAME-control.NAMESPACE.svc and is for servers and clients.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - secretName
                type: object
              transport:
                description: How the service reaches the XMPP world.
                properties:
                  component:
                    description: >-
                      As a component (XEP-0114) of one XMPP server, which then speaks to all other
                      servers.
                    nullable: true
                    properties:
                      host:
                        description: Host name or IP address of the server.
                        maxLength: 253
                        minLength: 1
                        type: string
                      port:
                        description: "Port of the server's component listener, 1 to 65535. Customary: 5347 (Prosody), 8888 (ejabberd)."
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        type: integer
                      secretRef:
                        description: The secret that the server knows for this component.
                        properties:
                          key:
                            description: >-
                              Key in its `data` or `stringData`. The value is text without a line break at
                              its end.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: Name of the Secret, in the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                    required:
                    - host
                    - port
                    - secretRef
                    type: object
                  s2s:
                    description: As a server of its own, with streams to all other servers (RFC 6120).
                    nullable: true
                    properties:
                      blocked:
                        default: []
                        description: Domains that nothing is taken from and nothing is sent to. 1000 at most.
                        items:
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                          type: string
                        maxItems: 1000
                        type: array
                        x-kubernetes-list-type: set
                      deniedNetworks:
                        description: |-
                          Networks, in CIDR notation, that the service never connects to when another server's DNS records point there. The
                          endpoints of a FederationPeer are exempt. A list replaces the default, and an empty list denies nothing. Default: the
                          link-local networks 169.254.0.0/16 and fe80::/10.
                        items:
                          maxLength: 64
                          minLength: 1
                          type: string
                        maxItems: 256
                        nullable: true
                        type: array
                      mechanisms:
                        default: []
                        description: "How servers may prove who they are. Default: both."
                        items:
                          description: "External: by certificate (XEP-0178). Dialback: by asking back (XEP-0220)."
                          enum:
                          - External
                          - Dialback
                          type: string
                        maxItems: 2
                        type: array
                        x-kubernetes-list-type: set
                      requireTls:
                        description: Whether streams without TLS are refused. Default true.
                        nullable: true
                        type: boolean
                      tls:
                        description: |-
                          The certificate that other servers are shown. Needed with store, unless requireTls is false; nodes that you run yourself
                          are told by --s2s-cert.
                        nullable: true
                        properties:
                          secretName:
                            description: >-
                              Name of a Secret in the same namespace with tls.crt and tls.key for the
                              service's domain, as cert-manager makes it.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - secretName
                        type: object
                    type: object
                type: object
                x-kubernetes-validations:
                - message: say exactly one of component and s2s
                  rule: has(self.component) != has(self.s2s)
            required:
            - domain
            - homeDomains
            - transport
            type: object
            x-kubernetes-validations:
            - message: "a service on SQLite has one pod at most: write replicas: 1, or store.postgres"
              rule: "!has(self.store) || !has(self.store.sqlite) || !has(self.replicas) || self.replicas <= 1"
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?"
                reason: Pending
                status: Unknown
                type: Ready
            description: What the operator says of a MucService.
            nullable: true
            properties:
              conditions:
                default: []
                description: Accepted, Programmed, Available, Degraded, Ready, and Paused while it is.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              database:
                description: "Where the rooms are kept: a volume, or digits that are others when the database is another one."
                maxLength: 1024
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that this status is about.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              peersConnected:
                description: "Deprecated and never set: use status.peers of each FederatedRoom."
                format: int32
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
              readyReplicas:
                description: Pods that are ready.
                format: int32
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
              replicas:
                description: Pods that there are.
                format: int32
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
              rooms:
                description: How many rooms there are.
                nullable: true
                properties:
                  accepted:
                    description: Those that are accepted.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                  programmed:
                    description: Those that the pods have.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                  total:
                    description: FederatedRooms that name the service.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                required:
                - accepted
                - programmed
                - total
                type: object
              selector:
                description: Labels of the pods, as autoscalers read them.
                maxLength: 1024
                nullable: true
                type: string
              shards:
                description: "Deprecated and never set: use the metric warren_shards_owned."
                nullable: true
                properties:
                  owned:
                    description: Shards with an owner.
                    format: int32
                    maximum: 4096.0
                    minimum: 0.0
                    type: integer
                  total:
                    description: All shards.
                    format: int32
                    maximum: 4096.0
                    minimum: 0.0
                    type: integer
                  unowned:
                    description: Shards without an owner.
                    format: int32
                    maximum: 4096.0
                    minimum: 0.0
                    type: integer
                required:
                - owned
                - total
                - unowned
                type: object
              storeReachable:
                description: "Deprecated and never set: use the condition Available."
                nullable: true
                type: boolean
              updatedReplicas:
                description: Pods of the newest template.
                format: int32
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: MucService
        type: object
        x-kubernetes-validations:
        - message: "metadata.name may have 63 characters at most: it is used in labels"
          rule: self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
