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
    - jsonPath: .status.conditions[?(@.type=="Federated")].reason
      name: Federation
      type: string
    - jsonPath: .status.conditions[?(@.type=="Paging")].reason
      name: Paging
      type: string
    - jsonPath: .status.onCall
      name: On-Call
      priority: 1
      type: string
    - jsonPath: .status.pageable
      name: Pageable
      priority: 1
      type: integer
    - jsonPath: .spec.serviceRef.name
      name: Service
      priority: 1
      type: string
    - jsonPath: .spec.federation.uplink.mode
      name: Mode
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
        description: >-
          FederatedRoom declares a chat room of a MucService, and optionally federates it
          with rooms on other sites.
        properties:
          spec:
            description: "The desired state of the room: its address, settings and federation."
            properties:
              affiliations:
                description: Owners, admins, members and banned users.
                nullable: true
                properties:
                  entries:
                    default: []
                    description: The affiliations, with one entry for each user or domain. At most 500 entries.
                    items:
                      description: The affiliation of a user, or of all users of a domain.
                      properties:
                        affiliation:
                          description: |-
                            Owner: has full control of the room. Admin: may ban users and grant membership. Member: may enter a members-only
                            room. Outcast: is banned.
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
                          x-kubernetes-validations:
                          - message: "not the address of a user or a domain: write one user@domain, without a prefix or a resource"
                            rule: self.matches(r'^([^\s"&\x27/:<>@]+@)?[^@/]+$')
                      required:
                      - affiliation
                      - jid
                      type: object
                      x-kubernetes-validations:
                      - message: "an owner or admin must be a user: write user@domain"
                        optionalOldSelf: true
                        rule: >-
                          oldSelf.hasValue() || (self.affiliation in ['Member', 'Outcast'] ||
                          self.jid.contains('@'))
                      - message: "an owner or admin must be a user: write user@domain"
                        rule: >-
                          (self.affiliation in ['Member', 'Outcast'] || self.jid.contains('@')) ||
                          !(oldSelf.affiliation in ['Member', 'Outcast'] || oldSelf.jid.contains('@'))
                    maxItems: 500
                    type: array
                    x-kubernetes-list-map-keys:
                    - jid
                    x-kubernetes-list-type: map
                  policy:
                    default: Additive
                    description: |-
                      How entries are reconciled. Additive (default): the listed affiliations are applied, and others are kept.
                      Authoritative: affiliations that are not listed are removed.
                    enum:
                    - Additive
                    - Authoritative
                    type: string
                type: object
              api:
                description: |-
                  The room's HTTP API, whose token reads the alerts and all messages, and sets who is on call. It requires
                  spec.clients in the MucService. Default: off.
                nullable: true
                properties:
                  generateSecret:
                    description: |-
                      Whether the operator generates the token, as for a webhook. It writes the keys token and url to the Secret
                      RESOURCE-api. Default false.
                    nullable: true
                    type: boolean
                  tokenSecretRef:
                    description: >-
                      The Secret key that holds the token, as for a webhook. Set either this field or
                      generateSecret.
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
                type: object
                x-kubernetes-validations:
                - message: "the API needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (has(self.tokenSecretRef) !=
                    self.?generateSecret.orValue(false))
                - message: "the API needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
                  rule: >-
                    (has(self.tokenSecretRef) != self.?generateSecret.orValue(false)) ||
                    !(has(oldSelf.tokenSecretRef) != oldSelf.?generateSecret.orValue(false))
              archive:
                description: >-
                  The room's archive and retention settings. Each omitted field is inherited from
                  the MucService.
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
              bookmark:
                description: |-
                  Whether the room appears in the bookmarks of its members who connect directly, so that their clients join it
                  automatically. This also applies to its copies. An open room with federation.allSites appears for every account.
                  Default false.
                nullable: true
                type: boolean
              bookmarkForEverybody:
                description: >-
                  Like bookmark, but an open room appears for every account, on this site and on
                  each site that has a copy. Default false.
                nullable: true
                type: boolean
              config:
                description: The room's access, moderation and history settings.
                nullable: true
                properties:
                  allowInvites:
                    description: |-
                      Whether members may invite others, who become members. If unset, the owners choose in their clients, and only
                      admins may until they do.
                    nullable: true
                    type: boolean
                  anonymity:
                    description: "Who can see the occupants' real JIDs. SemiAnonymous (default): only moderators. NonAnonymous: all occupants."
                    enum:
                    - SemiAnonymous
                    - NonAnonymous
                    - null
                    nullable: true
                    type: string
                  changeSubject:
                    description: >-
                      Whether participants may change the subject. Moderators always may. Default
                      false.
                    nullable: true
                    type: boolean
                  history:
                    description: "Limits on the join history: the recent messages that a client receives when it joins."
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
                        x-kubernetes-validations:
                        - message: "out of bounds: write a duration from 1s to 3650d"
                          optionalOldSelf: true
                          rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 315360000000000000)"
                      maxMessages:
                        description: The maximum number of messages; 0 disables history. 0 to 500. Default 50.
                        format: int32
                        maximum: 500.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  maxOccupants:
                    description: |-
                      The maximum number of occupants. Admins and owners count towards it, but may enter a full room. 1 to 10000.
                      Default: limits.maxOccupants of the service.
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  membersOnly:
                    description: Whether only members, admins and owners may enter. Default false.
                    nullable: true
                    type: boolean
                  moderated:
                    description: |-
                      Whether users without an affiliation join as visitors, who cannot send messages until they are granted voice.
                      Default false.
                    nullable: true
                    type: boolean
                  outageNotices:
                    description: |-
                      Whether the room announces that a federated site is unreachable or back, and how many messages arrived late. If
                      unset, the owners choose in their clients, and the notices are on until they do.
                    nullable: true
                    type: boolean
                  passwordProtected:
                    description: |-
                      Set to false to confirm that an existing room loses its password. True requires passwordSecretRef.
                      Default: true if passwordSecretRef is set.
                    nullable: true
                    type: boolean
                  passwordSecretRef:
                    description: "The Secret key that holds the room's password. Default: no password."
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
                  urgent:
                    description: |-
                      Who may send urgent messages, which pass the backlog between sites. If unset, the owners choose in their
                      clients, and the defaults apply until they do.
                    nullable: true
                    properties:
                      prefix:
                        description: >-
                          Whether a message that starts with the word !urgent is urgent, so that any
                          client can send one. Default false.
                        nullable: true
                        type: boolean
                      senders:
                        description: |-
                          The users of this site who may send them. Participants (default): everyone with voice. Members: members and
                          moderators. Moderators: only moderators. Nobody: no user. Each webhook has its own setting.
                        enum:
                        - Participants
                        - Members
                        - Moderators
                        - Nobody
                        - null
                        nullable: true
                        type: string
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "passwordProtected contradicts passwordSecretRef: set true together with it, or false without it"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (!has(self.passwordProtected) || self.passwordProtected
                    == has(self.passwordSecretRef))
                - message: "passwordProtected contradicts passwordSecretRef: set true together with it, or false without it"
                  rule: >-
                    (!has(self.passwordProtected) || self.passwordProtected ==
                    has(self.passwordSecretRef)) || !(!has(oldSelf.passwordProtected) || oldSelf.passwordProtected ==
                    has(oldSelf.passwordSecretRef))
              deletionPolicy:
                default: Retain
                description: |-
                  What happens to the room when this object is deleted. Retain (default): the room keeps its history and stays
                  open to users, but loses its peers, groups and tokens. Destroy: the occupants are removed and all of the
                  room's data is deleted.
                enum:
                - Retain
                - Destroy
                type: string
              description:
                description: "A description of the room that clients display. At most 1024 characters. Default: empty."
                maxLength: 1024
                nullable: true
                type: string
              federation:
                description: |-
                  The room's peerings with rooms on other sites. If unset, the room is not federated unless spec.rooms of a
                  FederationPeer allows that peer to join it. In that case, a semi-anonymous room must still set jidExposure.
                nullable: true
                properties:
                  allSites:
                    description: |-
                      On a hub: whether the room is offered to every site that follows it, including those that are paired later. A
                      room with a password is not offered. Default false.
                    nullable: true
                    type: boolean
                  downlinks:
                    default: []
                    description: |-
                      Peers whose rooms may join this room, in addition to those allowed by spec.rooms of a FederationPeer. At most 64
                      entries.
                    items:
                      description: A peer whose rooms may join this one.
                      properties:
                        peer:
                          description: The name of a FederationPeer in the namespace of the MucService.
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        remoteKick:
                          description: Overrides remoteKick of the FederationPeer for this room.
                          enum:
                          - Honour
                          - Ignore
                          - null
                          nullable: true
                          type: string
                        remoteModeration:
                          description: Overrides remoteModeration of the FederationPeer for this room.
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
                  equalSites:
                    description: |-
                      Whether the room is one with the rooms of the same name and namespace on the equal sites of the MucService. Each
                      site admits its own users, and gets the whole archive with its authors' JIDs. Other peers can join only through
                      downlinks or allSites. Cannot be combined with uplink. Default false.
                    nullable: true
                    type: boolean
                  jidExposure:
                    description: |-
                      Consent to sharing the occupants' real JIDs with peers. Required for a semi-anonymous room, unless it is only
                      on equal sites. Real: peers receive the JIDs, as XEP-0289 specifies, so their administrators and moderators can
                      see them.
                    enum:
                    - Real
                    - null
                    nullable: true
                    type: string
                  remoteMembers:
                    description: |-
                      Which site decides whether remote users may enter a members-only room or send messages in a moderated one, and
                      which role and affiliation they have. Listed (default): this room's affiliations apply as they do to local
                      users, and an entry may name a whole domain. TrustPeer: the user's own site decides, but this room's bans still
                      apply.
                    enum:
                    - Listed
                    - TrustPeer
                    - null
                    nullable: true
                    type: string
                  required:
                    default: []
                    description: |-
                      The names of FederationPeers that must be joined for the room to be Ready while it is occupied. Each must also
                      appear in uplink or downlinks, so an equal site cannot be required. At most 64 entries. Default: none.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  uplink:
                    description: |-
                      The upstream room that this room joins, with optional failover candidates. If unset, this room joins no other
                      room, but other rooms may still join it.
                    nullable: true
                    properties:
                      candidates:
                        description: |-
                          The upstream rooms in order of preference. The room joins the first that responds, fails over to the next if
                          that one is lost, and returns when a preferred one responds again. Each peer may appear only once, and its vouch
                          must cover all users who may arrive through it.
                        items:
                          description: A candidate for the upstream room.
                          properties:
                            peer:
                              description: The name of a FederationPeer in the namespace of the MucService.
                              maxLength: 63
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                            room:
                              description: "The localpart of the room on the peer. Default: this room's localpart."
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
                          How long the current candidate may be unreachable before the room fails over to the next. Failover is immediate
                          if the candidate has not responded yet or was joined only briefly. If this exceeds peeringGrace of the
                          FederationPeer, remote occupants appear to leave during a failover. 1s to 24h. Default 30s.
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
                      join:
                        description: |-
                          When to join an upstream room on a Warren site. Always (default): also while this room is empty. WhenOccupied:
                          only while it has occupants, so it neither delivers nor notifies in between. Other software is always joined
                          WhenOccupied. The archive from before the first join is transferred only with sharesArchive.
                        enum:
                        - WhenOccupied
                        - Always
                        - null
                        nullable: true
                        type: string
                      mode:
                        default: PrimaryPrimary
                        description: |-
                          The federation mode. PrimaryPrimary (default; master-master in XEP-0289): each site orders messages itself and
                          keeps working during an outage. PrimaryReplica (master-slave): the upstream room is the primary. A message is
                          shown here only after the primary has reflected it, so all sites see the same order. Only replicas may join a
                          replica.
                        enum:
                        - PrimaryPrimary
                        - PrimaryReplica
                        type: string
                      whenCut:
                        description: |-
                          How a replica handles messages while its primary is unreachable. Refuse (default): senders get an error and can
                          retry later. Continue: messages are shown locally and forwarded to the primary after the outage, so their order
                          may differ between sites. Requires mode: PrimaryReplica.
                        enum:
                        - Refuse
                        - Continue
                        - null
                        nullable: true
                        type: string
                    required:
                    - candidates
                    type: object
                    x-kubernetes-validations:
                    - message: "whenCut applies only to a replica: write mode: PrimaryReplica, or delete whenCut"
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() || (!has(self.whenCut) || self.mode == 'PrimaryReplica')
                    - message: "whenCut applies only to a replica: write mode: PrimaryReplica, or delete whenCut"
                      rule: >-
                        (!has(self.whenCut) || self.mode == 'PrimaryReplica') ||
                        !(!has(oldSelf.whenCut) || oldSelf.mode == 'PrimaryReplica')
                type: object
                x-kubernetes-validations:
                - message: each peer in required must also be in uplink.candidates or downlinks
                  rule: >-
                    self.required.all(r, self.downlinks.exists(d, d.peer == r) || (has(self.uplink)
                    && self.uplink.candidates.exists(c, c.peer == r)))
                - message: "a room on equal sites joins only those sites: delete uplink, or equalSites"
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || (!(self.?equalSites.orValue(false) && has(self.uplink)))
                - message: "a room on equal sites joins only those sites: delete uplink, or equalSites"
                  rule: >-
                    (!(self.?equalSites.orValue(false) && has(self.uplink))) ||
                    !(!(oldSelf.?equalSites.orValue(false) && has(oldSelf.uplink)))
              groups:
                description: |-
                  Affiliations for the members of groups. They apply to the users who connect directly (spec.clients of the
                  MucService). At most 64 entries.
                items:
                  description: The affiliation that the members of a group have in a room.
                  properties:
                    affiliation:
                      description: |-
                        Owner: has full control of the room. Admin: may ban users and grant membership. Member: may enter a members-only
                        room.
                      enum:
                      - Owner
                      - Admin
                      - Member
                      type: string
                    name:
                      description: >-
                        The name of the group, as the OIDC provider or the local account lists it. 1 to
                        256 characters.
                      maxLength: 256
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a valid name: remove control characters and surrounding spaces"
                        rule: "!self.matches('^ | $|[[:cntrl:]]')"
                  required:
                  - affiliation
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              localpart:
                description: "The part of the room's address before the @. 1 to 256 characters. Immutable. Default: metadata.name."
                maxLength: 256
                minLength: 1
                nullable: true
                pattern: ^[^\x00-\x20"&'/:<>@\x7F]+$
                type: string
                x-kubernetes-validations:
                - message: "localpart is immutable: delete and re-create"
                  rule: self == oldSelf
                - message: "the name is reserved for a private conversation: choose another"
                  rule: "!self.matches('^dm~[a-z2-7]{26}$')"
              openTo:
                description: |-
                  Further domains whose users may list, enter and read this room, like spec.clients.openTo of the MucService. A
                  members-only room still admits only its members. At most 64 entries. Default: none.
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^(\*|(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*)$
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              serviceRef:
                description: The MucService that hosts the room. Immutable.
                properties:
                  name:
                    description: The name of the MucService.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  namespace:
                    description: |-
                      The namespace of the MucService. A service in another namespace must allow the room in spec.allowedRooms.
                      Default: the room's namespace.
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
                description: "The display name of the room. At most 256 characters. Default: empty."
                maxLength: 256
                nullable: true
                type: string
              webhooks:
                description: >-
                  HTTP endpoints that post messages to the room. They require spec.clients in the
                  MucService. At most 16 entries.
                items:
                  description: An HTTP endpoint that posts messages to a room.
                  properties:
                    generateSecret:
                      description: |-
                        Whether the operator generates the token. It writes the keys token, url and urlWithoutToken to the Secret
                        RESOURCE-webhook-NAME, which outlives the room. Delete that Secret to replace the token. Requires
                        spec.clients.publicUrl in the MucService. Default false.
                      nullable: true
                      type: boolean
                    heartbeat:
                      description: |-
                        An alert that the sender repeats to show that it is alive. It posts no message. When it stops, or this site
                        does, the equal sites open an alert. Write {} for the defaults. Default: none.
                      nullable: true
                      properties:
                        alert:
                          description: The alert's name. 1 to 256 characters. Default Watchdog.
                          maxLength: 256
                          minLength: 1
                          nullable: true
                          type: string
                        timeout:
                          description: >-
                            The time without the alert after which it is missing. Allow for two
                            repetitions. 1s to 24h. Default 2m.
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
                      type: object
                    name:
                      description: >-
                        The last part of the webhook's URL, /hooks/ROOM/NAME. 1 to 63 lower-case
                        letters, digits and hyphens.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    nick:
                      description: "The nickname under which the messages appear. 1 to 64 characters. Default: the name."
                      maxLength: 64
                      minLength: 1
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: "not a valid name: remove control characters and surrounding spaces"
                        rule: "!self.matches('^ | $|[[:cntrl:]]')"
                    tokenSecretRef:
                      description: |-
                        The Secret key that holds the token that callers must present: at least 16 random characters. Only a hash of it
                        is stored in the database. Set either this field or generateSecret.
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
                    urgent:
                      description: |-
                        Whether every post is urgent and every alert is critical, so that it pages people and passes the backlog between
                        sites. Default false.
                      nullable: true
                      type: boolean
                    urgentSeverities:
                      description: |-
                        An alert of Alertmanager or Grafana is critical if its severity label has one of these values, such as critical.
                        Cannot be combined with urgent. At most 16 entries. Default: none.
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: set
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: "a webhook needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
                    optionalOldSelf: true
                    rule: >-
                      oldSelf.hasValue() || (has(self.tokenSecretRef) !=
                      self.?generateSecret.orValue(false))
                  - message: "a webhook needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
                    rule: >-
                      (has(self.tokenSecretRef) != self.?generateSecret.orValue(false)) ||
                      !(has(oldSelf.tokenSecretRef) != oldSelf.?generateSecret.orValue(false))
                  - message: "urgent applies to every post, so it contradicts urgentSeverities: delete one of them"
                    optionalOldSelf: true
                    rule: >-
                      oldSelf.hasValue() || (!has(self.urgent) ||
                      self.?urgentSeverities.orValue([]).size() == 0)
                  - message: "urgent applies to every post, so it contradicts urgentSeverities: delete one of them"
                    rule: >-
                      (!has(self.urgent) || self.?urgentSeverities.orValue([]).size() == 0) ||
                      !(!has(oldSelf.urgent) || oldSelf.?urgentSeverities.orValue([]).size() == 0)
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            required:
            - serviceRef
            type: object
            x-kubernetes-validations:
            - message: "localpart may not be added or removed later: delete and re-create"
              rule: has(self.localpart) == has(oldSelf.localpart)
            - message: >-
                a federated semi-anonymous room must set federation.jidExposure, which controls
                who may see real JIDs
              rule: "!has(self.federation) || has(self.federation.jidExposure) || (has(self.federation.equalSites) && self.federation.equalSites && size(self.federation.downlinks) == 0 && !(has(self.federation.allSites) && self.federation.allSites)) || (has(self.config) && has(self.config.anonymity) && self.config.anonymity == 'NonAnonymous')"
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?"
                reason: Pending
                status: Unknown
                type: Ready
            description: The observed state of a FederatedRoom.
            nullable: true
            properties:
              conditions:
                default: []
                description: |-
                  The conditions Accepted, Programmed, Hosted, Federated, Paging and Ready. Reconciling, Stalled and Paused are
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
              configVersion:
                description: The latest generation that the node hosting the room has acknowledged.
                maxLength: 64
                nullable: true
                type: string
              jid:
                description: The room's address.
                maxLength: 2048
                nullable: true
                type: string
              observedGeneration:
                description: The generation of the spec that this status reflects.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              onCall:
                description: The name of the person on call.
                maxLength: 1024
                nullable: true
                type: string
              pageable:
                description: >-
                  The number of people whom the room can page, on all of its sites. Present only
                  if a webhook can page.
                format: int32
                maximum: 100000000.0
                minimum: 0.0
                nullable: true
                type: integer
              peerSummary:
                description: The number of joined peers out of all peers, such as 2/3.
                maxLength: 16
                nullable: true
                type: string
              peers:
                default: []
                description: |-
                  The peers listed in uplink and downlinks, and any other peers that share the room. Those that need
                  attention come first. At most 128 entries.
                items:
                  description: The state of a room's peering with one peer.
                  properties:
                    direction:
                      description: |-
                        Uplink: this room joins the peer's room. Downlink: the peer's room joins this room. An equal site is an Uplink if
                        the MucService lists it before this site.
                      enum:
                      - Uplink
                      - Downlink
                      type: string
                    peer:
                      description: The name of the FederationPeer, or of the equal site.
                      maxLength: 63
                      type: string
                    since:
                      description: The time of the last state change.
                      format: date-time
                      nullable: true
                      type: string
                    state:
                      description: |-
                        The state of the peering. Idle: the room has no local occupants, or an equal site does not take part.
                        Connecting: the join has no response yet. Joined: the peering works, or a third equal site relays it. Degraded:
                        the peering is resynchronising or may be lost. Unreachable: the peering is lost. Rejected: one of the two sites
                        refused the join.
                      enum:
                      - Idle
                      - Connecting
                      - Joined
                      - Degraded
                      - Unreachable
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
              url:
                description: The room's link in the web client, if the service has spec.clients.publicUrl.
                maxLength: 8192
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: FederatedRoom
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 63 characters long, because it is used in labels
          rule: self.metadata.name.size() <= 63
    selectableFields:
    - jsonPath: .spec.serviceRef.name
    - jsonPath: .spec.serviceRef.namespace
    served: true
    storage: true
    subresources:
      status: {}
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
    - jsonPath: .status.conditions[?(@.type=="Federated")].reason
      name: Federation
      type: string
    - jsonPath: .status.conditions[?(@.type=="Paging")].reason
      name: Paging
      type: string
    - jsonPath: .status.onCall
      name: On-Call
      priority: 1
      type: string
    - jsonPath: .status.pageable
      name: Pageable
      priority: 1
      type: integer
    - jsonPath: .spec.serviceRef.name
      name: Service
      priority: 1
      type: string
    - jsonPath: .spec.federation.uplink.mode
      name: Mode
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
              affiliations:
                nullable: true
                properties:
                  entries:
                    default: []
                    items:
                      properties:
                        affiliation:
                          enum:
                          - Owner
                          - Admin
                          - Member
                          - Outcast
                          type: string
                        jid:
                          maxLength: 1024
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: "not the address of a user or a domain: write one user@domain, without a prefix or a resource"
                            rule: self.matches(r'^([^\s"&\x27/:<>@]+@)?[^@/]+$')
                      required:
                      - affiliation
                      - jid
                      type: object
                      x-kubernetes-validations:
                      - message: "an owner or admin must be a user: write user@domain"
                        optionalOldSelf: true
                        rule: >-
                          oldSelf.hasValue() || (self.affiliation in ['Member', 'Outcast'] ||
                          self.jid.contains('@'))
                      - message: "an owner or admin must be a user: write user@domain"
                        rule: >-
                          (self.affiliation in ['Member', 'Outcast'] || self.jid.contains('@')) ||
                          !(oldSelf.affiliation in ['Member', 'Outcast'] || oldSelf.jid.contains('@'))
                    maxItems: 500
                    type: array
                    x-kubernetes-list-map-keys:
                    - jid
                    x-kubernetes-list-type: map
                  policy:
                    default: Additive
                    enum:
                    - Additive
                    - Authoritative
                    type: string
                type: object
              api:
                nullable: true
                properties:
                  generateSecret:
                    nullable: true
                    type: boolean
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
                type: object
                x-kubernetes-validations:
                - message: "the API needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (has(self.tokenSecretRef) !=
                    self.?generateSecret.orValue(false))
                - message: "the API needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
                  rule: >-
                    (has(self.tokenSecretRef) != self.?generateSecret.orValue(false)) ||
                    !(has(oldSelf.tokenSecretRef) != oldSelf.?generateSecret.orValue(false))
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
              bookmark:
                nullable: true
                type: boolean
              bookmarkForEverybody:
                nullable: true
                type: boolean
              config:
                nullable: true
                properties:
                  allowInvites:
                    nullable: true
                    type: boolean
                  anonymity:
                    enum:
                    - SemiAnonymous
                    - NonAnonymous
                    - null
                    nullable: true
                    type: string
                  changeSubject:
                    nullable: true
                    type: boolean
                  history:
                    nullable: true
                    properties:
                      maxAge:
                        maxLength: 32
                        maximum: 0.0
                        minimum: 0.0
                        nullable: true
                        pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "out of bounds: write a duration from 1s to 3650d"
                          optionalOldSelf: true
                          rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 999000000 && n <= 315360000000000000)"
                      maxMessages:
                        format: int32
                        maximum: 500.0
                        minimum: 0.0
                        nullable: true
                        type: integer
                    type: object
                  maxOccupants:
                    format: int32
                    maximum: 10000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  membersOnly:
                    nullable: true
                    type: boolean
                  moderated:
                    nullable: true
                    type: boolean
                  outageNotices:
                    nullable: true
                    type: boolean
                  passwordProtected:
                    nullable: true
                    type: boolean
                  passwordSecretRef:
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
                  presenceBroadcast:
                    items:
                      enum:
                      - Moderator
                      - Participant
                      - Visitor
                      type: string
                    maxItems: 3
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                  urgent:
                    nullable: true
                    properties:
                      prefix:
                        nullable: true
                        type: boolean
                      senders:
                        enum:
                        - Participants
                        - Members
                        - Moderators
                        - Nobody
                        - null
                        nullable: true
                        type: string
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "passwordProtected contradicts passwordSecretRef: set true together with it, or false without it"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (!has(self.passwordProtected) || self.passwordProtected
                    == has(self.passwordSecretRef))
                - message: "passwordProtected contradicts passwordSecretRef: set true together with it, or false without it"
                  rule: >-
                    (!has(self.passwordProtected) || self.passwordProtected ==
                    has(self.passwordSecretRef)) || !(!has(oldSelf.passwordProtected) || oldSelf.passwordProtected ==
                    has(oldSelf.passwordSecretRef))
              deletionPolicy:
                default: Retain
                enum:
                - Retain
                - Destroy
                type: string
              description:
                maxLength: 1024
                nullable: true
                type: string
              federation:
                nullable: true
                properties:
                  allSites:
                    nullable: true
                    type: boolean
                  downlinks:
                    default: []
                    items:
                      properties:
                        peer:
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        remoteKick:
                          enum:
                          - Honour
                          - Ignore
                          - null
                          nullable: true
                          type: string
                        remoteModeration:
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
                  equalSites:
                    nullable: true
                    type: boolean
                  jidExposure:
                    enum:
                    - Real
                    - null
                    nullable: true
                    type: string
                  remoteMembers:
                    enum:
                    - Listed
                    - TrustPeer
                    - null
                    nullable: true
                    type: string
                  required:
                    default: []
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  uplink:
                    nullable: true
                    properties:
                      candidates:
                        items:
                          properties:
                            peer:
                              maxLength: 63
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                            room:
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
                      join:
                        enum:
                        - WhenOccupied
                        - Always
                        - null
                        nullable: true
                        type: string
                      mode:
                        default: PrimaryPrimary
                        enum:
                        - PrimaryPrimary
                        - PrimaryReplica
                        type: string
                      whenCut:
                        enum:
                        - Refuse
                        - Continue
                        - null
                        nullable: true
                        type: string
                    required:
                    - candidates
                    type: object
                    x-kubernetes-validations:
                    - message: "whenCut applies only to a replica: write mode: PrimaryReplica, or delete whenCut"
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() || (!has(self.whenCut) || self.mode == 'PrimaryReplica')
                    - message: "whenCut applies only to a replica: write mode: PrimaryReplica, or delete whenCut"
                      rule: >-
                        (!has(self.whenCut) || self.mode == 'PrimaryReplica') ||
                        !(!has(oldSelf.whenCut) || oldSelf.mode == 'PrimaryReplica')
                type: object
                x-kubernetes-validations:
                - message: each peer in required must also be in uplink.candidates or downlinks
                  rule: >-
                    self.required.all(r, self.downlinks.exists(d, d.peer == r) || (has(self.uplink)
                    && self.uplink.candidates.exists(c, c.peer == r)))
                - message: "a room on equal sites joins only those sites: delete uplink, or equalSites"
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || (!(self.?equalSites.orValue(false) && has(self.uplink)))
                - message: "a room on equal sites joins only those sites: delete uplink, or equalSites"
                  rule: >-
                    (!(self.?equalSites.orValue(false) && has(self.uplink))) ||
                    !(!(oldSelf.?equalSites.orValue(false) && has(oldSelf.uplink)))
              groups:
                items:
                  properties:
                    affiliation:
                      enum:
                      - Owner
                      - Admin
                      - Member
                      type: string
                    name:
                      maxLength: 256
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a valid name: remove control characters and surrounding spaces"
                        rule: "!self.matches('^ | $|[[:cntrl:]]')"
                  required:
                  - affiliation
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              localpart:
                maxLength: 256
                minLength: 1
                nullable: true
                pattern: ^[^\x00-\x20"&'/:<>@\x7F]+$
                type: string
                x-kubernetes-validations:
                - message: "localpart is immutable: delete and re-create"
                  rule: self == oldSelf
                - message: "the name is reserved for a private conversation: choose another"
                  rule: "!self.matches('^dm~[a-z2-7]{26}$')"
              openTo:
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^(\*|(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*)$
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              serviceRef:
                properties:
                  name:
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  namespace:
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
                maxLength: 256
                nullable: true
                type: string
              webhooks:
                items:
                  properties:
                    generateSecret:
                      nullable: true
                      type: boolean
                    heartbeat:
                      nullable: true
                      properties:
                        alert:
                          maxLength: 256
                          minLength: 1
                          nullable: true
                          type: string
                        timeout:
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
                      type: object
                    name:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    nick:
                      maxLength: 64
                      minLength: 1
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: "not a valid name: remove control characters and surrounding spaces"
                        rule: "!self.matches('^ | $|[[:cntrl:]]')"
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
                    urgent:
                      nullable: true
                      type: boolean
                    urgentSeverities:
                      items:
                        maxLength: 63
                        minLength: 1
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: set
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: "a webhook needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
                    optionalOldSelf: true
                    rule: >-
                      oldSelf.hasValue() || (has(self.tokenSecretRef) !=
                      self.?generateSecret.orValue(false))
                  - message: "a webhook needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
                    rule: >-
                      (has(self.tokenSecretRef) != self.?generateSecret.orValue(false)) ||
                      !(has(oldSelf.tokenSecretRef) != oldSelf.?generateSecret.orValue(false))
                  - message: "urgent applies to every post, so it contradicts urgentSeverities: delete one of them"
                    optionalOldSelf: true
                    rule: >-
                      oldSelf.hasValue() || (!has(self.urgent) ||
                      self.?urgentSeverities.orValue([]).size() == 0)
                  - message: "urgent applies to every post, so it contradicts urgentSeverities: delete one of them"
                    rule: >-
                      (!has(self.urgent) || self.?urgentSeverities.orValue([]).size() == 0) ||
                      !(!has(oldSelf.urgent) || oldSelf.?urgentSeverities.orValue([]).size() == 0)
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            required:
            - serviceRef
            type: object
            x-kubernetes-validations:
            - message: "localpart may not be added or removed later: delete and re-create"
              rule: has(self.localpart) == has(oldSelf.localpart)
            - message: >-
                a federated semi-anonymous room must set federation.jidExposure, which controls
                who may see real JIDs
              rule: "!has(self.federation) || has(self.federation.jidExposure) || (has(self.federation.equalSites) && self.federation.equalSites && size(self.federation.downlinks) == 0 && !(has(self.federation.allSites) && self.federation.allSites)) || (has(self.config) && has(self.config.anonymity) && self.config.anonymity == 'NonAnonymous')"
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
              configVersion:
                maxLength: 64
                nullable: true
                type: string
              jid:
                maxLength: 2048
                nullable: true
                type: string
              observedGeneration:
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              onCall:
                maxLength: 1024
                nullable: true
                type: string
              pageable:
                format: int32
                maximum: 100000000.0
                minimum: 0.0
                nullable: true
                type: integer
              peerSummary:
                maxLength: 16
                nullable: true
                type: string
              peers:
                default: []
                items:
                  properties:
                    direction:
                      enum:
                      - Uplink
                      - Downlink
                      type: string
                    peer:
                      maxLength: 63
                      type: string
                    since:
                      format: date-time
                      nullable: true
                      type: string
                    state:
                      enum:
                      - Idle
                      - Connecting
                      - Joined
                      - Degraded
                      - Unreachable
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
              url:
                maxLength: 8192
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: FederatedRoom
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 63 characters long, because it is used in labels
          rule: self.metadata.name.size() <= 63
    selectableFields:
    - jsonPath: .spec.serviceRef.name
    served: true
    storage: false
    subresources:
      status: {}
