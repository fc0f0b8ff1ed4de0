# Generated from crds/src by `cargo run -p warren-crds --example generate`. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federatedrooms.warren.chat
spec:
  group: warren.chat
  names:
    categories:
    - muc
    kind: FederatedRoom
    plural: federatedrooms
    shortNames:
    - froom
    singular: federatedroom
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.jid
      name: JID
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.peerSummary
      name: Peers
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .spec.serviceRef.name
      name: Service
      priority: 1
      type: string
    - jsonPath: .spec.federation.uplink.mode
      name: Mode
      priority: 1
      type: string
    - jsonPath: .status.occupants.total
      name: Occupants
      priority: 1
      type: integer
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
          FederatedRoom is one chat room of a MucService and its federation with rooms of
          other sites.
        properties:
          spec:
            description: Address, configuration and federation of the room.
            properties:
              affiliations:
                description: Owners, admins, members and banned users.
                nullable: true
                properties:
                  entries:
                    default: []
                    description: One entry for each user or domain. 500 at most.
                    items:
                      description: The affiliation of a user, or of all users of a domain.
                      properties:
                        affiliation:
                          description: |-
                            Owner: may do everything. Admin: may ban and grant membership. Member: may enter a members-only room.
                            Outcast: banned.
                          enum:
                          - Owner
                          - Admin
                          - Member
                          - Outcast
                          type: string
                        jid:
                          description: |-
                            The user's bare JID, user@domain. For Member and Outcast, a domain alone matches all its users; for Outcast, so
                            does *@domain. There are no other wildcards.
                          maxLength: 1024
                          minLength: 1
                          type: string
                      required:
                      - affiliation
                      - jid
                      type: object
                    maxItems: 500
                    type: array
                    x-kubernetes-list-map-keys:
                    - jid
                    x-kubernetes-list-type: map
                  policy:
                    default: Additive
                    description: "Additive: the entries are ensured and others are left alone (default). Authoritative: others are removed."
                    enum:
                    - Additive
                    - Authoritative
                    type: string
                type: object
              archive:
                description: "How much of what was said is kept. Default: what the MucService says."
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
              config:
                description: How the room behaves.
                nullable: true
                properties:
                  anonymity:
                    description: "Who sees real JIDs. SemiAnonymous: moderators (default). NonAnonymous: everybody."
                    enum:
                    - SemiAnonymous
                    - NonAnonymous
                    - null
                    nullable: true
                    type: string
                  changeSubject:
                    description: Participants, not only moderators, may set the subject. Default false.
                    nullable: true
                    type: boolean
                  history:
                    description: What newcomers are shown of what was said.
                    nullable: true
                    properties:
                      maxAge:
                        description: "Messages older than this duration are not shown, such as 1h30m or 30d. 1s to 3650d. Default: no limit."
                        maxLength: 32
                        maximum: 0.0
                        minimum: 0.0
                        nullable: true
                        pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                        x-kubernetes-int-or-string: true
                      maxMessages:
                        description: |-
                          The maximum number of messages; 0 disables history. 0 to 500. Values from 501 to 1000 are deprecated and mean
                          500. Default 50.
                        format: int32
                        maximum: 1000.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  maxOccupants:
                    description: "Occupant limit. Admins and owners count, but may exceed it. 1 to 10000. Default: limits.maxOccupants of the service."
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  membersOnly:
                    description: Only members, admins and owners may enter. Default false.
                    nullable: true
                    type: boolean
                  moderated:
                    description: Newcomers are visitors without a voice until they are given one. Default false.
                    nullable: true
                    type: boolean
                  passwordProtected:
                    description: |-
                      Set to false to confirm that an existing room loses its password. True requires passwordSecretRef.
                      Default: true if passwordSecretRef is set.
                    nullable: true
                    type: boolean
                  passwordSecretRef:
                    description: "The password that is needed to enter. Default: none is needed."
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
                  presenceBroadcast:
                    description: |-
                      The roles whose presence is broadcast to the other occupants (muc#roomconfig_presencebroadcast). For a large
                      audience, set moderated and list only Moderator and Participant. If unset, the owners choose in their clients,
                      and all roles are broadcast until they do.
                    items:
                      description: The role of an occupant (XEP-0045 5.1).
                      enum:
                      - Moderator
                      - Participant
                      - Visitor
                      type: string
                    maxItems: 3
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                type: object
              deletionPolicy:
                default: Retain
                description: |-
                  What happens to the room when this object is deleted. Retain: it leaves its federation and keeps its
                  history (default). Destroy: occupants are sent out and everything is deleted.
                enum:
                - Retain
                - Destroy
                type: string
              description:
                description: "Longer text for people. 1024 characters at most. Default: empty."
                maxLength: 1024
                nullable: true
                type: string
              federation:
                description: |-
                  Rooms of other sites that this one is joined with. Default: none, except that a FederationPeer may admit
                  its rooms to this one (spec.rooms there); a semi-anonymous room then needs jidExposure here.
                nullable: true
                properties:
                  collision:
                    description: "Deprecated: a conflicting nickname always gets an alias. Alias has no effect, and Strict is refused."
                    enum:
                    - Alias
                    - Strict
                    - null
                    nullable: true
                    type: string
                  downlinks:
                    default: []
                    description: >-
                      Peers whose rooms may join this one, beyond those that a FederationPeer admits
                      itself. 64 at most.
                    items:
                      description: A peer whose rooms may join this one.
                      properties:
                        peer:
                          description: Name of the FederationPeer, in the namespace of the MucService.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        remoteKick:
                          description: "As in the FederationPeer, for this room. Default: what the FederationPeer says."
                          enum:
                          - Honour
                          - Ignore
                          - null
                          nullable: true
                          type: string
                        remoteModeration:
                          description: "As in the FederationPeer, for this room. Default: what the FederationPeer says."
                          enum:
                          - Honour
                          - Hide
                          - Ignore
                          - null
                          nullable: true
                          type: string
                      required:
                      - peer
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-map-keys:
                    - peer
                    x-kubernetes-list-type: map
                  jidExposure:
                    description: |-
                      What peers are told of real JIDs; no default for a semi-anonymous room. Real: the JIDs themselves, as
                      XEP-0289 has it: the peers' administrators and moderators see them. Alias is deprecated and refused.
                    enum:
                    - Real
                    - Alias
                    - null
                    nullable: true
                    type: string
                  remoteMembers:
                    default: Listed
                    description: |-
                      Who decides which users of other sites may enter a members-only room and speak in a moderated one, and which
                      role and affiliation are shown for them. Listed: the affiliations of this room, as for everybody; an entry may
                      name a whole domain (default). TrustPeer: their own site, except that a ban here holds.
                    enum:
                    - Listed
                    - TrustPeer
                    - null
                    nullable: true
                    type: string
                  required:
                    default: []
                    description: |-
                      Names of FederationPeers without which the room is not Ready while it is occupied; uplink or downlinks name each.
                      64 at most. Default: none.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  uplink:
                    description: "The remote room that this one joins, and what to join instead. Default: it joins none and is only joined."
                    nullable: true
                    properties:
                      candidates:
                        description: |-
                          The remote room. Of several the first that answers is joined; while it is lost, the next one, until a better one answers
                          again. Each peer must be allowed to speak for all who may come by it (vouch). Peers are distinct.
                        items:
                          description: One remote room.
                          properties:
                            peer:
                              description: Name of the FederationPeer, in the namespace of the MucService.
                              maxLength: 63
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                            room:
                              description: "Localpart of the room there. Default: our own."
                              maxLength: 256
                              minLength: 1
                              nullable: true
                              pattern: ^[^\x00-\x20"&'/:<>@\x7F]+$
                              type: string
                          required:
                          - peer
                          type: object
                        maxItems: 8
                        minItems: 1
                        type: array
                        x-kubernetes-list-map-keys:
                        - peer
                        x-kubernetes-list-type: map
                      failoverAfter:
                        description: |-
                          A candidate that is lost for so long is given up for the next one; at once if it has not answered yet, or was joined
                          only for a moment. Default 30s; 1s to 24h. Beyond peeringGrace of the FederationPeer people seem to leave meanwhile.
                        maxLength: 32
                        maximum: 0.0
                        minimum: 0.0
                        nullable: true
                        pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                        x-kubernetes-int-or-string: true
                      join:
                        default: WhenOccupied
                        description: |-
                          WhenOccupied: the remote room is joined as long as somebody is in this one, as XEP-0289 has it (default). Always: also without
                          anybody, so that the archive of this site has what is said meanwhile. What was said before it joined comes only with sharesArchive.
                          Needs flavour Warren in the FederationPeer.
                        enum:
                        - WhenOccupied
                        - Always
                        type: string
                      mode:
                        default: PrimaryPrimary
                        description: |-
                          PrimaryPrimary: both sides decide for themselves and go on alone when the link is lost (default; XEP-0289
                          called it master-master). PrimaryReplica: the remote room is the primary of this one (master-slave). What is said here is
                          shown when it has come back from there, so that the order is the same on all sites. Only replicas may join a replica.
                        enum:
                        - PrimaryPrimary
                        - PrimaryReplica
                        type: string
                      profile:
                        description: "Deprecated: use profile of the FederationPeer. Normal has no effect, and the other values are refused."
                        enum:
                        - Normal
                        - Slow
                        - HF
                        - null
                        nullable: true
                        type: string
                      sync:
                        description: "Deprecated: use join. WhenOccupied has no effect, and Mirrored is refused."
                        enum:
                        - WhenOccupied
                        - Mirrored
                        - null
                        nullable: true
                        type: string
                      whenCut:
                        description: |-
                          Only with PrimaryReplica: what happens to messages while the primary cannot be reached. Refuse: senders are told to try
                          again later (default). Continue: they are shown here, and brought to the primary afterwards, in whatever order that gives.
                        enum:
                        - Refuse
                        - Continue
                        - null
                        nullable: true
                        type: string
                    required:
                    - candidates
                    type: object
                type: object
                x-kubernetes-validations:
                - message: required names peers of uplink.candidates and downlinks only
                  rule: >-
                    self.required.all(r, self.downlinks.exists(d, d.peer == r) || (has(self.uplink)
                    && self.uplink.candidates.exists(c, c.peer == r)))
              localpart:
                description: "What stands before the @ of the room's address. Default: metadata.name. 1 to 256 characters. Immutable."
                maxLength: 256
                minLength: 1
                nullable: true
                pattern: ^[^\x00-\x20"&'/:<>@\x7F]+$
                type: string
                x-kubernetes-validations:
                - message: "localpart is immutable: delete and re-create"
                  rule: self == oldSelf
              serviceRef:
                description: The MucService that hosts the room. Immutable.
                properties:
                  name:
                    description: Name of the MucService.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  namespace:
                    description: "Its namespace. Default: the room's. Another one must allow it: MucService.spec.allowedRooms."
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: "serviceRef is immutable: delete and re-create"
                  rule: self == oldSelf
              title:
                description: "Name for people. 256 characters at most. Default: empty."
                maxLength: 256
                nullable: true
                type: string
            required:
            - serviceRef
            type: object
            x-kubernetes-validations:
            - message: "localpart may not be added or removed later: delete and re-create"
              rule: has(self.localpart) == has(oldSelf.localpart)
            - message: "a federated semi-anonymous room says federation.jidExposure: who may see real JIDs"
              rule: "!has(self.federation) || has(self.federation.jidExposure) || (has(self.config) && has(self.config.anonymity) && self.config.anonymity == 'NonAnonymous')"
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?"
                reason: Pending
                status: Unknown
                type: Ready
            description: What the operator says of a FederatedRoom.
            nullable: true
            properties:
              conditions:
                default: []
                description: Accepted, Programmed, Hosted, Federated, Ready, and Paused while it is.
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
              configVersion:
                description: Generation of what the room's owner has acknowledged last.
                maxLength: 64
                nullable: true
                type: string
              jid:
                description: The room's address.
                maxLength: 2048
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that this status is about.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              occupants:
                description: "Deprecated and never set: use the metric warren_occupants."
                nullable: true
                properties:
                  local:
                    description: Occupants at this site.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                  remote:
                    description: Occupants at other sites.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                  sampledAt:
                    description: The time of the sample.
                    format: date-time
                    type: string
                  total:
                    description: All occupants.
                    format: int32
                    maximum: 100000000.0
                    minimum: 0.0
                    type: integer
                required:
                - local
                - remote
                - sampledAt
                - total
                type: object
              peerSummary:
                description: "Peers that are joined, of all that are listed: 2/3."
                maxLength: 16
                nullable: true
                type: string
              peers:
                default: []
                description: >-
                  The peers that uplink and downlinks name, and those that have joined the room
                  without that.
                items:
                  description: One peer of a room.
                  properties:
                    direction:
                      description: "Uplink: we join it. Downlink: it joins us."
                      enum:
                      - Uplink
                      - Downlink
                      type: string
                    error:
                      description: "Deprecated and never set: use the condition Federated."
                      nullable: true
                      properties:
                        message:
                          description: A human-readable message.
                          maxLength: 256
                          type: string
                        reason:
                          description: A machine-readable reason.
                          maxLength: 64
                          type: string
                      required:
                      - message
                      - reason
                      type: object
                    lastSync:
                      description: "Deprecated and never set: use since."
                      format: date-time
                      nullable: true
                      type: string
                    peer:
                      description: Name of the FederationPeer.
                      maxLength: 63
                      type: string
                    remoteOccupants:
                      description: Deprecated and never set.
                      format: int32
                      maximum: 100000000.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    rttMillis:
                      description: Deprecated and never set.
                      format: int32
                      maximum: 100000.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                    since:
                      description: Last change of the state.
                      format: date-time
                      nullable: true
                      type: string
                    state:
                      description: |-
                        Idle: the room has no local occupants. Connecting: the join is unanswered. Joined. Degraded: joined, but
                        suspected to be lost or resynchronising. Unreachable: lost. Rejected: the peer refused the join.
                      enum:
                      - Idle
                      - Connecting
                      - Joined
                      - Degraded
                      - Unreachable
                      - Denied
                      - Rejected
                      type: string
                  required:
                  - direction
                  - peer
                  - state
                  type: object
                maxItems: 128
                type: array
                x-kubernetes-list-map-keys:
                - peer
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        title: FederatedRoom
        type: object
        x-kubernetes-validations:
        - message: "metadata.name may have 63 characters at most: it is used in labels"
          rule: self.metadata.name.size() <= 63
    selectableFields:
    - jsonPath: .spec.serviceRef.name
    served: true
    storage: true
    subresources:
      status: {}
