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
        description: "MucService is one chat room service: its domain, its users' domains and its link to their XMPP server. The FederationPeers of its namespace are its peers. Unstable until the first release."
        properties:
          spec:
            description: >-
              What the service is called, whose users are ours, and how it attaches to the
              users' server.
            properties:
              admins:
                default: []
                description: >-
                  Bare JIDs of people who may do everything in every room. 64 at most. Refused as
                  NotSupportedYet.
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
                        description: "Same: the service's own namespace (default). All: every namespace. Selector: refused as NotSupportedYet."
                        enum:
                        - Same
                        - All
                        - Selector
                        type: string
                      selector:
                        description: "With from: Selector: labels that a namespace must have."
                        nullable: true
                        properties:
                          matchLabels:
                            additionalProperties:
                              maxLength: 1024
                              type: string
                            default: {}
                            description: Names and values. 1 to 16.
                            maxProperties: 16
                            type: object
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: "selector goes with from: Selector, and only with that"
                      rule: has(self.selector) == (self.from == 'Selector')
                type: object
              archive:
                description: "The archive that clients may query (XEP-0313). Default: none. enabled: true is refused as NotSupportedYet."
                nullable: true
                properties:
                  enabled:
                    default: false
                    description: Whether there is one. Default false; true is refused as NotSupportedYet.
                    type: boolean
                  maxAge:
                    description: "Older messages are deleted. 1h to 3650d. Default: none is. Refused as NotSupportedYet."
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                type: object
              deletionPolicy:
                description: |-
                  What deleting the service does while rooms refer to it. Default: it waits until there are none. Orphan: the
                  rooms' objects stay, without a service. Cascade: refused as NotSupportedYet.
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
                description: Limits that users and peers meet. Refused as NotSupportedYet.
                nullable: true
                properties:
                  maxOccupants:
                    description: "Occupants of a room that does not say. 1 to 10000. Default: no bound."
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxRooms:
                    description: "Rooms of the service. 1 to 10000000. Default: no bound."
                    format: int32
                    maximum: 10000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxStanzaBytes:
                    description: Size of a stanza in bytes. 10000 to 524288. Default 262144.
                    format: int32
                    maximum: 524288.0
                    minimum: 10000.0
                    nullable: true
                    type: integer
                  maxStanzaDepth:
                    description: Levels of elements in a stanza. 16 to 256. Default 64.
                    format: int32
                    maximum: 256.0
                    minimum: 16.0
                    nullable: true
                    type: integer
                type: object
              networking:
                description: "How other servers reach the service. Refused as NotSupportedYet: a component is not reached from outside."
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
                    description: "Cluster: any node takes connections (default). Local: nodes with a pod, which then sees clients' addresses."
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
                    default: false
                    description: >-
                      Whether the load balancer tells clients' addresses by the PROXY protocol.
                      Default false.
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
                description: >-
                  Anything else that pods need, merged into their template. Refused as
                  NotSupportedYet.
                nullable: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replicas:
                description: "Number of pods, 0 to 1000. Default: one, unless an autoscaler says otherwise."
                format: int32
                maximum: 1000.0
                minimum: 0.0
                nullable: true
                type: integer
              resources:
                description: "Processor time and memory of each pod. Default: no bounds."
                nullable: true
                properties:
                  limits:
                    description: What a pod may use.
                    nullable: true
                    properties:
                      cpu:
                        description: Processors, such as 500m or 2.
                        maxLength: 20
                        minLength: 1
                        nullable: true
                        pattern: ^[0-9]+(\.[0-9]+)?m?$
                        type: string
                      memory:
                        description: Bytes, such as 512Mi or 2Gi.
                        maxLength: 20
                        minLength: 1
                        nullable: true
                        pattern: ^[0-9]+(\.[0-9]+)?(k|M|G|T|Ki|Mi|Gi|Ti)?$
                        type: string
                    type: object
                  requests:
                    description: What a pod is promised.
                    nullable: true
                    properties:
                      cpu:
                        description: Processors, such as 500m or 2.
                        maxLength: 20
                        minLength: 1
                        nullable: true
                        pattern: ^[0-9]+(\.[0-9]+)?m?$
                        type: string
                      memory:
                        description: Bytes, such as 512Mi or 2Gi.
                        maxLength: 20
                        minLength: 1
                        nullable: true
                        pattern: ^[0-9]+(\.[0-9]+)?(k|M|G|T|Ki|Mi|Gi|Ti)?$
                        type: string
                    type: object
                type: object
              roomCreation:
                default: Nobody
                description: |-
                  Who may make rooms that no FederatedRoom declares. Nobody (default). HomeUsers, Anybody: refused as
                  NotSupportedYet.
                enum:
                - Nobody
                - HomeUsers
                - Anybody
                type: string
              statusDetail:
                default: Transitions
                description: "What status says of rooms. Transitions: what changes seldom (default). Sampled: refused as NotSupportedYet."
                enum:
                - Transitions
                - Sampled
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
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                  liveness:
                    description: |-
                      Silence of the component link after which it is probed; unanswered for as long again, it counts as lost.
                      Default 30s; 100ms to 10m.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                  pingIdle:
                    description: >-
                      An idle path is pinged once, so long after its last stanza. Default 2s; 100ms
                      to 10m.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                  pingInterval:
                    description: Pings of a busy path come no closer together than this. Default 1s; 100ms to 1m.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                  suspectAfter:
                    description: >-
                      A ping that is unanswered for so long makes its path Suspect. Default 35s; 1s
                      to 10m.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                type: object
              tls:
                description: |-
                  Certificates between the operator and the pods, and between pods. Required with store; without it pods are
                  reached at loopback addresses only, and if the operator allows that.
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
                    description: >-
                      As a server of its own, with streams to all other servers (RFC 6120). Refused
                      as NotSupportedYet.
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
            - message: "pods that the operator runs need tls.secretName: configuration travels to them over mTLS"
              rule: "!has(self.store) || has(self.tls)"
          status:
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
              observedGeneration:
                description: Generation of the spec that this status is about.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              peersConnected:
                description: Peers that at least one room is joined with. Not filled in yet.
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
                description: How many 4096ths of the rooms have an owner. Not filled in yet.
                nullable: true
                properties:
                  owned:
                    description: Those with an owner.
                    format: int32
                    maximum: 4096.0
                    minimum: 0.0
                    type: integer
                  total:
                    description: All.
                    format: int32
                    maximum: 4096.0
                    minimum: 0.0
                    type: integer
                  unowned:
                    description: Those without.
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
                description: Whether the pods reach the store. Not filled in yet.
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
