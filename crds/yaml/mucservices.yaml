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
    - jsonPath: .status.copies
      name: Copies
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Degraded")].status
      name: Degraded
      type: string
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
    name: v1
    schema:
      openAPIV3Schema:
        description: "MucService describes an XMPP group chat service: its domain, its transport and its pods. It may federate with the FederationPeers in its namespace."
        properties:
          spec:
            description: "The desired state of the service: its domain, its users' domains and its connection to the XMPP network."
            properties:
              admins:
                default: []
                description: |-
                  The bare JIDs of the service administrators. They are owners of every room, and can run service-wide commands
                  from their clients. At most 64 entries.
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - message: "not the address of a user: write user@domain"
                    rule: self.matches(r'^[^\s"&\x27/:<>@]+@[^@/]+$')
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              allowedRooms:
                description: "Restricts which FederatedRooms may use this service. Default: only those in the service's namespace."
                nullable: true
                properties:
                  handovers:
                    description: |-
                      Existing rooms that another namespace may declare. Otherwise it gets only new rooms, and those that it has
                      declared last. An entry can be deleted once the FederatedRoom is Ready. At most 1000 entries.
                    items:
                      description: Permission for a namespace to declare a room that it has not created.
                      properties:
                        namespace:
                          description: >-
                            The namespace that gets the room with its archive. It must be allowed to use
                            that name.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        room:
                          description: The room's localpart.
                          maxLength: 256
                          minLength: 1
                          pattern: ^[^\x00-\x20"&'/:<>@\x7F]+$
                          type: string
                      required:
                      - namespace
                      - room
                      type: object
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-map-keys:
                    - room
                    x-kubernetes-list-type: map
                  namespaces:
                    description: "The namespaces whose FederatedRooms may use the service. Default: the service's own namespace."
                    nullable: true
                    properties:
                      from:
                        default: Same
                        description: |-
                          Same (default): only the service's own namespace, and the tenants. All: every namespace, with any unused name
                          and any peer.
                        enum:
                        - Same
                        - All
                        type: string
                      selector:
                        description: "Removed: use tenants."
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
                    x-kubernetes-validations:
                    - message: "selector has been removed: list the namespaces in tenants"
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() || (!has(self.selector))
                    - message: "selector has been removed: list the namespaces in tenants"
                      rule: (!has(self.selector)) || !(!has(oldSelf.selector))
                  tenants:
                    description: |-
                      Further namespaces that may use the service, each with its room names and permissions. Cannot be combined with
                      namespaces.from: All. At most 1000 entries.
                    items:
                      description: What the FederatedRooms of one namespace may do.
                      properties:
                        allSites:
                          description: Whether its rooms may set federation.allSites. Default false.
                          nullable: true
                          type: boolean
                        bookmarkForEverybody:
                          description: Whether its rooms may appear in the bookmarks of every account. Default false.
                          nullable: true
                          type: boolean
                        equalSites:
                          description: Whether its rooms may set federation.equalSites. Default false.
                          nullable: true
                          type: boolean
                        maxArchiveBytes:
                          description: |-
                            The default and the highest value of archive.maxBytes for each of its rooms. 100000 to 2000000000, or 0 for no
                            limit. Default: archive.maxBytes of the service.
                          maxLength: 32
                          maximum: 2000000000.0
                          minimum: 0.0
                          nullable: true
                          pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                          x-kubernetes-int-or-string: true
                        namespace:
                          description: The tenant's namespace.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        peers:
                          description: |-
                            The FederationPeers that its rooms may name in uplink and downlinks. A peer's rooms.all never includes a
                            tenant's room. At most 64 entries. Default: none.
                          items:
                            maxLength: 63
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: set
                        rooms:
                          description: |-
                            The localparts that its rooms may have, and may join on a peer. A final * matches any rest. Users cannot create
                            such rooms, and no two tenants may have a name in common. 1 to 64 entries. Default: NAMESPACE and NAMESPACE-*.
                          items:
                            maxLength: 256
                            minLength: 1
                            pattern: ^[^\x00-\x20"&'/:<>@\x7F%*]+\*?$
                            type: string
                          maxItems: 64
                          minItems: 1
                          nullable: true
                          type: array
                          x-kubernetes-list-type: set
                      required:
                      - namespace
                      type: object
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-map-keys:
                    - namespace
                    x-kubernetes-list-type: map
                type: object
                x-kubernetes-validations:
                - message: "All would let every other namespace use the tenants' names: write from: Same, or delete the tenants"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (self.?namespaces.?from.orValue('') != 'All' ||
                    !has(self.tenants) || self.tenants.size() == 0)
                - message: "All would let every other namespace use the tenants' names: write from: Same, or delete the tenants"
                  rule: >-
                    (self.?namespaces.?from.orValue('') != 'All' || !has(self.tenants) ||
                    self.tenants.size() == 0) || !(oldSelf.?namespaces.?from.orValue('') != 'All' ||
                    !has(oldSelf.tenants) || oldSelf.tenants.size() == 0)
              archive:
                description: "The archive and retention settings for rooms that do not set their own. Default: all messages are retained."
                nullable: true
                properties:
                  enabled:
                    description: >-
                      Whether users who may enter a room may also query its archive (XEP-0313).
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
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1h to 3650d, or 0 for no limit"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 3599999000000 && n <= 315360000000000000 || double(n) == 0.0)"
                  maxBytes:
                    description: |-
                      The approximate size of each room in the store beyond which the oldest messages are deleted, in bytes or as a
                      quantity such as 10Mi. 100000 to 2000000000, or 0 for no limit. Default 0.
                    maxLength: 32
                    maximum: 2000000000.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 100000 to 2000000000, or 0 for no limit"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 100000.0 && n <= 2000000000.5 || double(n) == 0.0)"
                  maxMessages:
                    description: |-
                      The number of messages retained for each room. Older messages are deleted. 1 to 100000000, or 0 for no limit.
                      Default 0.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                type: object
              backup:
                description: "Makes the nodes report a backup that is overdue. This field schedules no backups. Default: no report."
                nullable: true
                properties:
                  maxAge:
                    description: |-
                      The status has the problem BackupTooOld if no backup has succeeded for this long, such as 26h for daily backups.
                      1s to 365d.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1s to 365d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 31536000000000000)"
                required:
                - maxAge
                type: object
              clients:
                description: |-
                  Lets users connect to the service directly, with a browser or an XMPP client, so that they need no account on
                  another server. Default: the service accepts no clients.
                nullable: true
                properties:
                  accountsSecretRef:
                    description: |-
                      The Secret key that lists local accounts, one on each line, as name:password or name(group,group):password. At
                      most 500 accounts. Only salted hashes of the passwords are stored in the database.
                    nullable: true
                    properties:
                      key:
                        description: >-
                          The key in the Secret's `data` or `stringData`. A password or token must not
                          end with a line break.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: The name of the Secret, in the same namespace.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - key
                    - name
                    type: object
                  adminGroup:
                    description: |-
                      The group whose members are service administrators, like the users in spec.admins. It also turns on the pages at
                      /admin, where all service administrators can create accounts and reset passwords. Default: no group and no pages.
                    maxLength: 256
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "not a valid name: remove control characters and surrounding spaces"
                      rule: "!self.matches('^ | $|[[:cntrl:]]')"
                  allowedOrigins:
                    default: []
                    description: |-
                      The origins of other websites that may open WebSockets, such as `https://intranet.example.org`. At most 64
                      entries. Default: only publicUrl may.
                    items:
                      maxLength: 512
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not an origin: write a scheme and a host without a path or wildcards, such as https://intranet.example.org"
                        rule: self.contains(':') && !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  browserCache:
                    description: |-
                      Whether the web client keeps recent and unsent messages in the browser, so that it works offline. Set it to
                      false for shared computers. Default true.
                    nullable: true
                    type: boolean
                  conversations:
                    description: |-
                      Whether users may start private conversations and write in them. With false, existing conversations stay
                      readable. Default true.
                    nullable: true
                    type: boolean
                  domain:
                    description: >-
                      The domain of the users' addresses. It must be one of homeDomains, and no other
                      XMPP server may serve it.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                    type: string
                  firstAdminLink:
                    description: |-
                      The sign-up link that `muc-node init` has printed. It creates one member of adminGroup, unless the site already
                      has an administrator's account.
                    nullable: true
                    properties:
                      expires:
                        description: The time from which the link is invalid.
                        format: date-time
                        type: string
                      tokenSha256:
                        description: The hash of the link's last path segment. It is not secret.
                        maxLength: 64
                        minLength: 64
                        pattern: ^[0-9a-f]+$
                        type: string
                    required:
                    - expires
                    - tokenSha256
                    type: object
                  guests:
                    description: |-
                      Who may log in without an account. Disabled (default): no guests. Invited: guests who have a guest link. Open:
                      any client that can reach the service.
                    enum:
                    - Disabled
                    - Invited
                    - Open
                    - null
                    nullable: true
                    type: string
                  limits:
                    description: >-
                      Limits for connections, accounts and webhooks. Sizes in bytes may be
                      quantities, such as 256Ki.
                    nullable: true
                    properties:
                      accountDataBytes:
                        description: |-
                          The maximum size of one account's bookmarks, profile and other stored data. 1024 to 16777216. Default 1048576
                          (1Mi).
                        maxLength: 32
                        maximum: 16777216.0
                        minimum: 1024.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a size from 1Ki to 16Mi"
                          rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 16777216.5)"
                      inputBytesPerSecond:
                        description: >-
                          The rate at which a node reads from one connection. 1024 to 1000000000. Default
                          65536.
                        maxLength: 32
                        maximum: 1000000000.0
                        minimum: 1024.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a size from 1Ki to 1000000000"
                          rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 1000000000.5)"
                      loginFailuresPerMinute:
                        description: >-
                          The rate limit for failed logins, for each address and for each account. 1 to
                          1000000. Default 10.
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxConnections:
                        description: >-
                          The maximum number of authenticated connections on one node. 1 to 1000000.
                          Default 20000.
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        description: >-
                          The maximum number of invitations and mentions that are stored for an offline
                          user. 1 to 10000. Default 100.
                        format: int32
                        maximum: 10000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxRoomsPerSession:
                        description: >-
                          The maximum number of rooms that one session may be in. 1 to 100000. Default
                          1000.
                        format: int32
                        maximum: 100000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionsPerAccount:
                        description: >-
                          The maximum number of sessions of one account on one node. 1 to 1000. Default
                          16.
                        format: int32
                        maximum: 1000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxUnauthenticated:
                        description: >-
                          The maximum number of connections on one node that have not logged in yet. 1 to
                          1000000. Default 10240.
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxUnauthenticatedPerAddress:
                        description: >-
                          The maximum number of those connections from one address. 1 to 1000000. Default
                          64.
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      outputQueueBytes:
                        description: |-
                          The maximum size of the output that a client has not read or acknowledged. A client that exceeds it is
                          disconnected. 65536 to 1000000000. Default 8388608 (8Mi).
                        maxLength: 32
                        maximum: 1000000000.0
                        minimum: 65536.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a size from 64Ki to 1000000000"
                          rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 65536.0 && n <= 1000000000.5)"
                      webhookBodyBytes:
                        description: >-
                          The maximum size of the body of a webhook request. 1024 to 16777216. Default
                          4194304 (4Mi).
                        maxLength: 32
                        maximum: 16777216.0
                        minimum: 1024.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a size from 1Ki to 16Mi"
                          rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 16777216.5)"
                      webhookPostsPerMinute:
                        description: |-
                          The rate limit for one webhook on one node. Notifications of Alertmanager and Grafana are exempt. 1 to 1000000.
                          Default 60.
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                    type: object
                  listAccounts:
                    description: |-
                      Whether users may search the names and addresses of all accounts, to invite them. Guests never may, and are not
                      listed. Default false.
                    nullable: true
                    type: boolean
                  loginTimeout:
                    description: >-
                      The time that a connection has to log in, without the time that it waits for
                      the node. 1s to 10m. Default 30s.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1s to 10m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 600000000000)"
                  networking:
                    description: The Kubernetes Services through which clients connect.
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          maxLength: 1024
                          type: string
                        default: {}
                        description: >-
                          Annotations to add to the Service NAME-clients, for example for external-dns.
                          At most 16 entries.
                        maxProperties: 16
                        type: object
                      externalTrafficPolicy:
                        default: Cluster
                        description: |-
                          How a NodePort or LoadBalancer Service routes connections. Cluster (default): through any Kubernetes node, so
                          clients share the limits of that node's address. Local: only through nodes that run a pod, which preserves source
                          addresses.
                        enum:
                        - Cluster
                        - Local
                        type: string
                      ipFamilyPolicy:
                        default: SingleStack
                        description: "The IP family policy of both Services: SingleStack (default), PreferDualStack or RequireDualStack."
                        enum:
                        - SingleStack
                        - PreferDualStack
                        - RequireDualStack
                        type: string
                      loadBalancerClass:
                        description: |-
                          The implementation of a LoadBalancer Service, such as service.k8s.aws/nlb. Kubernetes cannot change it, so delete
                          the Service after a change, and the operator creates it again. Default: the cluster's own.
                        maxLength: 317
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        description: |-
                          The networks, in CIDR notation, that may connect to a LoadBalancer Service, if its implementation supports that.
                          At most 256 entries. Default: any source may connect.
                        items:
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
                            rule: isCIDR(self)
                        maxItems: 256
                        type: array
                      nodePorts:
                        description: |-
                          The ports on the Kubernetes nodes, for NodePort and LoadBalancer. They must be in the cluster's node port range.
                          Default: Kubernetes chooses them.
                        nullable: true
                        properties:
                          http:
                            description: The node port for port 80, which exists only if requireTls is false.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          https:
                            description: The node port for port 443.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          xmpp:
                            description: The node port for port 5222, XMPP with STARTTLS.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          xmpps:
                            description: The node port for port 5223, XMPP with direct TLS.
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                        type: object
                      serviceType:
                        default: ClusterIP
                        description: |-
                          The type of the Service NAME-clients. ClusterIP (default): reachable only inside the cluster. NodePort: also
                          reachable on ports of every Kubernetes node. LoadBalancer: also reachable through a load balancer.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                      web:
                        description: >-
                          The ClusterIP Service NAME-web, which serves plain HTTP on port 80 to a proxy
                          that terminates TLS.
                        nullable: true
                        properties:
                          allowedNamespaces:
                            default: []
                            description: |-
                              The namespaces whose pods the NetworkPolicy lets connect with plain HTTP, such as those of the ingress controller
                              and of Alertmanager. At most 32 entries. Default: any source may connect.
                            items:
                              maxLength: 63
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                            maxItems: 32
                            type: array
                            x-kubernetes-list-type: set
                          annotations:
                            additionalProperties:
                              maxLength: 1024
                              type: string
                            default: {}
                            description: >-
                              Annotations to add to the Service, for example for an ingress controller. At
                              most 16 entries.
                            maxProperties: 16
                            type: object
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (self.serviceType == 'LoadBalancer' ||
                        !has(self.loadBalancerClass) && self.?loadBalancerSourceRanges.orValue([]).size() == 0)
                    - message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
                      rule: >-
                        (self.serviceType == 'LoadBalancer' || !has(self.loadBalancerClass) &&
                        self.?loadBalancerSourceRanges.orValue([]).size() == 0) || !(oldSelf.serviceType ==
                        'LoadBalancer' || !has(oldSelf.loadBalancerClass) &&
                        oldSelf.?loadBalancerSourceRanges.orValue([]).size() == 0)
                  notifications:
                    description: "Push notifications, which reach users who have no client open. They need publicUrl. Default: none."
                    nullable: true
                    properties:
                      caSecretRef:
                        description: "The Secret key that holds the CA certificates (PEM) for verifying ntfy and pushOrigins. Default: the public CAs."
                        nullable: true
                        properties:
                          key:
                            description: >-
                              The key in the Secret's `data` or `stringData`. A password or token must not
                              end with a line break.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret, in the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      contact:
                        description: |-
                          The address at which a Web Push service can reach you, such as mailto:ops@example.org or https://example.org.
                          Apple refuses private names. Default: https://warren.chat.
                        maxLength: 256
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "not a public address: write one such as mailto:ops@example.org or https://example.org"
                          rule: self.matches('^(mailto:[!-~]*@|https://)[!-~]*$') && self.contains('.')
                      ntfy:
                        description: The ntfy server that users may subscribe to. It needs no Internet access.
                        nullable: true
                        properties:
                          includeText:
                            description: |-
                              Whether notifications contain the message's text, which the server can then read. They always name the author
                              and the room. Default false.
                            nullable: true
                            type: boolean
                          publicUrl:
                            description: "The address at which phones reach the server. Default: url."
                            maxLength: 512
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                              rule: >-
                                self.matches(r'(?i)^\s*https?:') &&
                                !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                          tokenSecretRef:
                            description: |-
                              The Secret key that holds an access token with write access to the topics `warren-*`. Default: the nodes post
                              anonymously.
                            nullable: true
                            properties:
                              key:
                                description: >-
                                  The key in the Secret's `data` or `stringData`. A password or token must not
                                  end with a line break.
                                maxLength: 253
                                minLength: 1
                                type: string
                              name:
                                description: The name of the Secret, in the same namespace.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                type: string
                            required:
                            - key
                            - name
                            type: object
                          url:
                            description: >-
                              The address to which the nodes post, without a topic, such as
                              `https://ntfy.example.org`.
                            maxLength: 512
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                              rule: >-
                                self.matches(r'(?i)^\s*https?:') &&
                                !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                        required:
                        - url
                        type: object
                      pushOrigins:
                        description: |-
                          Further Web Push services that browsers may use, such as `https://push.example.org`. Users can make the nodes
                          post to any path there. At most 16 entries.
                        items:
                          maxLength: 512
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                            rule: >-
                              self.matches(r'(?i)^\s*https?:') &&
                              !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                        maxItems: 16
                        type: array
                      webPush:
                        description: |-
                          Whether browsers may subscribe to Web Push. The nodes then post encrypted notifications to the push services of
                          Apple, Google, Microsoft and Mozilla. Default false.
                        nullable: true
                        type: boolean
                    type: object
                  oidc:
                    description: The OpenID Connect provider through which users log in.
                    nullable: true
                    properties:
                      admitAnyone:
                        description: |-
                          Admits all users of a provider at which anybody can register, such as Google or gitlab.com. Such a provider needs
                          this field, `allowedGroups` or `requiredClaims`. Default false.
                        nullable: true
                        type: boolean
                      allowedGroups:
                        description: |-
                          Only the members of one of these groups may log in, and stay logged in. At most 64 entries. Default: users need
                          no group.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not a valid name: remove control characters and surrounding spaces"
                            rule: "!self.matches('^ | $|[[:cntrl:]]')"
                        maxItems: 64
                        type: array
                      caSecretRef:
                        description: "The Secret key that holds the CA certificates (PEM) for verifying the provider. Default: the public CAs."
                        nullable: true
                        properties:
                          key:
                            description: >-
                              The key in the Secret's `data` or `stringData`. A password or token must not
                              end with a line break.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret, in the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      clientId:
                        description: The client id that the provider assigned to this service.
                        maxLength: 512
                        minLength: 1
                        type: string
                      clientSecretRef:
                        description: "The Secret key that holds the client secret. Default: the service is a public client."
                        nullable: true
                        properties:
                          key:
                            description: >-
                              The key in the Secret's `data` or `stringData`. A password or token must not
                              end with a line break.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret, in the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      groupsClaim:
                        description: The claim that lists the user's groups. Default groups.
                        maxLength: 256
                        minLength: 1
                        nullable: true
                        type: string
                      issuer:
                        description: >-
                          The issuer URL, exactly as it appears in the provider's tokens. It must use
                          HTTPS, except on a loopback address.
                        maxLength: 1024
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "not an HTTPS URL without a query: copy the issuer from the provider's /.well-known/openid-configuration"
                          rule: self.matches(r'(?i)^\s*(https:|http:/*(localhost|\d|\[))[^?#]*$')
                      outageGrace:
                        description: |-
                          How long logins and browser sessions stay valid while the provider is unreachable. A rejected refresh token is
                          retried for the same time, but at most 24h. 0s to 365d. Default 1h.
                        maxLength: 32
                        maximum: 0.0
                        minimum: 0.0
                        nullable: true
                        pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a duration from 0s to 365d"
                          optionalOldSelf: true
                          rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > -1000000 && n <= 31536000000000000)"
                      refreshInterval:
                        description: >-
                          How often each user's account and groups are checked with the provider. 1s to
                          24h. Default 5m.
                        maxLength: 32
                        maximum: 0.0
                        minimum: 0.0
                        nullable: true
                        pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a duration from 1s to 1d"
                          optionalOldSelf: true
                          rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 86400000000000)"
                      requiredClaims:
                        additionalProperties:
                          maxLength: 1024
                          type: string
                        description: |-
                          Only users who have all of these claims may log in, and stay logged in, such as `hd: example.org` for Google. A
                          claim must equal the value, or be a list that contains it. At most 16 entries.
                        maxProperties: 16
                        type: object
                      scopes:
                        description: |-
                          The scopes to request, in addition to openid. At most 32 entries. A list replaces the default: profile and
                          `offline_access`. The latter is omitted for a provider that does not support it.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not a scope: write one scope in each item"
                            rule: self.matches('^[!-~]+$')
                        maxItems: 32
                        nullable: true
                        type: array
                      tokenKeySecretRef:
                        description: |-
                          The Secret key that holds at least 32 random bytes, with which the pods encrypt refresh tokens. A change restarts
                          the pods, and users must log in again. Default: a key in the database. Kubernetes only.
                        nullable: true
                        properties:
                          key:
                            description: >-
                              The key in the Secret's `data` or `stringData`. A password or token must not
                              end with a line break.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret, in the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      usernameClaim:
                        description: >-
                          The claim that holds the user's name. Default `preferred_username`, or email if
                          the provider has no such claim.
                        maxLength: 256
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - clientId
                    - issuer
                    type: object
                  openTo:
                    description: |-
                      Further domains whose users may list, enter and read the rooms that are not members-only. `*.example.org` covers
                      all domains below example.org, and `*` every domain. At most 64 entries. Default: only the users of homeDomains,
                      those who arrive through a peer, and addresses with an affiliation in the room.
                    items:
                      maxLength: 253
                      minLength: 1
                      pattern: ^(\*|(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*)$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  proxy:
                    description: The load balancers and reverse proxies that report the address of each client.
                    nullable: true
                    properties:
                      protocol:
                        description: >-
                          Whether connections from trustedNetworks start with a PROXY protocol header.
                          Default false.
                        nullable: true
                        type: boolean
                      trustedNetworks:
                        default: []
                        description: |-
                          The networks of the proxies, in CIDR notation. The PROXY protocol and X-Forwarded-For are accepted only from
                          them. At most 256 entries.
                        items:
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
                            rule: >-
                              self.matches(r'^((\d+\.){3}\d+(/([0-2]?\d|3[0-2]))?|([[:xdigit:]]*:){2,}[[:xdigit:].]*(/\d+)?)$')
                        maxItems: 256
                        type: array
                    type: object
                    x-kubernetes-validations:
                    - message: "the PROXY protocol is enabled, but no proxy is trusted: list the load balancers in trustedNetworks"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (!self.?protocol.orValue(false) ||
                        self.trustedNetworks.size() > 0)
                    - message: "the PROXY protocol is enabled, but no proxy is trusted: list the load balancers in trustedNetworks"
                      rule: >-
                        (!self.?protocol.orValue(false) || self.trustedNetworks.size() > 0) ||
                        !(!oldSelf.?protocol.orValue(false) || oldSelf.trustedNetworks.size() > 0)
                  publicUrl:
                    description: |-
                      The address at which browsers reach the service, without a path, such as `https://chat.example.org`. It is the
                      base of the web client, the WebSocket endpoint, the OIDC redirect, the webhooks and the URLs of files. Required
                      with oidc or files.
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                      rule: >-
                        self.matches(r'(?i)^\s*https?:') &&
                        !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                  reconnectGrace:
                    description: |-
                      How long users remain in their rooms after their node has stopped, or their connection was lost and cannot be
                      resumed. A user who rejoins within this time is not seen to leave. 0s to 24h. Default 60s.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 0s to 1d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > -1000000 && n <= 86400000000000)"
                  requireTls:
                    description: Whether clients must negotiate TLS before they log in. Default true.
                    nullable: true
                    type: boolean
                  resumeTimeout:
                    description: |-
                      How long a client can resume its session after losing the connection (XEP-0198). 0s to 24h, where 0s disables
                      resumption. Default 60s.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 0s to 1d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > -1000000 && n <= 86400000000000)"
                  sessionLifetime:
                    description: How long a browser stays logged in after its last use. 1m to 365d. Default 7d.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1m to 365d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 59999000000 && n <= 31536000000000000)"
                  tls:
                    description: |-
                      The certificate that the pods present to clients. Without it, clients can connect only by WebSocket through a
                      proxy that terminates TLS, unless requireTls is false. Kubernetes only.
                    nullable: true
                    properties:
                      secretName:
                        description: |-
                          The name of a Secret in the same namespace that contains tls.crt and tls.key, such as one issued by cert-manager.
                          The certificate must be valid for clients.domain, and also for the host of publicUrl if browsers connect to the
                          pods without a proxy. The pods reload it after a renewal.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - secretName
                    type: object
                required:
                - domain
                type: object
                x-kubernetes-validations:
                - message: "oidc and notifications need publicUrl: set it to the address at which browsers reach the service"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (has(self.publicUrl) || !(has(self.oidc) ||
                    self.?notifications.?webPush.orValue(false) || self.?notifications.?ntfy.hasValue()))
                - message: "oidc and notifications need publicUrl: set it to the address at which browsers reach the service"
                  rule: >-
                    (has(self.publicUrl) || !(has(self.oidc) ||
                    self.?notifications.?webPush.orValue(false) || self.?notifications.?ntfy.hasValue())) || !(has(oldSelf.publicUrl) ||
                    !(has(oldSelf.oidc) || oldSelf.?notifications.?webPush.orValue(false) ||
                    oldSelf.?notifications.?ntfy.hasValue()))
                - message: "firstAdminLink needs a group for administrators: set adminGroup, or delete the link"
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || (!has(self.firstAdminLink) || has(self.adminGroup))
                - message: "firstAdminLink needs a group for administrators: set adminGroup, or delete the link"
                  rule: >-
                    (!has(self.firstAdminLink) || has(self.adminGroup)) ||
                    !(!has(oldSelf.firstAdminLink) || has(oldSelf.adminGroup))
              contacts:
                description: >-
                  Contact addresses that the service publishes to clients and other servers
                  (XEP-0157).
                nullable: true
                properties:
                  abuse:
                    default: []
                    description: Addresses for abuse reports. At most 8 URIs, such as mailto:abuse@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  admin:
                    default: []
                    description: >-
                      Addresses of the service's administrators. At most 8 URIs, such as
                      mailto:admin@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  feedback:
                    default: []
                    description: Addresses for feedback. At most 8 URIs, such as mailto:feedback@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  sales:
                    default: []
                    description: Addresses for sales enquiries. At most 8 URIs, such as mailto:sales@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  security:
                    default: []
                    description: >-
                      Addresses for vulnerability reports. At most 8 URIs, such as
                      mailto:security@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  support:
                    default: []
                    description: Addresses for user support. At most 8 URIs, such as mailto:support@example.org.
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                type: object
              displayName:
                description: "The site's name for the users of all sites, such as RV Aurora. At most 64 characters. Default: they see its domain."
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "not a valid name: remove control characters and surrounding spaces"
                  rule: "!self.matches('^ | $|[[:cntrl:]]')"
              domain:
                description: |-
                  The domain of the rooms, whose addresses have the form localpart@domain. Must be in lower case, with
                  internationalised labels as A-labels (xn--). Immutable: to change it, delete and re-create the service.
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                type: string
                x-kubernetes-validations:
                - message: "domain is immutable: delete and re-create"
                  rule: self == oldSelf
                - message: "a label of the domain is too long: write at most 63 characters between dots"
                  rule: "!self.matches('[^.]{64}')"
              equalSites:
                description: |-
                  Sites that trust each other fully, and share each room that sets federation.equalSites. The list is the same on
                  every site, and replaces their FederationPeers. Requires transport.s2s. Default: none.
                nullable: true
                properties:
                  caSecretRef:
                    description: |-
                      The Secret key that holds the certificates (PEM) of a CA that issues only for these sites. Each site must present
                      such a certificate for its domain, in transport.s2s.tls. Whoever can use that CA can read all shared rooms.
                    properties:
                      key:
                        description: >-
                          The key in the Secret's `data` or `stringData`. A password or token must not
                          end with a line break.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: The name of the Secret, in the same namespace.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - key
                    - name
                    type: object
                  sites:
                    description: |-
                      All sites, including this one, in the same order on each. Rooms connect through the first site that has them.
                      1 to 8 entries.
                    items:
                      description: One of the equal sites.
                      properties:
                        address:
                          description: Where the other sites reach its S2S port, as HOST:PORT.
                          maxLength: 259
                          minLength: 3
                          type: string
                          x-kubernetes-validations:
                          - message: "not a host and a port: write an address such as s2s.east.example.org:5269 or [2001:db8::1]:5269"
                            rule: self.matches(r'^([A-Za-z0-9.-]+|\[.+\]):\+?0*[1-9]\d{0,4}$')
                        domain:
                          description: "The domain of the site's rooms: spec.domain of its MucService."
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                          type: string
                          x-kubernetes-validations:
                          - message: "a label of the domain is too long: write at most 63 characters between dots"
                            rule: "!self.matches('[^.]{64}')"
                        name:
                          description: The site's name in the status of rooms and in the web client, such as east.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        url:
                          description: |-
                            The address of its web client, such as https://chat.east.example.org. The web clients of the other sites link to
                            it during an outage. Default: no link.
                          maxLength: 2048
                          minLength: 1
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                            rule: >-
                              self.matches(r'(?i)^\s*https?:') &&
                              !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                      required:
                      - address
                      - domain
                      - name
                      type: object
                    maxItems: 8
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: "two sites have the same name, domain or address: give each site its own"
                      rule: >-
                        self.all(a, self.exists_one(b, a.name == b.name || a.domain == b.domain ||
                        a.address == b.address))
                required:
                - caSecretRef
                - sites
                type: object
              files:
                description: |-
                  Lets users share files and pictures, which the site stores in its database. Sizes may be quantities, such as
                  100Mi. Default: the site stores no files.
                nullable: true
                properties:
                  enabled:
                    description: |-
                      Whether direct users can upload files, and the site keeps copies of the files in its federated rooms. Requires
                      clients.publicUrl. Setting it to false deletes no file.
                    type: boolean
                  guestUploads:
                    description: |-
                      Whether guests may upload. Each new guest has a separate quota, so with clients.guests: Open, any visitor can
                      fill the site's quota. Default false.
                    nullable: true
                    type: boolean
                  maxFileBytes:
                    description: >-
                      The maximum size of one file. 1Ki to 4Gi. Default 100Mi, or the smallest quota
                      if that is less.
                    maxLength: 32
                    maximum: 4294967296.0
                    minimum: 1024.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1Ki to 4Gi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 4294967296.5)"
                  siteQuotaBytes:
                    description: |-
                      The maximum total size of all files, including those from other sites. Keep it at or below half of the
                      database's volume. 1Ki to 1Pi. Default 4Gi.
                    maxLength: 32
                    maximum: 1125899906842624.0
                    minimum: 1024.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1Ki to 1Pi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 1125899906842624.5)"
                  userQuotaBytes:
                    description: |-
                      The maximum total size of one user's uploads. 1Ki to 1Pi. Default 1Gi, but at least maxFileBytes and at most
                      siteQuotaBytes.
                    maxLength: 32
                    maximum: 1125899906842624.0
                    minimum: 1024.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1Ki to 1Pi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 1125899906842624.5)"
                required:
                - enabled
                type: object
                x-kubernetes-validations:
                - message: "a file of maxFileBytes would never fit: lower it, or raise userQuotaBytes and siteQuotaBytes"
                  optionalOldSelf: true
                  rule: "oldSelf.hasValue() || (!has(self.maxFileBytes) || (!has(self.userQuotaBytes) || (type(self.maxFileBytes) == int ? double(self.maxFileBytes) : quantity(self.maxFileBytes).asApproximateFloat()) < (type(self.userQuotaBytes) == int ? double(self.userQuotaBytes) : quantity(self.userQuotaBytes).asApproximateFloat()) + 1.0) && (!has(self.siteQuotaBytes) || (type(self.maxFileBytes) == int ? double(self.maxFileBytes) : quantity(self.maxFileBytes).asApproximateFloat()) < (type(self.siteQuotaBytes) == int ? double(self.siteQuotaBytes) : quantity(self.siteQuotaBytes).asApproximateFloat()) + 1.0))"
                - message: "a file of maxFileBytes would never fit: lower it, or raise userQuotaBytes and siteQuotaBytes"
                  rule: "(!has(self.maxFileBytes) || (!has(self.userQuotaBytes) || (type(self.maxFileBytes) == int ? double(self.maxFileBytes) : quantity(self.maxFileBytes).asApproximateFloat()) < (type(self.userQuotaBytes) == int ? double(self.userQuotaBytes) : quantity(self.userQuotaBytes).asApproximateFloat()) + 1.0) && (!has(self.siteQuotaBytes) || (type(self.maxFileBytes) == int ? double(self.maxFileBytes) : quantity(self.maxFileBytes).asApproximateFloat()) < (type(self.siteQuotaBytes) == int ? double(self.siteQuotaBytes) : quantity(self.siteQuotaBytes).asApproximateFloat()) + 1.0)) || !(!has(oldSelf.maxFileBytes) || (!has(oldSelf.userQuotaBytes) || (type(oldSelf.maxFileBytes) == int ? double(oldSelf.maxFileBytes) : quantity(oldSelf.maxFileBytes).asApproximateFloat()) < (type(oldSelf.userQuotaBytes) == int ? double(oldSelf.userQuotaBytes) : quantity(oldSelf.userQuotaBytes).asApproximateFloat()) + 1.0) && (!has(oldSelf.siteQuotaBytes) || (type(oldSelf.maxFileBytes) == int ? double(oldSelf.maxFileBytes) : quantity(oldSelf.maxFileBytes).asApproximateFloat()) < (type(oldSelf.siteQuotaBytes) == int ? double(oldSelf.siteQuotaBytes) : quantity(oldSelf.siteQuotaBytes).asApproximateFloat()) + 1.0))"
              homeDomains:
                description: >-
                  The domains of this site's own users. No FederationPeer may vouch for users of
                  these domains. 1 to 64 entries.
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                  type: string
                  x-kubernetes-validations:
                  - message: "a label of the domain is too long: write at most 63 characters between dots"
                    rule: "!self.matches('[^.]{64}')"
                maxItems: 64
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              identitySecretRef:
                description: |-
                  The Secret key that holds the site's identity, from the command peer save-identity. A node with an empty store
                  adopts it, so that paired sites recognise the site again.
                nullable: true
                properties:
                  key:
                    description: >-
                      The key in the Secret's `data` or `stringData`. A password or token must not
                      end with a line break.
                    maxLength: 253
                    minLength: 1
                    type: string
                  name:
                    description: The name of the Secret, in the same namespace.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - key
                - name
                type: object
              image:
                description: "The container image of the pods. Default: the image configured in the operator."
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
                      The rate limit for a user's archive queries across all rooms. 1 to 1000000.
                      Default 1200.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  bytesPerSecond:
                    description: |-
                      The rate limit for the bytes in a user's stanzas, with a burst of 15 seconds' worth. 1 to 1000000000. Default
                      131072.
                    maxLength: 32
                    maximum: 1000000000.0
                    minimum: 1.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1 to 1000000000"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1.0 && n <= 1000000000.5)"
                  invitationsPerMinute:
                    description: The rate limit for a user's invitations. 1 to 1000000. Default 60.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxHistoryBytes:
                    description: |-
                      The maximum size of the join history, in bytes, that a room holds in memory and sends to a joining client. 0 to
                      16777216. Default 262144.
                    maxLength: 32
                    maximum: 16777216.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 0 to 16Mi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 0.0 && n <= 16777216.5)"
                  maxOccupants:
                    description: >-
                      The occupant limit for rooms that do not set config.maxOccupants. 1 to 10000.
                      Default 10000.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxRooms:
                    description: "Removed: use roomsOfUsers."
                    format: int32
                    maximum: 10000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: "the field has been removed: use roomsOfUsers"
                      rule: "false"
                  maxSessionsPerUser:
                    description: >-
                      The maximum number of a user's clients in one room at the same time. 1 to 1000.
                      Default 20.
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxStanzaBytes:
                    description: |-
                      The maximum size of a stanza, in bytes. 10000 to 458752: Prosody accepts 524288 bytes from a component, and
                      rooms add elements to the stanzas that they relay. Default 262144.
                    maxLength: 32
                    maximum: 458752.0
                    minimum: 10000.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 10000 to 448Ki"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 10000.0 && n <= 458752.5)"
                  maxStanzaDepth:
                    description: The maximum nesting depth of the elements in a stanza. 16 to 240. Default 64.
                    format: int32
                    maximum: 240.0
                    minimum: 16.0
                    nullable: true
                    type: integer
                  messagesPerSecond:
                    description: |-
                      The rate limit for a user's messages, including chat states and markers, with a burst of 15 seconds' worth. 1 to
                      1000000. Default 20.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  nicksPerMinute:
                    description: >-
                      The rate limit for a user's nickname changes in one room. 1 to 1000000. Default
                      10.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  notificationsPerMinute:
                    description: >-
                      The rate limit for the notifications that a room sends to absent users. 1 to
                      1000000. Default 20000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  presencesPerMinute:
                    description: |-
                      The rate limit for a user's joins, nickname changes and status changes. Leaves are not counted. Like every
                      per-minute limit, it allows a burst of one minute's worth. 1 to 1000000. Default 1200.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  roomsOfUsers:
                    description: |-
                      The maximum total number of user-created rooms. Each takes a few hundred bytes of memory on every node. 0 to
                      1000000. Default 10000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  roomsPerUser:
                    description: >-
                      The maximum number of existing rooms created by one user. 0 to 1000000. Default
                      100.
                    format: int32
                    maximum: 1000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  sentBytesPerSecond:
                    description: |-
                      The rate limit for a user's fan-out: the size of each stanza in bytes times the number of its recipients. 65536
                      to 2000000000. Default 2097152.
                    maxLength: 32
                    maximum: 2000000000.0
                    minimum: 65536.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 64Ki to 2000000000"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 65536.0 && n <= 2000000000.5)"
                  stanzasPerSecond:
                    description: >-
                      The rate limit for a user's stanzas of any type, with a burst of 15 seconds'
                      worth. 1 to 1000000. Default 200.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  storeBytes:
                    description: |-
                      The size that the database can reach, such as 8Gi. The nodes warn at 70 % of it, and then refuse more and more
                      writers. Set it for PostgreSQL, whose free space they cannot see. 0 to 1Pi, where 0 states no size. Default 0.
                    maxLength: 32
                    maximum: 1125899906842624.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 0 to 1Pi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 0.0 && n <= 1125899906842624.5)"
                  subjectsPerMinute:
                    description: The rate limit for a user's subject changes. 1 to 1000000. Default 10.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  usersPerDomain:
                    description: |-
                      The combined rate limit for each domain outside homeDomains, as a multiple of the per-user rate limits. It does
                      not apply to peers. 1 to 1000000. Default 50.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              maintenanceUntil:
                description: |-
                  The end of a planned maintenance window. If the service becomes unreachable before this time, other Warren sites
                  show its occupants as away instead of removing them from federated rooms, for at most 24 hours. Set it shortly
                  before the maintenance, because any outage counts as maintenance from then on. A time in the past cancels the
                  window.
                format: date-time
                nullable: true
                type: string
              networking:
                description: >-
                  The Kubernetes Service through which other servers connect. Requires
                  transport.s2s.
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    description: >-
                      Annotations to add to the Service, for example for external-dns. At most 16
                      entries.
                    maxProperties: 16
                    type: object
                  externalTrafficPolicy:
                    default: Cluster
                    description: |-
                      How a NodePort or LoadBalancer Service routes connections. Cluster (default): through any Kubernetes node. Local:
                      only through nodes that run a pod, which preserves source addresses.
                    enum:
                    - Cluster
                    - Local
                    type: string
                  ipFamilyPolicy:
                    default: SingleStack
                    description: "The IP family policy of the Service: SingleStack (default), PreferDualStack or RequireDualStack."
                    enum:
                    - SingleStack
                    - PreferDualStack
                    - RequireDualStack
                    type: string
                  loadBalancerClass:
                    description: |-
                      The implementation of a LoadBalancer Service, such as service.k8s.aws/nlb. Kubernetes cannot change it, so delete
                      the Service after a change, and the operator creates it again. Default: the cluster's own.
                    maxLength: 317
                    minLength: 1
                    nullable: true
                    type: string
                  loadBalancerSourceRanges:
                    description: |-
                      The networks, in CIDR notation, that may connect to a LoadBalancer Service, if its implementation supports that.
                      At most 256 entries. Default: any source may connect.
                    items:
                      maxLength: 64
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
                        rule: isCIDR(self)
                    maxItems: 256
                    type: array
                  nodePort:
                    description: |-
                      The port on the Kubernetes nodes, for NodePort and LoadBalancer. It must be in the cluster's node port range.
                      Default: Kubernetes chooses one.
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  serviceType:
                    default: ClusterIP
                    description: |-
                      The type of the Service. ClusterIP (default): reachable only inside the cluster. NodePort: also reachable on a
                      port of every Kubernetes node. LoadBalancer: also reachable through a load balancer.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (self.serviceType == 'LoadBalancer' ||
                    !has(self.loadBalancerClass) && self.?loadBalancerSourceRanges.orValue([]).size() == 0)
                - message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
                  rule: >-
                    (self.serviceType == 'LoadBalancer' || !has(self.loadBalancerClass) &&
                    self.?loadBalancerSourceRanges.orValue([]).size() == 0) || !(oldSelf.serviceType ==
                    'LoadBalancer' || !has(oldSelf.loadBalancerClass) &&
                    oldSelf.?loadBalancerSourceRanges.orValue([]).size() == 0)
                - message: "a ClusterIP Service has no node port: set serviceType to NodePort or LoadBalancer, or delete nodePort"
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || (!has(self.nodePort) || self.serviceType != 'ClusterIP')
                - message: "a ClusterIP Service has no node port: set serviceType to NodePort or LoadBalancer, or delete nodePort"
                  rule: >-
                    (!has(self.nodePort) || self.serviceType != 'ClusterIP') ||
                    !(!has(oldSelf.nodePort) || oldSelf.serviceType != 'ClusterIP')
              podTemplate:
                description: >-
                  Additional pod settings, such as tolerations, image pull secrets and
                  environment variables.
                nullable: true
                properties:
                  affinity:
                    description: The node affinity, pod affinity and pod anti-affinity of the pods.
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    description: Annotations to add to the pods. At most 16 entries.
                    maxProperties: 16
                    type: object
                  env:
                    default: []
                    description: |-
                      Environment variables for muc-node, such as WARREN_LOG, WARREN_TTL or WARREN_RECONNECT_MAX. Variables that the
                      operator sets are refused. At most 32 entries.
                    items:
                      description: An environment variable.
                      properties:
                        name:
                          description: The name of the variable.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                          type: string
                          x-kubernetes-validations:
                          - message: "the operator sets this variable: delete it, and use the field of the MucService"
                            rule: "!(self in ['POD_IP', 'WARREN_ADMIN', 'WARREN_CONTROL', 'WARREN_CONTROL_PLAINTEXT', 'WARREN_DOMAIN', 'WARREN_MANIFESTS', 'WARREN_MESH', 'WARREN_MESH_ADDRESS', 'WARREN_MESH_NAME', 'WARREN_MESH_PLAINTEXT', 'WARREN_NAME', 'WARREN_S2S_CERT', 'WARREN_S2S_KEY', 'WARREN_STORE', 'WARREN_TLS_CA', 'WARREN_TLS_CERT', 'WARREN_TLS_KEY'])"
                        value:
                          description: The value of the variable. It is visible to anyone who can read the MucService.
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
                    description: >-
                      Secrets in the same namespace that are used to pull the image. At most 8
                      entries.
                    items:
                      description: A reference to a Secret.
                      properties:
                        name:
                          description: The name of the Secret.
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
                  labels:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: |-
                      Labels to add to the pods. They cannot replace app.kubernetes.io/name or app.kubernetes.io/instance. At most 16
                      entries.
                    maxProperties: 16
                    type: object
                  nodeSelector:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    description: Labels that a Kubernetes node must have to run the pods. At most 16 entries.
                    maxProperties: 16
                    type: object
                  omitFixedIds:
                    description: |-
                      If true, the pods set no runAsUser, runAsGroup or fsGroup, so that a platform such as OpenShift can assign them.
                      The pods still run as a non-root user. Default: the operator's --omit-fixed-ids.
                    nullable: true
                    type: boolean
                  priorityClassName:
                    description: The name of the pods' PriorityClass.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  serviceAccountName:
                    description: >-
                      The name of the pods' ServiceAccount. Its token is not mounted, because the
                      nodes do not use the Kubernetes API.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  tolerations:
                    default: []
                    description: The node taints that the pods tolerate. At most 32 entries.
                    items:
                      description: A toleration of a node taint.
                      properties:
                        effect:
                          description: "The taint effect to match: NoSchedule, PreferNoSchedule or NoExecute. Default: all effects."
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          - null
                          nullable: true
                          type: string
                        key:
                          description: "The taint key to match. Default: all keys."
                          maxLength: 317
                          nullable: true
                          type: string
                        operator:
                          description: "How the taint's value is matched: Equal (default) or Exists."
                          enum:
                          - Equal
                          - Exists
                          - null
                          nullable: true
                          type: string
                        tolerationSeconds:
                          description: "How many seconds the pod tolerates a NoExecute taint before it is evicted. Default: indefinitely."
                          format: int32
                          maximum: 2000000000.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        value:
                          description: The taint value to match.
                          maxLength: 63
                          nullable: true
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                  topologySpreadConstraints:
                    description: |-
                      How the pods spread over zones or other domains. A constraint without labelSelector applies to the service's
                      pods. The pods also prefer different Kubernetes nodes, unless a constraint has the key kubernetes.io/hostname. At
                      most 8 entries.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 8
                    type: array
                type: object
              recovery:
                description: |-
                  Gets back the rooms, messages and files that the peers hold for this site, after a rebuild or a restore. A store
                  runs each id once, so the field can stay. Deleting it does not end a recovery: run the command recover --end.
                nullable: true
                properties:
                  formerHub:
                    description: The room domain of a lost hub that a hub with another name replaces.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                    type: string
                    x-kubernetes-validations:
                    - message: "a label of the domain is too long: write at most 63 characters between dots"
                      rule: "!self.matches('[^.]{64}')"
                  id:
                    description: |-
                      A name for the request, of 1 to 64 letters, digits, dots, dashes and underscores. A backup contains the ids that
                      have run, so choose a new one after a restore.
                    maxLength: 64
                    minLength: 1
                    pattern: ^[A-Za-z0-9._-]+$
                    type: string
                  trust:
                    description: |-
                      The room domains of further peers that may supply other sites' messages, and could thus forge them. The site's
                      hub and standby always may. Other peers supply only their own users' messages. At most 256 entries.
                    items:
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                      type: string
                      x-kubernetes-validations:
                      - message: "a label of the domain is too long: write at most 63 characters between dots"
                        rule: "!self.matches('[^.]{64}')"
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                required:
                - id
                type: object
              replicas:
                description: |-
                  The number of pods, 0 to 1000. With transport.s2s, the pods share the rooms. With transport.component, one pod
                  hosts all rooms and the others are standbys. If unset, the operator leaves the number to an autoscaler that
                  targets the Deployment. A new service then starts with one pod.
                format: int32
                maximum: 1000.0
                minimum: 0.0
                nullable: true
                type: integer
              resources:
                description: "The CPU and memory of each pod. Default: requests of 100m and 128Mi, and no limits."
                nullable: true
                properties:
                  limits:
                    description: The maximum resources that each pod may use.
                    nullable: true
                    properties:
                      cpu:
                        description: CPU in cores, such as 500m or 2.
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                      memory:
                        description: Memory in bytes, such as 512Mi or 2Gi.
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    description: The resources that are reserved for each pod.
                    nullable: true
                    properties:
                      cpu:
                        description: CPU in cores, such as 500m or 2.
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                      memory:
                        description: Memory in bytes, such as 512Mi or 2Gi.
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                    type: object
                type: object
              roomCreation:
                description: |-
                  Who may create a room by joining an address that no FederatedRoom declares. HomeUsers (default): users of
                  homeDomains. Anybody: users of any server. Nobody: users cannot create rooms.
                enum:
                - Nobody
                - HomeUsers
                - Anybody
                - null
                nullable: true
                type: string
              store:
                description: |-
                  The database of the service. If unset, the operator creates no pods, and only configures the externally managed
                  nodes behind the service's control Service.
                nullable: true
                properties:
                  postgres:
                    description: A PostgreSQL database. It supports any number of pods.
                    nullable: true
                    properties:
                      caSecretRef:
                        description: |-
                          The Secret key that holds the CA certificates (PEM) for verifying the database server. The pods then require TLS,
                          and sslmode defaults to verify-full. Default: the TLS settings in the connection string.
                        nullable: true
                        properties:
                          key:
                            description: >-
                              The key in the Secret's `data` or `stringData`. A password or token must not
                              end with a line break.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret, in the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      dsnSecretRef:
                        description: |-
                          The Secret key that holds the connection string, such as
                          postgres://user:password@host/database?sslmode=verify-full.
                        properties:
                          key:
                            description: >-
                              The key in the Secret's `data` or `stringData`. A password or token must not
                              end with a line break.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret, in the same namespace.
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
                    description: An SQLite database on a persistent volume. It supports only one pod.
                    nullable: true
                    properties:
                      claimName:
                        description: |-
                          The name of the PersistentVolumeClaim, in the same namespace, that holds the database file. The operator neither
                          creates nor deletes the claim.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - claimName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: set exactly one of sqlite and postgres
                  rule: has(self.sqlite) != has(self.postgres)
              timers:
                description: |-
                  Timeouts for connections to other servers. The defaults suit servers on the internet. Shorter values detect
                  failures sooner, but may treat a slow server as unreachable.
                nullable: true
                properties:
                  domainGrace:
                    description: >-
                      How long occupants remain in their rooms while the path to their domain is
                      Down. 0s to 24h. Default 10m.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 0s to 1d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > -1000000 && n <= 86400000000000)"
                  liveness:
                    description: |-
                      How long the component connection may be silent before it is probed. The connection counts as lost if the probe
                      gets no response within the same time. 100ms to 10m. Default 30s.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 100ms to 10m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 99000000 && n <= 600000000000)"
                  pingIdle:
                    description: |-
                      The delay between the last stanza to a domain and the final ping that confirms its delivery. 100ms to 10m.
                      Default 2s.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 100ms to 10m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 99000000 && n <= 600000000000)"
                  pingInterval:
                    description: >-
                      The minimum interval between the pings that confirm delivery to a busy domain.
                      100ms to 1m. Default 1s.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 100ms to 1m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 99000000 && n <= 60000000000)"
                  suspectAfter:
                    description: >-
                      How long to wait for a ping response before the path to a domain becomes
                      Suspect. 1s to 10m. Default 35s.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1s to 10m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 600000000000)"
                type: object
              tls:
                description: |-
                  The certificate for mutual TLS between the operator and the pods, and among the pods. If unset and store is set,
                  the operator issues and renews the certificates. If both are unset, the operator connects only to loopback
                  addresses, and only if it is configured to allow that.
                nullable: true
                properties:
                  secretName:
                    description: |-
                      The name of a Secret in the same namespace that contains tls.crt, tls.key and ca.crt, such as one issued by
                      cert-manager. The certificate must be valid for the host NAME-control.NAMESPACE.svc, and for both server and
                      client authentication.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - secretName
                type: object
              transport:
                description: |-
                  How the service connects to the XMPP network. Set exactly one of component and s2s. Required unless clients is
                  set. Without a transport, the service neither federates nor serves the users of other servers.
                properties:
                  component:
                    description: |-
                      Component mode: the service connects to one XMPP server (XEP-0114), which routes its traffic to all other
                      servers.
                    nullable: true
                    properties:
                      host:
                        description: The host name or IP address of the XMPP server.
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "not a host name or IP address: write the port in its own field, and no scheme or brackets"
                          rule: self.matches(r'^(\w[\w.-]*|([[:xdigit:]]*:){2,}[[:xdigit:].]*)$')
                      port:
                        description: >-
                          The port of the server's component listener, 1 to 65535. Usually 5347 for
                          Prosody and 8888 for ejabberd.
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        type: integer
                      secretRef:
                        description: The shared secret that is configured for this component in the XMPP server.
                        properties:
                          key:
                            description: >-
                              The key in the Secret's `data` or `stringData`. A password or token must not
                              end with a line break.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret, in the same namespace.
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
                    description: "S2S mode: the service has its own server-to-server streams to all other servers (RFC 6120)."
                    nullable: true
                    properties:
                      blocked:
                        default: []
                        description: Domains with which the service exchanges no stanzas. At most 1000 entries.
                        items:
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                          type: string
                          x-kubernetes-validations:
                          - message: "a label of the domain is too long: write at most 63 characters between dots"
                            rule: "!self.matches('[^.]{64}')"
                        maxItems: 1000
                        type: array
                        x-kubernetes-list-type: set
                      caSecretRef:
                        description: |-
                          The Secret key that holds the CA certificates (PEM) for verifying other servers. They replace the public CAs in
                          the image. To trust a CA for only one peer, use auth.caBundleRef of its FederationPeer. Externally managed nodes
                          use the --s2s-ca flag instead.
                        nullable: true
                        properties:
                          key:
                            description: >-
                              The key in the Secret's `data` or `stringData`. A password or token must not
                              end with a line break.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: The name of the Secret, in the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      deniedNetworks:
                        description: |-
                          Networks, in CIDR notation, that the service never connects to when another server's DNS records point there. The
                          endpoints of a FederationPeer are exempt. A list replaces the default, and an empty list denies nothing. Default: the
                          link-local networks, and for domains that no manifest names also the private and loopback networks.
                        items:
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
                            rule: >-
                              self.matches(r'^((\d+\.){3}\d+(/([0-2]?\d|3[0-2]))?|([[:xdigit:]]*:){2,}[[:xdigit:].]*(/\d+)?)$')
                        maxItems: 256
                        nullable: true
                        type: array
                      mechanisms:
                        default: []
                        description: |-
                          The mechanisms with which other servers may authenticate: External (by certificate, XEP-0178) and Dialback
                          (XEP-0220). Default: both.
                        items:
                          description: "How a server authenticates. External: by certificate (XEP-0178). Dialback: by server dialback (XEP-0220)."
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
                          The certificate that the service presents to other servers. Default: a generated key, which only paired sites
                          can verify. Externally managed nodes use the --s2s-cert flag instead.
                        nullable: true
                        properties:
                          secretName:
                            description: |-
                              The name of a Secret in the same namespace that contains tls.crt and tls.key for the service's domain, such as
                              one issued by cert-manager.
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
                - message: set exactly one of component and s2s
                  rule: has(self.component) != has(self.s2s)
            required:
            - domain
            - homeDomains
            type: object
            x-kubernetes-validations:
            - message: "SQLite supports only one pod: set replicas: 1, or use store.postgres"
              rule: "!has(self.store) || !has(self.store.sqlite) || !has(self.replicas) || self.replicas <= 1"
            - message: set transport, clients or both
              rule: has(self.transport) || has(self.clients)
            - message: clients.domain must be one of homeDomains
              rule: "!has(self.clients) || self.clients.domain in self.homeDomains"
            - message: "homeDomains contains the domain of the rooms: list only the domains of the users' addresses"
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (!(self.domain in self.homeDomains))
            - message: "homeDomains contains the domain of the rooms: list only the domains of the users' addresses"
              rule: >-
                (!(self.domain in self.homeDomains)) || !(!(oldSelf.domain in
                oldSelf.homeDomains))
            - message: "recovery.formerHub is the site's own domain: delete the field"
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (self.?recovery.?formerHub.orValue('') != self.domain)
            - message: "recovery.formerHub is the site's own domain: delete the field"
              rule: >-
                (self.?recovery.?formerHub.orValue('') != self.domain) ||
                !(oldSelf.?recovery.?formerHub.orValue('') != oldSelf.domain)
            - message: "equal sites connect to each other directly: write transport.s2s, or delete equalSites"
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (!has(self.equalSites) || self.?transport.?s2s.hasValue())
            - message: "equal sites connect to each other directly: write transport.s2s, or delete equalSites"
              rule: >-
                (!has(self.equalSites) || self.?transport.?s2s.hasValue()) ||
                !(!has(oldSelf.equalSites) || oldSelf.?transport.?s2s.hasValue())
            - message: "no entry of equalSites.sites has the domain of this site's rooms: list every site, including this one"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.equalSites) || self.equalSites.sites.exists(s,
                s.domain == self.domain))
            - message: "no entry of equalSites.sites has the domain of this site's rooms: list every site, including this one"
              rule: >-
                (!has(self.equalSites) || self.equalSites.sites.exists(s, s.domain ==
                self.domain)) || !(!has(oldSelf.equalSites) || oldSelf.equalSites.sites.exists(s, s.domain
                == oldSelf.domain))
            - message: "only S2S mode accepts connections from other servers: delete networking, or write transport.s2s"
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (!has(self.networking) || self.?transport.?s2s.hasValue())
            - message: "only S2S mode accepts connections from other servers: delete networking, or write transport.s2s"
              rule: >-
                (!has(self.networking) || self.?transport.?s2s.hasValue()) ||
                !(!has(oldSelf.networking) || oldSelf.?transport.?s2s.hasValue())
            - message: "clients must use TLS, so there is no port to expose: set clients.tls, or delete clients.networking.serviceType"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.store) ||
                self.?clients.?networking.?serviceType.orValue('ClusterIP') == 'ClusterIP' || has(self.clients.tls) ||
                !self.clients.?requireTls.orValue(true))
            - message: "clients must use TLS, so there is no port to expose: set clients.tls, or delete clients.networking.serviceType"
              rule: >-
                (!has(self.store) ||
                self.?clients.?networking.?serviceType.orValue('ClusterIP') == 'ClusterIP' || has(self.clients.tls) ||
                !self.clients.?requireTls.orValue(true)) || !(!has(oldSelf.store) ||
                oldSelf.?clients.?networking.?serviceType.orValue('ClusterIP') == 'ClusterIP' || has(oldSelf.clients.tls) ||
                !oldSelf.clients.?requireTls.orValue(true))
            - message: "clients.networking.nodePorts names a port that is not exposed: set serviceType to NodePort or LoadBalancer, clients.tls for xmpps and https, and requireTls: false for http"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.store) ||
                !self.?clients.?networking.?nodePorts.hasValue() || [self.clients.networking.nodePorts].all(p,
                (self.clients.networking.serviceType != 'ClusterIP' || !(has(p.xmpp) || has(p.xmpps) || has(p.http) ||
                has(p.https))) && (has(self.clients.tls) || !(has(p.xmpps) || has(p.https))) &&
                !(has(p.http) && self.clients.?requireTls.orValue(true))))
            - message: "clients.networking.nodePorts names a port that is not exposed: set serviceType to NodePort or LoadBalancer, clients.tls for xmpps and https, and requireTls: false for http"
              rule: >-
                (!has(self.store) || !self.?clients.?networking.?nodePorts.hasValue() ||
                [self.clients.networking.nodePorts].all(p, (self.clients.networking.serviceType !=
                'ClusterIP' || !(has(p.xmpp) || has(p.xmpps) || has(p.http) || has(p.https))) &&
                (has(self.clients.tls) || !(has(p.xmpps) || has(p.https))) && !(has(p.http) &&
                self.clients.?requireTls.orValue(true)))) || !(!has(oldSelf.store) ||
                !oldSelf.?clients.?networking.?nodePorts.hasValue() ||
                [oldSelf.clients.networking.nodePorts].all(p, (oldSelf.clients.networking.serviceType != 'ClusterIP' || !(has(p.xmpp) ||
                has(p.xmpps) || has(p.http) || has(p.https))) && (has(oldSelf.clients.tls) ||
                !(has(p.xmpps) || has(p.https))) && !(has(p.http) &&
                oldSelf.clients.?requireTls.orValue(true))))
            - message: "files need clients.publicUrl: set it to the address at which browsers reach the service"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.files) || !self.files.enabled ||
                self.?clients.?publicUrl.hasValue())
            - message: "files need clients.publicUrl: set it to the address at which browsers reach the service"
              rule: >-
                (!has(self.files) || !self.files.enabled ||
                self.?clients.?publicUrl.hasValue()) || !(!has(oldSelf.files) || !oldSelf.files.enabled ||
                oldSelf.?clients.?publicUrl.hasValue())
            - message: "with clients, the operator sets WARREN_C2S, WARREN_C2S_CERT, WARREN_C2S_KEY, WARREN_C2S_TLS, WARREN_HTTP, WARREN_HTTPS, WARREN_TOKEN_KEY: delete the entry in podTemplate.env"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?clients.hasValue() || !has(self.podTemplate) ||
                !self.podTemplate.env.exists(e, e.name in ['WARREN_C2S', 'WARREN_C2S_CERT',
                'WARREN_C2S_KEY', 'WARREN_C2S_TLS', 'WARREN_HTTP', 'WARREN_HTTPS', 'WARREN_TOKEN_KEY']))
            - message: "with clients, the operator sets WARREN_C2S, WARREN_C2S_CERT, WARREN_C2S_KEY, WARREN_C2S_TLS, WARREN_HTTP, WARREN_HTTPS, WARREN_TOKEN_KEY: delete the entry in podTemplate.env"
              rule: >-
                (!self.?clients.hasValue() || !has(self.podTemplate) ||
                !self.podTemplate.env.exists(e, e.name in ['WARREN_C2S', 'WARREN_C2S_CERT', 'WARREN_C2S_KEY',
                'WARREN_C2S_TLS', 'WARREN_HTTP', 'WARREN_HTTPS', 'WARREN_TOKEN_KEY'])) ||
                !(!oldSelf.?clients.hasValue() || !has(oldSelf.podTemplate) || !oldSelf.podTemplate.env.exists(e,
                e.name in ['WARREN_C2S', 'WARREN_C2S_CERT', 'WARREN_C2S_KEY', 'WARREN_C2S_TLS',
                'WARREN_HTTP', 'WARREN_HTTPS', 'WARREN_TOKEN_KEY']))
            - message: "with store.postgres.caSecretRef, the operator sets PGSSLROOTCERT, PGSSLMODE: delete the entry in podTemplate.env"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?store.?postgres.?caSecretRef.hasValue() ||
                !has(self.podTemplate) || !self.podTemplate.env.exists(e, e.name in ['PGSSLROOTCERT',
                'PGSSLMODE']))
            - message: "with store.postgres.caSecretRef, the operator sets PGSSLROOTCERT, PGSSLMODE: delete the entry in podTemplate.env"
              rule: >-
                (!self.?store.?postgres.?caSecretRef.hasValue() || !has(self.podTemplate) ||
                !self.podTemplate.env.exists(e, e.name in ['PGSSLROOTCERT', 'PGSSLMODE'])) ||
                !(!oldSelf.?store.?postgres.?caSecretRef.hasValue() || !has(oldSelf.podTemplate) ||
                !oldSelf.podTemplate.env.exists(e, e.name in ['PGSSLROOTCERT', 'PGSSLMODE']))
            - message: "with transport.s2s.caSecretRef, the operator sets WARREN_S2S_CA: delete the entry in podTemplate.env"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?transport.?s2s.?caSecretRef.hasValue() ||
                !has(self.podTemplate) || !self.podTemplate.env.exists(e, e.name in ['WARREN_S2S_CA']))
            - message: "with transport.s2s.caSecretRef, the operator sets WARREN_S2S_CA: delete the entry in podTemplate.env"
              rule: >-
                (!self.?transport.?s2s.?caSecretRef.hasValue() || !has(self.podTemplate) ||
                !self.podTemplate.env.exists(e, e.name in ['WARREN_S2S_CA'])) ||
                !(!oldSelf.?transport.?s2s.?caSecretRef.hasValue() || !has(oldSelf.podTemplate) ||
                !oldSelf.podTemplate.env.exists(e, e.name in ['WARREN_S2S_CA']))
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?"
                reason: Pending
                status: Unknown
                type: Ready
            description: The observed state of a MucService.
            nullable: true
            properties:
              conditions:
                default: []
                description: |-
                  The conditions Accepted, Programmed, Available, Degraded and Ready. Reconciling, Stalled and Paused are
                  present only while they are true.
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
              copies:
                description: >-
                  The number of copies of other sites' rooms, which have no FederatedRoom. Absent
                  if there are none.
                format: int32
                maximum: 100000000.0
                minimum: 0.0
                nullable: true
                type: integer
              database:
                description: |-
                  Identifies the database: the volume for SQLite, or an opaque hash of the server and database name for
                  PostgreSQL.
                maxLength: 1024
                nullable: true
                type: string
              gateway:
                description: The Service through which kubectl warren reaches the operator.
                nullable: true
                properties:
                  name:
                    description: The name of the Service.
                    maxLength: 63
                    pattern: ^[a-z0-9-]+$
                    type: string
                  namespace:
                    description: The namespace of the Service.
                    maxLength: 63
                    pattern: ^[a-z0-9-]+$
                    type: string
                required:
                - name
                - namespace
                type: object
              observedGeneration:
                description: The generation of the spec that this status reflects.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              problems:
                description: "The current problems: first those of the pods and the spec, then those that the nodes report, by severity."
                items:
                  description: A fault that affects users, or soon will.
                  properties:
                    message:
                      description: The cause and the remedy.
                      maxLength: 1024
                      type: string
                    reason:
                      description: A machine-readable reason, such as StoreUnavailable.
                      maxLength: 64
                      type: string
                    severity:
                      description: "Error: users are affected. Warning: users are not affected yet."
                      enum:
                      - Error
                      - Warning
                      type: string
                    subject:
                      description: The affected part, such as the store or a peer's domain.
                      maxLength: 253
                      type: string
                  required:
                  - message
                  - reason
                  - severity
                  - subject
                  type: object
                maxItems: 16
                type: array
              readyReplicas:
                description: The number of ready pods.
                format: int32
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
              recovery:
                description: The latest recovery from the peers. The problems name what is missing.
                nullable: true
                properties:
                  id:
                    description: The id from spec.recovery, or the one that the command recover has chosen.
                    maxLength: 64
                    type: string
                  sources:
                    description: The number of peers that are asked.
                    format: int32
                    maximum: 100000.0
                    minimum: 0.0
                    type: integer
                  sourcesDone:
                    description: The number of those that have finished.
                    format: int32
                    maximum: 100000.0
                    minimum: 0.0
                    type: integer
                  state:
                    description: Running, Complete or Incomplete.
                    maxLength: 64
                    type: string
                required:
                - id
                - sources
                - sourcesDone
                - state
                type: object
              replicas:
                description: The total number of pods.
                format: int32
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
              rooms:
                description: The number of FederatedRooms in each state.
                nullable: true
                properties:
                  accepted:
                    description: The number of rooms that passed validation.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                  programmed:
                    description: The number of rooms that are applied on the pods.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                  total:
                    description: The number of FederatedRooms that refer to the service.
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
                description: The label selector of the pods, for use by autoscalers.
                maxLength: 1024
                nullable: true
                type: string
              storeId:
                description: |-
                  The identity of the store that holds the service's data. A backup keeps it. If the pods report another identity,
                  the status has the problem StoreReplaced.
                maxLength: 64
                nullable: true
                type: string
              updatedReplicas:
                description: The number of pods that run the latest pod template.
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
        - message: metadata.name must be at most 63 characters long, because it is used in labels
          rule: self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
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
    - jsonPath: .status.copies
      name: Copies
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Degraded")].status
      name: Degraded
      type: string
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
        properties:
          spec:
            properties:
              admins:
                default: []
                items:
                  maxLength: 1024
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - message: "not the address of a user: write user@domain"
                    rule: self.matches(r'^[^\s"&\x27/:<>@]+@[^@/]+$')
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              allowedRooms:
                nullable: true
                properties:
                  handovers:
                    items:
                      properties:
                        namespace:
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        room:
                          maxLength: 256
                          minLength: 1
                          pattern: ^[^\x00-\x20"&'/:<>@\x7F]+$
                          type: string
                      required:
                      - namespace
                      - room
                      type: object
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-map-keys:
                    - room
                    x-kubernetes-list-type: map
                  namespaces:
                    nullable: true
                    properties:
                      from:
                        default: Same
                        enum:
                        - Same
                        - All
                        type: string
                      selector:
                        nullable: true
                        properties:
                          matchLabels:
                            additionalProperties:
                              maxLength: 1024
                              type: string
                            default: {}
                            maxProperties: 16
                            type: object
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: "selector has been removed: list the namespaces in tenants"
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() || (!has(self.selector))
                    - message: "selector has been removed: list the namespaces in tenants"
                      rule: (!has(self.selector)) || !(!has(oldSelf.selector))
                  tenants:
                    items:
                      properties:
                        allSites:
                          nullable: true
                          type: boolean
                        bookmarkForEverybody:
                          nullable: true
                          type: boolean
                        equalSites:
                          nullable: true
                          type: boolean
                        maxArchiveBytes:
                          maxLength: 32
                          maximum: 2000000000.0
                          minimum: 0.0
                          nullable: true
                          pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                          x-kubernetes-int-or-string: true
                        namespace:
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        peers:
                          items:
                            maxLength: 63
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: set
                        rooms:
                          items:
                            maxLength: 256
                            minLength: 1
                            pattern: ^[^\x00-\x20"&'/:<>@\x7F%*]+\*?$
                            type: string
                          maxItems: 64
                          minItems: 1
                          nullable: true
                          type: array
                          x-kubernetes-list-type: set
                      required:
                      - namespace
                      type: object
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-map-keys:
                    - namespace
                    x-kubernetes-list-type: map
                type: object
                x-kubernetes-validations:
                - message: "All would let every other namespace use the tenants' names: write from: Same, or delete the tenants"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (self.?namespaces.?from.orValue('') != 'All' ||
                    !has(self.tenants) || self.tenants.size() == 0)
                - message: "All would let every other namespace use the tenants' names: write from: Same, or delete the tenants"
                  rule: >-
                    (self.?namespaces.?from.orValue('') != 'All' || !has(self.tenants) ||
                    self.tenants.size() == 0) || !(oldSelf.?namespaces.?from.orValue('') != 'All' ||
                    !has(oldSelf.tenants) || oldSelf.tenants.size() == 0)
              archive:
                nullable: true
                properties:
                  enabled:
                    nullable: true
                    type: boolean
                  maxAge:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1h to 3650d, or 0 for no limit"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 3599999000000 && n <= 315360000000000000 || double(n) == 0.0)"
                  maxBytes:
                    maxLength: 32
                    maximum: 2000000000.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 100000 to 2000000000, or 0 for no limit"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 100000.0 && n <= 2000000000.5 || double(n) == 0.0)"
                  maxMessages:
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                type: object
              backup:
                nullable: true
                properties:
                  maxAge:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1s to 365d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 31536000000000000)"
                required:
                - maxAge
                type: object
              clients:
                nullable: true
                properties:
                  accountsSecretRef:
                    nullable: true
                    properties:
                      key:
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - key
                    - name
                    type: object
                  adminGroup:
                    maxLength: 256
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "not a valid name: remove control characters and surrounding spaces"
                      rule: "!self.matches('^ | $|[[:cntrl:]]')"
                  allowedOrigins:
                    default: []
                    items:
                      maxLength: 512
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not an origin: write a scheme and a host without a path or wildcards, such as https://intranet.example.org"
                        rule: self.contains(':') && !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  browserCache:
                    nullable: true
                    type: boolean
                  conversations:
                    nullable: true
                    type: boolean
                  domain:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                    type: string
                  firstAdminLink:
                    nullable: true
                    properties:
                      expires:
                        format: date-time
                        type: string
                      tokenSha256:
                        maxLength: 64
                        minLength: 64
                        pattern: ^[0-9a-f]+$
                        type: string
                    required:
                    - expires
                    - tokenSha256
                    type: object
                  guests:
                    enum:
                    - Disabled
                    - Invited
                    - Open
                    - null
                    nullable: true
                    type: string
                  limits:
                    nullable: true
                    properties:
                      accountDataBytes:
                        maxLength: 32
                        maximum: 16777216.0
                        minimum: 1024.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a size from 1Ki to 16Mi"
                          rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 16777216.5)"
                      inputBytesPerSecond:
                        maxLength: 32
                        maximum: 1000000000.0
                        minimum: 1024.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a size from 1Ki to 1000000000"
                          rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 1000000000.5)"
                      loginFailuresPerMinute:
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxConnections:
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxOfflineMessages:
                        format: int32
                        maximum: 10000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxRoomsPerSession:
                        format: int32
                        maximum: 100000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxSessionsPerAccount:
                        format: int32
                        maximum: 1000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxUnauthenticated:
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      maxUnauthenticatedPerAddress:
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      outputQueueBytes:
                        maxLength: 32
                        maximum: 1000000000.0
                        minimum: 65536.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a size from 64Ki to 1000000000"
                          rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 65536.0 && n <= 1000000000.5)"
                      webhookBodyBytes:
                        maxLength: 32
                        maximum: 16777216.0
                        minimum: 1024.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a size from 1Ki to 16Mi"
                          rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 16777216.5)"
                      webhookPostsPerMinute:
                        format: int32
                        maximum: 1000000.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                    type: object
                  listAccounts:
                    nullable: true
                    type: boolean
                  loginTimeout:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1s to 10m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 600000000000)"
                  networking:
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          maxLength: 1024
                          type: string
                        default: {}
                        maxProperties: 16
                        type: object
                      externalTrafficPolicy:
                        default: Cluster
                        enum:
                        - Cluster
                        - Local
                        type: string
                      ipFamilyPolicy:
                        default: SingleStack
                        enum:
                        - SingleStack
                        - PreferDualStack
                        - RequireDualStack
                        type: string
                      loadBalancerClass:
                        maxLength: 317
                        minLength: 1
                        nullable: true
                        type: string
                      loadBalancerSourceRanges:
                        items:
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
                            rule: isCIDR(self)
                        maxItems: 256
                        type: array
                      nodePorts:
                        nullable: true
                        properties:
                          http:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          https:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          xmpp:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                          xmpps:
                            format: int32
                            maximum: 65535.0
                            minimum: 1.0
                            nullable: true
                            type: integer
                        type: object
                      serviceType:
                        default: ClusterIP
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                      web:
                        nullable: true
                        properties:
                          allowedNamespaces:
                            default: []
                            items:
                              maxLength: 63
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                            maxItems: 32
                            type: array
                            x-kubernetes-list-type: set
                          annotations:
                            additionalProperties:
                              maxLength: 1024
                              type: string
                            default: {}
                            maxProperties: 16
                            type: object
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (self.serviceType == 'LoadBalancer' ||
                        !has(self.loadBalancerClass) && self.?loadBalancerSourceRanges.orValue([]).size() == 0)
                    - message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
                      rule: >-
                        (self.serviceType == 'LoadBalancer' || !has(self.loadBalancerClass) &&
                        self.?loadBalancerSourceRanges.orValue([]).size() == 0) || !(oldSelf.serviceType ==
                        'LoadBalancer' || !has(oldSelf.loadBalancerClass) &&
                        oldSelf.?loadBalancerSourceRanges.orValue([]).size() == 0)
                  notifications:
                    nullable: true
                    properties:
                      caSecretRef:
                        nullable: true
                        properties:
                          key:
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      contact:
                        maxLength: 256
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "not a public address: write one such as mailto:ops@example.org or https://example.org"
                          rule: self.matches('^(mailto:[!-~]*@|https://)[!-~]*$') && self.contains('.')
                      ntfy:
                        nullable: true
                        properties:
                          includeText:
                            nullable: true
                            type: boolean
                          publicUrl:
                            maxLength: 512
                            minLength: 1
                            nullable: true
                            type: string
                            x-kubernetes-validations:
                            - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                              rule: >-
                                self.matches(r'(?i)^\s*https?:') &&
                                !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                          tokenSecretRef:
                            nullable: true
                            properties:
                              key:
                                maxLength: 253
                                minLength: 1
                                type: string
                              name:
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                type: string
                            required:
                            - key
                            - name
                            type: object
                          url:
                            maxLength: 512
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                              rule: >-
                                self.matches(r'(?i)^\s*https?:') &&
                                !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                        required:
                        - url
                        type: object
                      pushOrigins:
                        items:
                          maxLength: 512
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                            rule: >-
                              self.matches(r'(?i)^\s*https?:') &&
                              !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                        maxItems: 16
                        type: array
                      webPush:
                        nullable: true
                        type: boolean
                    type: object
                  oidc:
                    nullable: true
                    properties:
                      admitAnyone:
                        nullable: true
                        type: boolean
                      allowedGroups:
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not a valid name: remove control characters and surrounding spaces"
                            rule: "!self.matches('^ | $|[[:cntrl:]]')"
                        maxItems: 64
                        type: array
                      caSecretRef:
                        nullable: true
                        properties:
                          key:
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      clientId:
                        maxLength: 512
                        minLength: 1
                        type: string
                      clientSecretRef:
                        nullable: true
                        properties:
                          key:
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      groupsClaim:
                        maxLength: 256
                        minLength: 1
                        nullable: true
                        type: string
                      issuer:
                        maxLength: 1024
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "not an HTTPS URL without a query: copy the issuer from the provider's /.well-known/openid-configuration"
                          rule: self.matches(r'(?i)^\s*(https:|http:/*(localhost|\d|\[))[^?#]*$')
                      outageGrace:
                        maxLength: 32
                        maximum: 0.0
                        minimum: 0.0
                        nullable: true
                        pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a duration from 0s to 365d"
                          optionalOldSelf: true
                          rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > -1000000 && n <= 31536000000000000)"
                      refreshInterval:
                        maxLength: 32
                        maximum: 0.0
                        minimum: 0.0
                        nullable: true
                        pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a duration from 1s to 1d"
                          optionalOldSelf: true
                          rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 86400000000000)"
                      requiredClaims:
                        additionalProperties:
                          maxLength: 1024
                          type: string
                        maxProperties: 16
                        type: object
                      scopes:
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not a scope: write one scope in each item"
                            rule: self.matches('^[!-~]+$')
                        maxItems: 32
                        nullable: true
                        type: array
                      tokenKeySecretRef:
                        nullable: true
                        properties:
                          key:
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      usernameClaim:
                        maxLength: 256
                        minLength: 1
                        nullable: true
                        type: string
                    required:
                    - clientId
                    - issuer
                    type: object
                  openTo:
                    items:
                      maxLength: 253
                      minLength: 1
                      pattern: ^(\*|(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*)$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  proxy:
                    nullable: true
                    properties:
                      protocol:
                        nullable: true
                        type: boolean
                      trustedNetworks:
                        default: []
                        items:
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
                            rule: >-
                              self.matches(r'^((\d+\.){3}\d+(/([0-2]?\d|3[0-2]))?|([[:xdigit:]]*:){2,}[[:xdigit:].]*(/\d+)?)$')
                        maxItems: 256
                        type: array
                    type: object
                    x-kubernetes-validations:
                    - message: "the PROXY protocol is enabled, but no proxy is trusted: list the load balancers in trustedNetworks"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (!self.?protocol.orValue(false) ||
                        self.trustedNetworks.size() > 0)
                    - message: "the PROXY protocol is enabled, but no proxy is trusted: list the load balancers in trustedNetworks"
                      rule: >-
                        (!self.?protocol.orValue(false) || self.trustedNetworks.size() > 0) ||
                        !(!oldSelf.?protocol.orValue(false) || oldSelf.trustedNetworks.size() > 0)
                  publicUrl:
                    maxLength: 512
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                      rule: >-
                        self.matches(r'(?i)^\s*https?:') &&
                        !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                  reconnectGrace:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 0s to 1d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > -1000000 && n <= 86400000000000)"
                  requireTls:
                    nullable: true
                    type: boolean
                  resumeTimeout:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 0s to 1d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > -1000000 && n <= 86400000000000)"
                  sessionLifetime:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1m to 365d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 59999000000 && n <= 31536000000000000)"
                  tls:
                    nullable: true
                    properties:
                      secretName:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - secretName
                    type: object
                required:
                - domain
                type: object
                x-kubernetes-validations:
                - message: "oidc and notifications need publicUrl: set it to the address at which browsers reach the service"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (has(self.publicUrl) || !(has(self.oidc) ||
                    self.?notifications.?webPush.orValue(false) || self.?notifications.?ntfy.hasValue()))
                - message: "oidc and notifications need publicUrl: set it to the address at which browsers reach the service"
                  rule: >-
                    (has(self.publicUrl) || !(has(self.oidc) ||
                    self.?notifications.?webPush.orValue(false) || self.?notifications.?ntfy.hasValue())) || !(has(oldSelf.publicUrl) ||
                    !(has(oldSelf.oidc) || oldSelf.?notifications.?webPush.orValue(false) ||
                    oldSelf.?notifications.?ntfy.hasValue()))
                - message: "firstAdminLink needs a group for administrators: set adminGroup, or delete the link"
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || (!has(self.firstAdminLink) || has(self.adminGroup))
                - message: "firstAdminLink needs a group for administrators: set adminGroup, or delete the link"
                  rule: >-
                    (!has(self.firstAdminLink) || has(self.adminGroup)) ||
                    !(!has(oldSelf.firstAdminLink) || has(oldSelf.adminGroup))
              contacts:
                nullable: true
                properties:
                  abuse:
                    default: []
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  admin:
                    default: []
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  feedback:
                    default: []
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  sales:
                    default: []
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  security:
                    default: []
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                  support:
                    default: []
                    items:
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a URI: write mailto:, xmpp: or https: before the address"
                        rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
                    maxItems: 8
                    type: array
                type: object
              displayName:
                maxLength: 64
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "not a valid name: remove control characters and surrounding spaces"
                  rule: "!self.matches('^ | $|[[:cntrl:]]')"
              domain:
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                type: string
                x-kubernetes-validations:
                - message: "domain is immutable: delete and re-create"
                  rule: self == oldSelf
                - message: "a label of the domain is too long: write at most 63 characters between dots"
                  rule: "!self.matches('[^.]{64}')"
              equalSites:
                nullable: true
                properties:
                  caSecretRef:
                    properties:
                      key:
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - key
                    - name
                    type: object
                  sites:
                    items:
                      properties:
                        address:
                          maxLength: 259
                          minLength: 3
                          type: string
                          x-kubernetes-validations:
                          - message: "not a host and a port: write an address such as s2s.east.example.org:5269 or [2001:db8::1]:5269"
                            rule: self.matches(r'^([A-Za-z0-9.-]+|\[.+\]):\+?0*[1-9]\d{0,4}$')
                        domain:
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                          type: string
                          x-kubernetes-validations:
                          - message: "a label of the domain is too long: write at most 63 characters between dots"
                            rule: "!self.matches('[^.]{64}')"
                        name:
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        url:
                          maxLength: 2048
                          minLength: 1
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
                            rule: >-
                              self.matches(r'(?i)^\s*https?:') &&
                              !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
                      required:
                      - address
                      - domain
                      - name
                      type: object
                    maxItems: 8
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                    x-kubernetes-validations:
                    - message: "two sites have the same name, domain or address: give each site its own"
                      rule: >-
                        self.all(a, self.exists_one(b, a.name == b.name || a.domain == b.domain ||
                        a.address == b.address))
                required:
                - caSecretRef
                - sites
                type: object
              files:
                nullable: true
                properties:
                  enabled:
                    type: boolean
                  guestUploads:
                    nullable: true
                    type: boolean
                  maxFileBytes:
                    maxLength: 32
                    maximum: 4294967296.0
                    minimum: 1024.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1Ki to 4Gi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 4294967296.5)"
                  siteQuotaBytes:
                    maxLength: 32
                    maximum: 1125899906842624.0
                    minimum: 1024.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1Ki to 1Pi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 1125899906842624.5)"
                  userQuotaBytes:
                    maxLength: 32
                    maximum: 1125899906842624.0
                    minimum: 1024.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1Ki to 1Pi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1024.0 && n <= 1125899906842624.5)"
                required:
                - enabled
                type: object
                x-kubernetes-validations:
                - message: "a file of maxFileBytes would never fit: lower it, or raise userQuotaBytes and siteQuotaBytes"
                  optionalOldSelf: true
                  rule: "oldSelf.hasValue() || (!has(self.maxFileBytes) || (!has(self.userQuotaBytes) || (type(self.maxFileBytes) == int ? double(self.maxFileBytes) : quantity(self.maxFileBytes).asApproximateFloat()) < (type(self.userQuotaBytes) == int ? double(self.userQuotaBytes) : quantity(self.userQuotaBytes).asApproximateFloat()) + 1.0) && (!has(self.siteQuotaBytes) || (type(self.maxFileBytes) == int ? double(self.maxFileBytes) : quantity(self.maxFileBytes).asApproximateFloat()) < (type(self.siteQuotaBytes) == int ? double(self.siteQuotaBytes) : quantity(self.siteQuotaBytes).asApproximateFloat()) + 1.0))"
                - message: "a file of maxFileBytes would never fit: lower it, or raise userQuotaBytes and siteQuotaBytes"
                  rule: "(!has(self.maxFileBytes) || (!has(self.userQuotaBytes) || (type(self.maxFileBytes) == int ? double(self.maxFileBytes) : quantity(self.maxFileBytes).asApproximateFloat()) < (type(self.userQuotaBytes) == int ? double(self.userQuotaBytes) : quantity(self.userQuotaBytes).asApproximateFloat()) + 1.0) && (!has(self.siteQuotaBytes) || (type(self.maxFileBytes) == int ? double(self.maxFileBytes) : quantity(self.maxFileBytes).asApproximateFloat()) < (type(self.siteQuotaBytes) == int ? double(self.siteQuotaBytes) : quantity(self.siteQuotaBytes).asApproximateFloat()) + 1.0)) || !(!has(oldSelf.maxFileBytes) || (!has(oldSelf.userQuotaBytes) || (type(oldSelf.maxFileBytes) == int ? double(oldSelf.maxFileBytes) : quantity(oldSelf.maxFileBytes).asApproximateFloat()) < (type(oldSelf.userQuotaBytes) == int ? double(oldSelf.userQuotaBytes) : quantity(oldSelf.userQuotaBytes).asApproximateFloat()) + 1.0) && (!has(oldSelf.siteQuotaBytes) || (type(oldSelf.maxFileBytes) == int ? double(oldSelf.maxFileBytes) : quantity(oldSelf.maxFileBytes).asApproximateFloat()) < (type(oldSelf.siteQuotaBytes) == int ? double(oldSelf.siteQuotaBytes) : quantity(oldSelf.siteQuotaBytes).asApproximateFloat()) + 1.0))"
              homeDomains:
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                  type: string
                  x-kubernetes-validations:
                  - message: "a label of the domain is too long: write at most 63 characters between dots"
                    rule: "!self.matches('[^.]{64}')"
                maxItems: 64
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              identitySecretRef:
                nullable: true
                properties:
                  key:
                    maxLength: 253
                    minLength: 1
                    type: string
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - key
                - name
                type: object
              image:
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
              limits:
                nullable: true
                properties:
                  archiveQueriesPerMinute:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  bytesPerSecond:
                    maxLength: 32
                    maximum: 1000000000.0
                    minimum: 1.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1 to 1000000000"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1.0 && n <= 1000000000.5)"
                  invitationsPerMinute:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxHistoryBytes:
                    maxLength: 32
                    maximum: 16777216.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 0 to 16Mi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 0.0 && n <= 16777216.5)"
                  maxOccupants:
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxRooms:
                    format: int32
                    maximum: 10000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                    x-kubernetes-validations:
                    - message: "the field has been removed: use roomsOfUsers"
                      rule: "false"
                  maxSessionsPerUser:
                    format: int32
                    maximum: 1000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  maxStanzaBytes:
                    maxLength: 32
                    maximum: 458752.0
                    minimum: 10000.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 10000 to 448Ki"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 10000.0 && n <= 458752.5)"
                  maxStanzaDepth:
                    format: int32
                    maximum: 240.0
                    minimum: 16.0
                    nullable: true
                    type: integer
                  messagesPerSecond:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  nicksPerMinute:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  notificationsPerMinute:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  presencesPerMinute:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  roomsOfUsers:
                    format: int32
                    maximum: 1000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  roomsPerUser:
                    format: int32
                    maximum: 1000000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  sentBytesPerSecond:
                    maxLength: 32
                    maximum: 2000000000.0
                    minimum: 65536.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 64Ki to 2000000000"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 65536.0 && n <= 2000000000.5)"
                  stanzasPerSecond:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  storeBytes:
                    maxLength: 32
                    maximum: 1125899906842624.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 0 to 1Pi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 0.0 && n <= 1125899906842624.5)"
                  subjectsPerMinute:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  usersPerDomain:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              maintenanceUntil:
                format: date-time
                nullable: true
                type: string
              networking:
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    maxProperties: 16
                    type: object
                  externalTrafficPolicy:
                    default: Cluster
                    enum:
                    - Cluster
                    - Local
                    type: string
                  ipFamilyPolicy:
                    default: SingleStack
                    enum:
                    - SingleStack
                    - PreferDualStack
                    - RequireDualStack
                    type: string
                  loadBalancerClass:
                    maxLength: 317
                    minLength: 1
                    nullable: true
                    type: string
                  loadBalancerSourceRanges:
                    items:
                      maxLength: 64
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
                        rule: isCIDR(self)
                    maxItems: 256
                    type: array
                  nodePort:
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  serviceType:
                    default: ClusterIP
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (self.serviceType == 'LoadBalancer' ||
                    !has(self.loadBalancerClass) && self.?loadBalancerSourceRanges.orValue([]).size() == 0)
                - message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
                  rule: >-
                    (self.serviceType == 'LoadBalancer' || !has(self.loadBalancerClass) &&
                    self.?loadBalancerSourceRanges.orValue([]).size() == 0) || !(oldSelf.serviceType ==
                    'LoadBalancer' || !has(oldSelf.loadBalancerClass) &&
                    oldSelf.?loadBalancerSourceRanges.orValue([]).size() == 0)
                - message: "a ClusterIP Service has no node port: set serviceType to NodePort or LoadBalancer, or delete nodePort"
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || (!has(self.nodePort) || self.serviceType != 'ClusterIP')
                - message: "a ClusterIP Service has no node port: set serviceType to NodePort or LoadBalancer, or delete nodePort"
                  rule: >-
                    (!has(self.nodePort) || self.serviceType != 'ClusterIP') ||
                    !(!has(oldSelf.nodePort) || oldSelf.serviceType != 'ClusterIP')
              podTemplate:
                nullable: true
                properties:
                  affinity:
                    nullable: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    maxProperties: 16
                    type: object
                  env:
                    default: []
                    items:
                      properties:
                        name:
                          maxLength: 253
                          minLength: 1
                          pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                          type: string
                          x-kubernetes-validations:
                          - message: "the operator sets this variable: delete it, and use the field of the MucService"
                            rule: "!(self in ['POD_IP', 'WARREN_ADMIN', 'WARREN_CONTROL', 'WARREN_CONTROL_PLAINTEXT', 'WARREN_DOMAIN', 'WARREN_MANIFESTS', 'WARREN_MESH', 'WARREN_MESH_ADDRESS', 'WARREN_MESH_NAME', 'WARREN_MESH_PLAINTEXT', 'WARREN_NAME', 'WARREN_S2S_CERT', 'WARREN_S2S_KEY', 'WARREN_STORE', 'WARREN_TLS_CA', 'WARREN_TLS_CERT', 'WARREN_TLS_KEY'])"
                        value:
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
                    items:
                      properties:
                        name:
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
                  labels:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    maxProperties: 16
                    type: object
                  nodeSelector:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    default: {}
                    maxProperties: 16
                    type: object
                  omitFixedIds:
                    nullable: true
                    type: boolean
                  priorityClassName:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  serviceAccountName:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  tolerations:
                    default: []
                    items:
                      properties:
                        effect:
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          - null
                          nullable: true
                          type: string
                        key:
                          maxLength: 317
                          nullable: true
                          type: string
                        operator:
                          enum:
                          - Equal
                          - Exists
                          - null
                          nullable: true
                          type: string
                        tolerationSeconds:
                          format: int32
                          maximum: 2000000000.0
                          minimum: 0.0
                          nullable: true
                          type: integer
                        value:
                          maxLength: 63
                          nullable: true
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                  topologySpreadConstraints:
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 8
                    type: array
                type: object
              recovery:
                nullable: true
                properties:
                  formerHub:
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                    type: string
                    x-kubernetes-validations:
                    - message: "a label of the domain is too long: write at most 63 characters between dots"
                      rule: "!self.matches('[^.]{64}')"
                  id:
                    maxLength: 64
                    minLength: 1
                    pattern: ^[A-Za-z0-9._-]+$
                    type: string
                  trust:
                    items:
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                      type: string
                      x-kubernetes-validations:
                      - message: "a label of the domain is too long: write at most 63 characters between dots"
                        rule: "!self.matches('[^.]{64}')"
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                required:
                - id
                type: object
              replicas:
                format: int32
                maximum: 1000.0
                minimum: 0.0
                nullable: true
                type: integer
              resources:
                nullable: true
                properties:
                  limits:
                    nullable: true
                    properties:
                      cpu:
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                      memory:
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    nullable: true
                    properties:
                      cpu:
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                      memory:
                        maxLength: 32
                        minimum: 0.0
                        nullable: true
                        pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                    type: object
                type: object
              roomCreation:
                enum:
                - Nobody
                - HomeUsers
                - Anybody
                - null
                nullable: true
                type: string
              store:
                nullable: true
                properties:
                  postgres:
                    nullable: true
                    properties:
                      caSecretRef:
                        nullable: true
                        properties:
                          key:
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      dsnSecretRef:
                        properties:
                          key:
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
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
                    nullable: true
                    properties:
                      claimName:
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - claimName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: set exactly one of sqlite and postgres
                  rule: has(self.sqlite) != has(self.postgres)
              timers:
                nullable: true
                properties:
                  domainGrace:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 0s to 1d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > -1000000 && n <= 86400000000000)"
                  liveness:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 100ms to 10m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 99000000 && n <= 600000000000)"
                  pingIdle:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 100ms to 10m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 99000000 && n <= 600000000000)"
                  pingInterval:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 100ms to 1m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 99000000 && n <= 60000000000)"
                  suspectAfter:
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1s to 10m"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 600000000000)"
                type: object
              tls:
                nullable: true
                properties:
                  secretName:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - secretName
                type: object
              transport:
                properties:
                  component:
                    nullable: true
                    properties:
                      host:
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: "not a host name or IP address: write the port in its own field, and no scheme or brackets"
                          rule: self.matches(r'^(\w[\w.-]*|([[:xdigit:]]*:){2,}[[:xdigit:].]*)$')
                      port:
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        type: integer
                      secretRef:
                        properties:
                          key:
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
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
                    nullable: true
                    properties:
                      blocked:
                        default: []
                        items:
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                          type: string
                          x-kubernetes-validations:
                          - message: "a label of the domain is too long: write at most 63 characters between dots"
                            rule: "!self.matches('[^.]{64}')"
                        maxItems: 1000
                        type: array
                        x-kubernetes-list-type: set
                      caSecretRef:
                        nullable: true
                        properties:
                          key:
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      deniedNetworks:
                        items:
                          maxLength: 64
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
                            rule: >-
                              self.matches(r'^((\d+\.){3}\d+(/([0-2]?\d|3[0-2]))?|([[:xdigit:]]*:){2,}[[:xdigit:].]*(/\d+)?)$')
                        maxItems: 256
                        nullable: true
                        type: array
                      mechanisms:
                        default: []
                        items:
                          enum:
                          - External
                          - Dialback
                          type: string
                        maxItems: 2
                        type: array
                        x-kubernetes-list-type: set
                      requireTls:
                        nullable: true
                        type: boolean
                      tls:
                        nullable: true
                        properties:
                          secretName:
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
                - message: set exactly one of component and s2s
                  rule: has(self.component) != has(self.s2s)
            required:
            - domain
            - homeDomains
            type: object
            x-kubernetes-validations:
            - message: "SQLite supports only one pod: set replicas: 1, or use store.postgres"
              rule: "!has(self.store) || !has(self.store.sqlite) || !has(self.replicas) || self.replicas <= 1"
            - message: set transport, clients or both
              rule: has(self.transport) || has(self.clients)
            - message: clients.domain must be one of homeDomains
              rule: "!has(self.clients) || self.clients.domain in self.homeDomains"
            - message: "homeDomains contains the domain of the rooms: list only the domains of the users' addresses"
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (!(self.domain in self.homeDomains))
            - message: "homeDomains contains the domain of the rooms: list only the domains of the users' addresses"
              rule: >-
                (!(self.domain in self.homeDomains)) || !(!(oldSelf.domain in
                oldSelf.homeDomains))
            - message: "recovery.formerHub is the site's own domain: delete the field"
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (self.?recovery.?formerHub.orValue('') != self.domain)
            - message: "recovery.formerHub is the site's own domain: delete the field"
              rule: >-
                (self.?recovery.?formerHub.orValue('') != self.domain) ||
                !(oldSelf.?recovery.?formerHub.orValue('') != oldSelf.domain)
            - message: "equal sites connect to each other directly: write transport.s2s, or delete equalSites"
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (!has(self.equalSites) || self.?transport.?s2s.hasValue())
            - message: "equal sites connect to each other directly: write transport.s2s, or delete equalSites"
              rule: >-
                (!has(self.equalSites) || self.?transport.?s2s.hasValue()) ||
                !(!has(oldSelf.equalSites) || oldSelf.?transport.?s2s.hasValue())
            - message: "no entry of equalSites.sites has the domain of this site's rooms: list every site, including this one"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.equalSites) || self.equalSites.sites.exists(s,
                s.domain == self.domain))
            - message: "no entry of equalSites.sites has the domain of this site's rooms: list every site, including this one"
              rule: >-
                (!has(self.equalSites) || self.equalSites.sites.exists(s, s.domain ==
                self.domain)) || !(!has(oldSelf.equalSites) || oldSelf.equalSites.sites.exists(s, s.domain
                == oldSelf.domain))
            - message: "only S2S mode accepts connections from other servers: delete networking, or write transport.s2s"
              optionalOldSelf: true
              rule: oldSelf.hasValue() || (!has(self.networking) || self.?transport.?s2s.hasValue())
            - message: "only S2S mode accepts connections from other servers: delete networking, or write transport.s2s"
              rule: >-
                (!has(self.networking) || self.?transport.?s2s.hasValue()) ||
                !(!has(oldSelf.networking) || oldSelf.?transport.?s2s.hasValue())
            - message: "clients must use TLS, so there is no port to expose: set clients.tls, or delete clients.networking.serviceType"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.store) ||
                self.?clients.?networking.?serviceType.orValue('ClusterIP') == 'ClusterIP' || has(self.clients.tls) ||
                !self.clients.?requireTls.orValue(true))
            - message: "clients must use TLS, so there is no port to expose: set clients.tls, or delete clients.networking.serviceType"
              rule: >-
                (!has(self.store) ||
                self.?clients.?networking.?serviceType.orValue('ClusterIP') == 'ClusterIP' || has(self.clients.tls) ||
                !self.clients.?requireTls.orValue(true)) || !(!has(oldSelf.store) ||
                oldSelf.?clients.?networking.?serviceType.orValue('ClusterIP') == 'ClusterIP' || has(oldSelf.clients.tls) ||
                !oldSelf.clients.?requireTls.orValue(true))
            - message: "clients.networking.nodePorts names a port that is not exposed: set serviceType to NodePort or LoadBalancer, clients.tls for xmpps and https, and requireTls: false for http"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.store) ||
                !self.?clients.?networking.?nodePorts.hasValue() || [self.clients.networking.nodePorts].all(p,
                (self.clients.networking.serviceType != 'ClusterIP' || !(has(p.xmpp) || has(p.xmpps) || has(p.http) ||
                has(p.https))) && (has(self.clients.tls) || !(has(p.xmpps) || has(p.https))) &&
                !(has(p.http) && self.clients.?requireTls.orValue(true))))
            - message: "clients.networking.nodePorts names a port that is not exposed: set serviceType to NodePort or LoadBalancer, clients.tls for xmpps and https, and requireTls: false for http"
              rule: >-
                (!has(self.store) || !self.?clients.?networking.?nodePorts.hasValue() ||
                [self.clients.networking.nodePorts].all(p, (self.clients.networking.serviceType !=
                'ClusterIP' || !(has(p.xmpp) || has(p.xmpps) || has(p.http) || has(p.https))) &&
                (has(self.clients.tls) || !(has(p.xmpps) || has(p.https))) && !(has(p.http) &&
                self.clients.?requireTls.orValue(true)))) || !(!has(oldSelf.store) ||
                !oldSelf.?clients.?networking.?nodePorts.hasValue() ||
                [oldSelf.clients.networking.nodePorts].all(p, (oldSelf.clients.networking.serviceType != 'ClusterIP' || !(has(p.xmpp) ||
                has(p.xmpps) || has(p.http) || has(p.https))) && (has(oldSelf.clients.tls) ||
                !(has(p.xmpps) || has(p.https))) && !(has(p.http) &&
                oldSelf.clients.?requireTls.orValue(true))))
            - message: "files need clients.publicUrl: set it to the address at which browsers reach the service"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.files) || !self.files.enabled ||
                self.?clients.?publicUrl.hasValue())
            - message: "files need clients.publicUrl: set it to the address at which browsers reach the service"
              rule: >-
                (!has(self.files) || !self.files.enabled ||
                self.?clients.?publicUrl.hasValue()) || !(!has(oldSelf.files) || !oldSelf.files.enabled ||
                oldSelf.?clients.?publicUrl.hasValue())
            - message: "with clients, the operator sets WARREN_C2S, WARREN_C2S_CERT, WARREN_C2S_KEY, WARREN_C2S_TLS, WARREN_HTTP, WARREN_HTTPS, WARREN_TOKEN_KEY: delete the entry in podTemplate.env"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?clients.hasValue() || !has(self.podTemplate) ||
                !self.podTemplate.env.exists(e, e.name in ['WARREN_C2S', 'WARREN_C2S_CERT',
                'WARREN_C2S_KEY', 'WARREN_C2S_TLS', 'WARREN_HTTP', 'WARREN_HTTPS', 'WARREN_TOKEN_KEY']))
            - message: "with clients, the operator sets WARREN_C2S, WARREN_C2S_CERT, WARREN_C2S_KEY, WARREN_C2S_TLS, WARREN_HTTP, WARREN_HTTPS, WARREN_TOKEN_KEY: delete the entry in podTemplate.env"
              rule: >-
                (!self.?clients.hasValue() || !has(self.podTemplate) ||
                !self.podTemplate.env.exists(e, e.name in ['WARREN_C2S', 'WARREN_C2S_CERT', 'WARREN_C2S_KEY',
                'WARREN_C2S_TLS', 'WARREN_HTTP', 'WARREN_HTTPS', 'WARREN_TOKEN_KEY'])) ||
                !(!oldSelf.?clients.hasValue() || !has(oldSelf.podTemplate) || !oldSelf.podTemplate.env.exists(e,
                e.name in ['WARREN_C2S', 'WARREN_C2S_CERT', 'WARREN_C2S_KEY', 'WARREN_C2S_TLS',
                'WARREN_HTTP', 'WARREN_HTTPS', 'WARREN_TOKEN_KEY']))
            - message: "with store.postgres.caSecretRef, the operator sets PGSSLROOTCERT, PGSSLMODE: delete the entry in podTemplate.env"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?store.?postgres.?caSecretRef.hasValue() ||
                !has(self.podTemplate) || !self.podTemplate.env.exists(e, e.name in ['PGSSLROOTCERT',
                'PGSSLMODE']))
            - message: "with store.postgres.caSecretRef, the operator sets PGSSLROOTCERT, PGSSLMODE: delete the entry in podTemplate.env"
              rule: >-
                (!self.?store.?postgres.?caSecretRef.hasValue() || !has(self.podTemplate) ||
                !self.podTemplate.env.exists(e, e.name in ['PGSSLROOTCERT', 'PGSSLMODE'])) ||
                !(!oldSelf.?store.?postgres.?caSecretRef.hasValue() || !has(oldSelf.podTemplate) ||
                !oldSelf.podTemplate.env.exists(e, e.name in ['PGSSLROOTCERT', 'PGSSLMODE']))
            - message: "with transport.s2s.caSecretRef, the operator sets WARREN_S2S_CA: delete the entry in podTemplate.env"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?transport.?s2s.?caSecretRef.hasValue() ||
                !has(self.podTemplate) || !self.podTemplate.env.exists(e, e.name in ['WARREN_S2S_CA']))
            - message: "with transport.s2s.caSecretRef, the operator sets WARREN_S2S_CA: delete the entry in podTemplate.env"
              rule: >-
                (!self.?transport.?s2s.?caSecretRef.hasValue() || !has(self.podTemplate) ||
                !self.podTemplate.env.exists(e, e.name in ['WARREN_S2S_CA'])) ||
                !(!oldSelf.?transport.?s2s.?caSecretRef.hasValue() || !has(oldSelf.podTemplate) ||
                !oldSelf.podTemplate.env.exists(e, e.name in ['WARREN_S2S_CA']))
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?"
                reason: Pending
                status: Unknown
                type: Ready
            nullable: true
            properties:
              conditions:
                default: []
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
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
              copies:
                format: int32
                maximum: 100000000.0
                minimum: 0.0
                nullable: true
                type: integer
              database:
                maxLength: 1024
                nullable: true
                type: string
              gateway:
                nullable: true
                properties:
                  name:
                    maxLength: 63
                    pattern: ^[a-z0-9-]+$
                    type: string
                  namespace:
                    maxLength: 63
                    pattern: ^[a-z0-9-]+$
                    type: string
                required:
                - name
                - namespace
                type: object
              observedGeneration:
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              problems:
                items:
                  properties:
                    message:
                      maxLength: 1024
                      type: string
                    reason:
                      maxLength: 64
                      type: string
                    severity:
                      enum:
                      - Error
                      - Warning
                      type: string
                    subject:
                      maxLength: 253
                      type: string
                  required:
                  - message
                  - reason
                  - severity
                  - subject
                  type: object
                maxItems: 16
                type: array
              readyReplicas:
                format: int32
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
              recovery:
                nullable: true
                properties:
                  id:
                    maxLength: 64
                    type: string
                  sources:
                    format: int32
                    maximum: 100000.0
                    minimum: 0.0
                    type: integer
                  sourcesDone:
                    format: int32
                    maximum: 100000.0
                    minimum: 0.0
                    type: integer
                  state:
                    maxLength: 64
                    type: string
                required:
                - id
                - sources
                - sourcesDone
                - state
                type: object
              replicas:
                format: int32
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
              rooms:
                nullable: true
                properties:
                  accepted:
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                  programmed:
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                  total:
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
                maxLength: 1024
                nullable: true
                type: string
              storeId:
                maxLength: 64
                nullable: true
                type: string
              updatedReplicas:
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
        - message: metadata.name must be at most 63 characters long, because it is used in labels
          rule: self.metadata.name.size() <= 63
    served: true
    storage: false
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
