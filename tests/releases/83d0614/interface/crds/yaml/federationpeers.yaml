# Generated from crds/src by `cargo run -p warren-crds --example generate`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federationpeers.warren.chat
spec:
  group: warren.chat
  names:
    categories:
    - muc
    kind: FederationPeer
    plural: federationpeers
    shortNames:
    - fpeer
    singular: federationpeer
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
    - jsonPath: .spec.suspended
      name: Suspended
      type: boolean
    - jsonPath: .spec.flavour
      name: Flavour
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
        description: >-
          FederationPeer allow-lists one remote room service for the MucServices of its
          namespace. Without one, no remote room may join ours and none of ours joins a
          remote one. Unstable until the first release.
        properties:
          spec:
            description: >-
              Which remote room service is a peer, whose users it may speak for, and which of
              our rooms it may join.
            properties:
              auth:
                description: |-
                  How the peer must prove who it is. Default: whatever the transport proves. Behind a component this is refused as
                  AuthNotEnforceable: there the proof is the XMPP server's business.
                nullable: true
                properties:
                  caBundleRef:
                    description: "Certificate authorities that may vouch for the peer, as PEM. Default: the system's."
                    nullable: true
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
                  mechanism:
                    description: "External: by certificate. Dialback: by asking back. Default: either."
                    enum:
                    - External
                    - Dialback
                    - null
                    nullable: true
                    type: string
                  pinnedSha256:
                    default: []
                    description: "SHA-256 of the public keys that the peer may have, in hexadecimal. 8 at most. Default: any key."
                    items:
                      maxLength: 64
                      minLength: 64
                      pattern: ^[0-9a-f]+$
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  requireTls:
                    description: Whether streams without TLS are refused. Default true.
                    nullable: true
                    type: boolean
                type: object
              direction:
                default: Both
                description: "Who may open peerings. Both: either side (default). Inbound, Outbound: refused as NotSupportedYet."
                enum:
                - Both
                - Inbound
                - Outbound
                type: string
              domain:
                description: >-
                  Domain of the remote room service (of its rooms, not of its users). Lower-case,
                  A-label form.
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                type: string
                x-kubernetes-validations:
                - message: domains are written in lower case
                  rule: self == self.lowerAscii()
              endpoints:
                default: []
                description: >-
                  Where the peer is reached, instead of what DNS says. 8 at most. Refused as
                  NotSupportedYet.
                items:
                  description: One address of a peer.
                  properties:
                    directTls:
                      default: false
                      description: "Whether TLS begins with the connection (XEP-0368). Default false: STARTTLS."
                      type: boolean
                    host:
                      description: Host name or IP address.
                      maxLength: 253
                      minLength: 1
                      type: string
                    port:
                      description: Port, 1 to 65535.
                      format: int32
                      maximum: 65535.0
                      minimum: 1.0
                      type: integer
                  required:
                  - host
                  - port
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - host
                - port
                x-kubernetes-list-type: map
              flavour:
                default: Auto
                description: |-
                  What the remote node speaks. Auto: found out at the first join (default). Warren: Warren's own extension.
                  Openfire, Xep: refused as NotSupportedYet.
                enum:
                - Auto
                - Warren
                - Openfire
                - Xep
                type: string
              jidExposure:
                description: |-
                  What the peer is told of real JIDs by rooms that do not say. Default: every room says. Refused as
                  NotSupportedYet.
                enum:
                - Real
                - Alias
                - null
                nullable: true
                type: string
              limits:
                description: "What is taken from the peer at most. Default: no bounds of its own. Refused as NotSupportedYet."
                nullable: true
                properties:
                  bytesPerSecond:
                    description: Bytes a second. 1000 to 1000000000.
                    format: int32
                    maximum: 1000000000.0
                    minimum: 1000.0
                    nullable: true
                    type: integer
                  maxRooms:
                    description: Rooms that it may join. 1 to 1000000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  stanzasPerSecond:
                    description: Stanzas a second. 1 to 1000000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              remoteKick:
                description: |-
                  What a kick of one of our users by the peer does here. Honour: the user leaves (default). Ignore: refused as
                  NotSupportedYet.
                enum:
                - Honour
                - Ignore
                - null
                nullable: true
                type: string
              remoteModeration:
                description: |-
                  What a moderation by the peer (XEP-0425) does here. Ignore: nothing (default). Honour, Hide: refused as
                  NotSupportedYet.
                enum:
                - Honour
                - Hide
                - Ignore
                - null
                nullable: true
                type: string
              rooms:
                description: |-
                  Which of our rooms the peer's rooms may join: exactly one of localparts, all and selector. Default: none but those
                  that list the peer under federation.downlinks.
                nullable: true
                properties:
                  all:
                    description: "true: all rooms of the service."
                    nullable: true
                    type: boolean
                  localparts:
                    description: Localparts of rooms. 1 to 500.
                    items:
                      maxLength: 256
                      minLength: 1
                      pattern: ^[^\x00-\x20"&'/:<>@\x7F]+$
                      type: string
                    maxItems: 500
                    minItems: 1
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                  namespaces:
                    description: "Namespaces that the FederatedRoom must be in. Default: any that the service takes. Refused as NotSupportedYet."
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
                  onDemand:
                    default: false
                    description: >-
                      Whether a join makes the room if there is none. Default false; true is refused
                      as NotSupportedYet.
                    type: boolean
                  selector:
                    description: Labels that the FederatedRoom must have. Refused as NotSupportedYet.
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
                - message: "say exactly one of localparts, all: true and selector"
                  rule: "[has(self.localparts), has(self.all) && self.all, has(self.selector)].filter(x, x).size() == 1"
              suspended:
                default: false
                description: "The kill switch: true closes all peerings with this peer and refuses its joins. Default false."
                type: boolean
              timers:
                description: Waiting times of peerings with this peer.
                nullable: true
                properties:
                  ackTimeout:
                    description: >-
                      A stanza that the peer leaves unacknowledged for so long makes the peering
                      Suspect. Default 10s; 100ms to 10m.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                  peeringGrace:
                    description: Occupants behind a lost peering stay for so long. Default 60s; 0s to 24h.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                  retry:
                    description: |-
                      An unanswered join or resync is tried again after so long at first; doubles up to 16 times that.
                      Default 5s; 100ms to 10m.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                type: object
              vouch:
                description: |-
                  Whose JIDs the peer's rooms may vouch for: exactly one of domains and any. Users of our own homeDomains
                  never.
                properties:
                  any:
                    description: "true: anybody but our own users. Only for peers that are trusted with every name in the world."
                    nullable: true
                    type: boolean
                  domains:
                    description: Users of these domains. 1 to 64, lower-case, A-label form.
                    items:
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                      type: string
                    maxItems: 64
                    minItems: 1
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                type: object
                x-kubernetes-validations:
                - message: "say exactly one of domains and any: true"
                  rule: has(self.domains) != (has(self.any) && self.any)
            required:
            - domain
            - vouch
            type: object
          status:
            description: What the operator says of a FederationPeer.
            nullable: true
            properties:
              certificate:
                description: The peer's certificate. Not filled in behind a component.
                nullable: true
                properties:
                  fingerprint:
                    description: SHA-256 in hexadecimal.
                    maxLength: 64
                    type: string
                  notAfter:
                    description: When it ends.
                    format: date-time
                    type: string
                required:
                - fingerprint
                - notAfter
                type: object
              conditions:
                default: []
                description: Accepted, Programmed, Ready, and Paused while it is.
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
              lastConnected:
                description: When the state last became Joined. Not filled in yet.
                format: date-time
                nullable: true
                type: string
              lastError:
                description: Why it is not. Not filled in yet.
                nullable: true
                properties:
                  message:
                    description: In a sentence, without control characters.
                    maxLength: 256
                    type: string
                  reason:
                    description: In one word.
                    maxLength: 64
                    type: string
                required:
                - message
                - reason
                type: object
              link:
                description: The stream to the peer. Not filled in behind a component.
                nullable: true
                properties:
                  auth:
                    description: How the peer has proven who it is.
                    maxLength: 16
                    type: string
                  direction:
                    description: Who has opened it.
                    maxLength: 16
                    type: string
                  tls:
                    description: "Version of TLS; empty: none."
                    maxLength: 16
                    type: string
                required:
                - auth
                - direction
                - tls
                type: object
              observedGeneration:
                description: Generation of the spec that this status is about.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              rooms:
                description: Rooms that name the peer. Not filled in yet.
                format: int32
                maximum: 100000000.0
                minimum: 0.0
                nullable: true
                type: integer
              state:
                description: Best state among the rooms. Not filled in yet.
                enum:
                - Idle
                - Connecting
                - Joined
                - Degraded
                - Unreachable
                - Denied
                - Rejected
                - null
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: FederationPeer
        type: object
        x-kubernetes-validations:
        - message: "metadata.name may have 63 characters at most: it is used in labels"
          rule: self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
      status: {}
