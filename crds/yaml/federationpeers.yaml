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
    - jsonPath: .status.conditions[?(@.type=="Degraded")].status
      name: Degraded
      type: string
    - jsonPath: .status.site.state
      name: State
      type: string
    - jsonPath: .status.site.version
      name: Version
      type: string
    - jsonPath: .status.site.lastContact
      name: Last-Contact
      type: date
    - jsonPath: .status.site.problemSummary
      name: Problems
      type: string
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
    name: v1
    schema:
      openAPIV3Schema:
        description: >-
          FederationPeer allows a remote chat service to federate with the MucServices in
          its namespace. Without one, no room is federated with that service in either
          direction.
        properties:
          spec:
            description: "The desired state of the peer: its domain, the users that it may relay and the rooms that it may join."
            properties:
              acceptsStandby:
                description: |-
                  Whether the peer, which is this site's paired hub, may name a standby. While the hub is away, this site then
                  connects to the standby, and trusts it like the hub. The command peer join writes true. Default false.
                nullable: true
                type: boolean
              auth:
                description: |-
                  How the peer must authenticate in S2S mode. In component mode, the XMPP server authenticates peers, so this
                  field is refused with the reason AuthNotEnforceable. Required in S2S mode, unless transport.s2s of the MucService
                  lists only one mechanism.
                nullable: true
                properties:
                  caBundleRef:
                    description: |-
                      The Secret key that holds the only CA certificates, in PEM format, that are trusted for this peer. Default: the
                      CAs that are trusted for all servers.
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
                  mechanism:
                    description: |-
                      The required mechanism. External: a certificate. Dialback: whoever answers at the peer's address counts as the
                      peer. Default: External if caBundleRef or pinnedSha256 is set, and otherwise the only mechanism that transport.s2s
                      lists. If that allows both, the peer is refused with the reason AuthUndecided.
                    enum:
                    - External
                    - Dialback
                    - null
                    nullable: true
                    type: string
                  pairing:
                    description: |-
                      Authenticates the peer by its site key, which this site learns on the first connection. The commands peer invite
                      and peer join write this field. It excludes mechanism, caBundleRef and pinnedSha256.
                    nullable: true
                    properties:
                      codeSha256:
                        description: "On the hub: the hash that identifies the pairing code. It is not secret."
                        maxLength: 64
                        minLength: 64
                        nullable: true
                        pattern: ^[0-9a-f]+$
                        type: string
                      deletionPolicy:
                        description: |-
                          On the hub: what deleting this FederationPeer does, besides closing the link. Retain, which peer invite writes:
                          the site reconnects if the same manifest returns. Revoke (default): the pairing ends permanently.
                        enum:
                        - Retain
                        - Revoke
                        - null
                        nullable: true
                        type: string
                      expires:
                        description: "On the hub: the time until which the site may connect for the first time. It does not end a pairing."
                        format: date-time
                        nullable: true
                        type: string
                      hubKeySha256:
                        description: "On the joining site: the hash of the hub's site key in the pairing code. Keep it when the hub rotates its key."
                        maxLength: 64
                        minLength: 64
                        nullable: true
                        pattern: ^[0-9a-f]+$
                        type: string
                      rebuildId:
                        description: |-
                          On a hub that was rebuilt from its saved identity: confirms that the code was not used before that rebuild. The
                          command peer invite writes it, and status shows the value when the hub refuses an older code.
                        maxLength: 16
                        minLength: 16
                        nullable: true
                        pattern: ^rebuild-[0-9a-f]+$
                        type: string
                      revoked:
                        description: >-
                          Ends the pairing permanently, like the command peer revoke. Removing the field
                          does not undo that. Default false.
                        nullable: true
                        type: boolean
                      secretRef:
                        description: "On the joining site: the Secret key that holds the secret of the pairing code."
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
                    - message: >-
                        set either codeSha256 and expires, or hubKeySha256 and secretRef, as `peer
                        invite --print` and `peer join --print` do
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (has(self.codeSha256) == has(self.expires) &&
                        has(self.hubKeySha256) == has(self.secretRef) && has(self.codeSha256) !=
                        has(self.hubKeySha256))
                    - message: >-
                        set either codeSha256 and expires, or hubKeySha256 and secretRef, as `peer
                        invite --print` and `peer join --print` do
                      rule: >-
                        (has(self.codeSha256) == has(self.expires) && has(self.hubKeySha256) ==
                        has(self.secretRef) && has(self.codeSha256) != has(self.hubKeySha256)) ||
                        !(has(oldSelf.codeSha256) == has(oldSelf.expires) && has(oldSelf.hubKeySha256) ==
                        has(oldSelf.secretRef) && has(oldSelf.codeSha256) != has(oldSelf.hubKeySha256))
                    - message: "deletionPolicy and rebuildId apply only on the hub: set them in the hub's FederationPeer"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (has(self.codeSha256) || !has(self.deletionPolicy) &&
                        !has(self.rebuildId))
                    - message: "deletionPolicy and rebuildId apply only on the hub: set them in the hub's FederationPeer"
                      rule: >-
                        (has(self.codeSha256) || !has(self.deletionPolicy) && !has(self.rebuildId)) ||
                        !(has(oldSelf.codeSha256) || !has(oldSelf.deletionPolicy) &&
                        !has(oldSelf.rebuildId))
                  pinnedSha256:
                    default: []
                    description: |-
                      The SHA-256 hashes of the peer's permitted public keys, in hexadecimal. A certificate is accepted if and only if
                      it has one of these keys, regardless of its issuer. At most 8 entries. Default: any key.
                    items:
                      maxLength: 64
                      minLength: 64
                      pattern: ^[0-9a-f]+$
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  requireTls:
                    default: false
                    description: >-
                      Whether to refuse streams without TLS even if transport.s2s allows them.
                      Default false.
                    type: boolean
                type: object
                x-kubernetes-validations:
                - message: "Dialback does not verify certificates: write External, or delete caBundleRef and pinnedSha256"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (self.?mechanism.orValue('') != 'Dialback' ||
                    !has(self.caBundleRef) && self.pinnedSha256.size() == 0)
                - message: "Dialback does not verify certificates: write External, or delete caBundleRef and pinnedSha256"
                  rule: >-
                    (self.?mechanism.orValue('') != 'Dialback' || !has(self.caBundleRef) &&
                    self.pinnedSha256.size() == 0) || !(oldSelf.?mechanism.orValue('') != 'Dialback' ||
                    !has(oldSelf.caBundleRef) && oldSelf.pinnedSha256.size() == 0)
                - message: "a paired peer authenticates only with its site key: delete mechanism, caBundleRef and pinnedSha256"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (!has(self.pairing) || !has(self.mechanism) &&
                    !has(self.caBundleRef) && self.pinnedSha256.size() == 0)
                - message: "a paired peer authenticates only with its site key: delete mechanism, caBundleRef and pinnedSha256"
                  rule: >-
                    (!has(self.pairing) || !has(self.mechanism) && !has(self.caBundleRef) &&
                    self.pinnedSha256.size() == 0) || !(!has(oldSelf.pairing) || !has(oldSelf.mechanism) &&
                    !has(oldSelf.caBundleRef) && oldSelf.pinnedSha256.size() == 0)
              backlog:
                description: |-
                  Limits on the messages that each room retains until the peer has received them, such as during an outage. Within
                  these limits, the room's archive.maxMessages and archive.maxBytes do not delete such messages. A shorter
                  archive.maxAge of the room still applies.
                nullable: true
                properties:
                  maxAge:
                    description: >-
                      How long a message is retained for the peer, such as 7d. 1h to 3650d. Default
                      30d.
                    maxLength: 32
                    maximum: 0.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h|d))+)$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a duration from 1h to 3650d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 3599999000000 && n <= 315360000000000000)"
                  maxBytes:
                    description: |-
                      The approximate size of those messages in the store, in bytes or as a quantity such as 100Mi. 100000 to
                      2000000000. Default 1073741824 (1Gi).
                    maxLength: 32
                    maximum: 2000000000.0
                    minimum: 100000.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 100000 to 2000000000"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 100000.0 && n <= 2000000000.5)"
                  maxMessages:
                    description: >-
                      The number of messages that each room retains for the peer. 1 to 100000000.
                      Default 1000000.
                    format: int32
                    maximum: 100000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              catchUp:
                description: |-
                  The order of messages while a backlog crosses the link. InOrder (default): only urgent messages pass the
                  backlog. LiveFirst: every new message does, and the backlog arrives behind it, marked as late. LiveFirst applies
                  if either of two Warren sites sets it. With the profile Auto, the default is LiveFirst while the link is slow.
                enum:
                - InOrder
                - LiveFirst
                - null
                nullable: true
                type: string
              compactLink:
                description: |-
                  Uses the compact link with the profile Normal too. One connection then carries both directions, so with
                  certificates only one site needs an open port. Set it on both sites, which must run Warren in S2S mode. Paired
                  sites and the other profiles always use that link. Default false.
                nullable: true
                type: boolean
              dailyBudgetBytes:
                description: |-
                  The estimated IP bytes of both directions that the compact link may carry per day in UTC, such as 20M. Beyond
                  it, files wait for the next day, and chat continues. It is enough to set it on one site. At least 1M with the
                  profile Auto, 4M with Normal, and otherwise 300k, which the keepalives need. Default: no limit.
                maxLength: 32
                minimum: 0.0
                nullable: true
                pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                x-kubernetes-int-or-string: true
              direction:
                description: "Removed: use rooms, and federation.uplink of each FederatedRoom."
                maxLength: 8
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "the field has been removed: use rooms, and federation.uplink of each FederatedRoom"
                  rule: self == 'Both'
              domain:
                description: |-
                  The domain of the peer's rooms, not of its users. Must be in lower case, with internationalised labels as
                  A-labels (xn--).
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                type: string
                x-kubernetes-validations:
                - message: domain must be in lower case
                  rule: self == self.lowerAscii()
                - message: "a label of the domain is too long: write at most 63 characters between dots"
                  rule: "!self.matches('[^.]{64}')"
              endpoints:
                default: []
                description: |-
                  Addresses that replace the peer's DNS records in S2S mode, tried in order. At most 8 entries. In component mode,
                  the XMPP server locates the peer, so this field is refused.
                items:
                  description: A network address of a peer.
                  properties:
                    directTls:
                      default: false
                      description: Whether to use direct TLS (XEP-0368) instead of STARTTLS. Default false.
                      type: boolean
                    host:
                      description: The host name or IP address.
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a host name or IP address: write the port in its own field, and no scheme"
                        rule: "!self.matches(r'/|^[^:]*:[^:]*$|\\]:')"
                    port:
                      description: The TCP port, 1 to 65535.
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
              files:
                description: >-
                  Limits on the files that this site fetches from the peer. Sizes may be
                  quantities, such as 256Ki.
                nullable: true
                properties:
                  autoFetchBytes:
                    description: |-
                      The size up to which a file is fetched at once. A larger one is fetched when a user asks for it. 0 to 4Gi.
                      Default: what arrives within two minutes with the profile Auto, 32Ki with HF, 1Mi with Slow, and otherwise the
                      MucService's files.maxFileBytes.
                    maxLength: 32
                    maximum: 4294967296.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 0 to 4Gi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 0.0 && n <= 4294967296.5)"
                  quotaBytes:
                    description: |-
                      The maximum total size of the files from the peer and the sites behind it. 0 to 1Pi, where 0 stores none.
                      Default: three quarters of the MucService's files.siteQuotaBytes.
                    maxLength: 32
                    maximum: 1125899906842624.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 0 to 1Pi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 0.0 && n <= 1125899906842624.5)"
                type: object
              flavour:
                default: Auto
                description: |-
                  The peer's dialect of the federation protocol. Auto (default): detected from its stanzas. Warren: XEP-0289 with
                  Warren's extensions. Openfire: Openfire 4.6 or later. Xep: plain XEP-0289.
                enum:
                - Auto
                - Warren
                - Openfire
                - Xep
                type: string
              jidExposure:
                description: "Removed: use federation.jidExposure of each FederatedRoom."
                maxLength: 8
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "the field has been removed: set federation.jidExposure in each FederatedRoom"
                  rule: "false"
              limits:
                description: |-
                  Limits on the combined traffic from all of the peer's rooms. Stanzas beyond a rate limit are dropped, and a
                  resync recovers the messages at the permitted rate. Default: no peer-specific limits.
                nullable: true
                properties:
                  bytesPerSecond:
                    description: |-
                      The rate limit for the bytes in the peer's stanzas, with a burst of 15 seconds' worth. The burst must be large
                      enough for the presences of all of the peer's occupants in one room. 1000 to 1000000000.
                    maxLength: 32
                    maximum: 1000000000.0
                    minimum: 1000.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1000 to 1000000000"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1000.0 && n <= 1000000000.5)"
                  maxRooms:
                    description: >-
                      The maximum number of local rooms on each node that the peer may join. 1 to
                      1000000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  stanzasPerSecond:
                    description: |-
                      The rate limit for the peer's stanzas, with a burst of 15 seconds' worth. The burst must be large enough for the
                      presences of all of the peer's occupants in one room. 1 to 1000000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              offersRooms:
                description: |-
                  Whether this site is the peer's hub, and offers it each room that `rooms` or `downlinks` lets it join. The peer
                  must set `subscribe`. Default true for a site that this one has invited with a pairing code, and otherwise false.
                nullable: true
                type: boolean
              presence:
                description: |-
                  What the downstream site learns about the occupants of other sites. Full (default): every join and leave.
                  Summary: their total, at most once a minute, and each occupant who writes; the others are listed on request.
                  Summary applies if either of two Warren sites sets it. The upstream site always learns of all occupants.
                  With the profile Auto, the default is Summary while the link is slow.
                enum:
                - Full
                - Summary
                - null
                nullable: true
                type: string
              profile:
                default: Normal
                description: |-
                  The type of network link to the peer. Auto, which pairing writes: the sites measure the link, from 300 bit/s
                  upwards, and behave as with Normal or Slow. It needs two Warren sites in S2S mode. Normal (default): an ordinary
                  internet connection. Slow: a radio or satellite link of a few kilobits per second. HF: a radio link of 75 to 2,400
                  bit/s, with round trips of up to 30s. Slow and HF links carry only joins, leaves and messages, without presence
                  show and status, typing notifications or avatars, and their timers have longer defaults. Two Warren sites in S2S
                  mode use a compact encoding on them instead of XML. Set the same profile on both sites.
                enum:
                - Normal
                - Slow
                - HF
                - Auto
                type: string
              remoteKick:
                description: |-
                  What happens when the peer kicks or bans a local user. Honour (default): the user is also removed from the local
                  room. Ignore: the user stays. After an ignored ban, local occupants are notified that the user's messages do not
                  reach the peer.
                enum:
                - Honour
                - Ignore
                - null
                nullable: true
                type: string
              remoteModeration:
                description: |-
                  What happens to the local copy of a message that a moderator on the peer removes (XEP-0425), regardless of its
                  author. Honour: it is deleted. Hide: it is hidden from users and its files are deleted, but its text remains in
                  the room log for six to seven days. Ignore: it stays visible, and the peer's moderators are notified of that.
                  Default Honour with auth.pairing, and otherwise Hide.
                enum:
                - Honour
                - Hide
                - Ignore
                - null
                nullable: true
                type: string
              remoteOwners:
                description: |-
                  Whether the owners and admins of a room may moderate and manage it from a copy across the link to this peer.
                  Both sites must allow it. Each site is then trusted to act for its own users. Default false.
                nullable: true
                type: boolean
              rooms:
                description: |-
                  The local rooms that the peer's rooms may join. Set exactly one of localparts and all. Default: only rooms that
                  list the peer in federation.downlinks.
                nullable: true
                properties:
                  all:
                    description: |-
                      If true, selects all rooms. In spec.rooms, this includes only rooms that a FederatedRoom declares, and for a
                      paired peer only those without a password.
                    nullable: true
                    type: boolean
                  localparts:
                    description: The localparts of the selected rooms. 1 to 500 entries.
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
                    description: "Removed: use localparts."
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
                  selector:
                    description: "Removed: use localparts."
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
                - message: "set exactly one of localparts and all: true"
                  rule: has(self.localparts) != (has(self.all) && self.all)
                - message: "selector and namespaces have been removed: list the rooms in localparts"
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || (!has(self.selector) && !has(self.namespaces))
                - message: "selector and namespaces have been removed: list the rooms in localparts"
                  rule: >-
                    (!has(self.selector) && !has(self.namespaces)) || !(!has(oldSelf.selector) &&
                    !has(oldSelf.namespaces))
              sharesArchive:
                default: false
                description: |-
                  Whether the two sites share their archives. This applies to rooms with uplink.join: Always. Such a room on the
                  peer receives the local room's archive, including the authors' JIDs. Such a local room recovers a lost archive
                  from the peer, including messages attributed to local users. Enable it only for a fully trusted site. Default
                  false.
                type: boolean
              sharesPeople:
                description: |-
                  Whether lists of people may cross the link to this peer: the addresses and names of this site's accounts, if
                  `clients.listAccounts` is set, and the lists from its other peers. Both sites must allow it. Default false.
                nullable: true
                type: boolean
              sharesPublicRooms:
                description: |-
                  Whether users may create rooms for all sites. On a hub: the peer is offered such rooms. If both sites also set
                  `remoteOwners`, the hub hosts those that the other site's users create. Default false.
                nullable: true
                type: boolean
              sharesUserRooms:
                description: |-
                  Whether invitations to user-created rooms, and private conversations, may cross the link to this peer. Both
                  sites must allow it. Each site on the route stores the messages. Default false.
                nullable: true
                type: boolean
              standby:
                description: |-
                  On a hub: makes this invited site its standby. The standby keeps a copy of every room that the hub offers to any
                  site, may relay the users of those sites, and connects them while the hub is away. A hub has at most one. The
                  command peer invite --standby writes this field.
                nullable: true
                properties:
                  addresses:
                    description: >-
                      The addresses at which the other sites reach the standby, each as HOST:PORT,
                      tried in order. 1 to 4 entries.
                    items:
                      maxLength: 259
                      minLength: 3
                      type: string
                      x-kubernetes-validations:
                      - message: "not a host and a port: write an address such as standby.example.org:5269 or [2001:db8::1]:5269"
                        rule: self.matches(r'^([A-Za-z0-9.-]+|\[.+\]):\+?0*[1-9]\d{0,4}$')
                    maxItems: 4
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                required:
                - addresses
                type: object
              standsBy:
                description: |-
                  On a standby: whether the peer is the hub for which this site stands by. The site then admits the invited sites
                  among its FederationPeers by that hub's statements, and redeems no pairing code. Default false.
                nullable: true
                type: boolean
              subscribe:
                description: |-
                  Whether the peer is this site's hub. Each room that it offers then appears here under the same name, with the
                  hub's settings, and stays joined. Cannot be combined with `theirRooms`. Default false.
                nullable: true
                type: boolean
              suspended:
                default: false
                description: |-
                  Whether federation with this peer is suspended. If true, all its peerings are closed and its joins are refused.
                  Default false.
                type: boolean
              theirRooms:
                description: |-
                  The peer's rooms that local users may join on demand, without a FederatedRoom. The local room NAME%DOMAIN stands
                  for the room NAME of the peer DOMAIN. The first join creates it, and it is deleted after it has been empty for a
                  day. Only users of homeDomains can create such a room, and only if roomCreation permits it. The peer must allow
                  this site to join. Set exactly one of localparts and all. Default: none.
                nullable: true
                properties:
                  all:
                    description: |-
                      If true, selects all rooms. In spec.rooms, this includes only rooms that a FederatedRoom declares, and for a
                      paired peer only those without a password.
                    nullable: true
                    type: boolean
                  localparts:
                    description: The localparts of the selected rooms. 1 to 500 entries.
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
                type: object
                x-kubernetes-validations:
                - message: "set exactly one of localparts and all: true"
                  rule: has(self.localparts) != (has(self.all) && self.all)
              timers:
                description: |-
                  Timeouts for the peerings with this peer. With the profile Auto, the defaults are those of Slow while the link is
                  slow.
                nullable: true
                properties:
                  ackTimeout:
                    description: |-
                      How long to wait for the peer to acknowledge a stanza before the peering becomes Suspect. 100ms to 10m. Default
                      10s, or 60s with profile Slow, or 5m with HF.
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
                  peeringGrace:
                    description: |-
                      How long remote occupants remain in a room after the peering is lost. 0s to 24h. Default 60s, or 10m with
                      profile Slow, or 30m with HF.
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
                  retry:
                    description: |-
                      The initial delay before a join or resync without a response is retried. The delay doubles with each retry, up
                      to 16 times this value. 100ms to 10m. Default 5s, or 60s with profile Slow, or 3m with HF.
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
                type: object
              vouch:
                description: |-
                  The users whose stanzas the peer may relay. Set exactly one of domains and any. A peer can never vouch for users
                  of this site's homeDomains.
                properties:
                  any:
                    description: |-
                      If true, the peer may relay any user outside homeDomains. This lets the peer impersonate any remote user, so set
                      it only for a fully trusted site.
                    nullable: true
                    type: boolean
                  domains:
                    description: |-
                      The domains of the users that the peer may relay, in lower case and A-label form. An entry such as
                      `*.fleet.example` covers all domains below fleet.example, except this site's own. 1 to 64 entries.
                    items:
                      maxLength: 253
                      minLength: 1
                      pattern: ^(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                      type: string
                      x-kubernetes-validations:
                      - message: "a label of the domain is too long: write at most 63 characters between dots"
                        rule: "!self.matches('[^.]{64}')"
                    maxItems: 64
                    minItems: 1
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                type: object
                x-kubernetes-validations:
                - message: "set exactly one of domains and any: true"
                  rule: has(self.domains) != (has(self.any) && self.any)
            required:
            - domain
            - vouch
            type: object
            x-kubernetes-validations:
            - message: "only a Warren site supports offersRooms, subscribe, sharesUserRooms, sharesPublicRooms, remoteOwners, sharesPeople and files: delete them, or correct flavour"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (self.flavour in ['Auto', 'Warren'] ||
                !(self.?offersRooms.orValue(false) || self.?subscribe.orValue(false) ||
                self.?sharesUserRooms.orValue(false) || self.?sharesPublicRooms.orValue(false) ||
                self.?remoteOwners.orValue(false) || self.?sharesPeople.orValue(false) || has(self.files)))
            - message: "only a Warren site supports offersRooms, subscribe, sharesUserRooms, sharesPublicRooms, remoteOwners, sharesPeople and files: delete them, or correct flavour"
              rule: >-
                (self.flavour in ['Auto', 'Warren'] || !(self.?offersRooms.orValue(false) ||
                self.?subscribe.orValue(false) || self.?sharesUserRooms.orValue(false) ||
                self.?sharesPublicRooms.orValue(false) || self.?remoteOwners.orValue(false) ||
                self.?sharesPeople.orValue(false) || has(self.files))) || !(oldSelf.flavour in ['Auto',
                'Warren'] || !(oldSelf.?offersRooms.orValue(false) ||
                oldSelf.?subscribe.orValue(false) || oldSelf.?sharesUserRooms.orValue(false) ||
                oldSelf.?sharesPublicRooms.orValue(false) || oldSelf.?remoteOwners.orValue(false) ||
                oldSelf.?sharesPeople.orValue(false) || has(oldSelf.files)))
            - message: "only a Warren site supports compactLink, profile Auto, catchUp LiveFirst, dailyBudgetBytes and auth.pairing: delete them, or correct flavour"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (self.flavour in ['Auto', 'Warren'] ||
                !(self.?compactLink.orValue(false) || self.profile == 'Auto' || self.?catchUp.orValue('') ==
                'LiveFirst' || has(self.dailyBudgetBytes) || self.?auth.?pairing.hasValue()))
            - message: "only a Warren site supports compactLink, profile Auto, catchUp LiveFirst, dailyBudgetBytes and auth.pairing: delete them, or correct flavour"
              rule: >-
                (self.flavour in ['Auto', 'Warren'] || !(self.?compactLink.orValue(false) ||
                self.profile == 'Auto' || self.?catchUp.orValue('') == 'LiveFirst' ||
                has(self.dailyBudgetBytes) || self.?auth.?pairing.hasValue())) || !(oldSelf.flavour in
                ['Auto', 'Warren'] || !(oldSelf.?compactLink.orValue(false) || oldSelf.profile == 'Auto'
                || oldSelf.?catchUp.orValue('') == 'LiveFirst' || has(oldSelf.dailyBudgetBytes)
                || oldSelf.?auth.?pairing.hasValue()))
            - message: "with subscribe, each of the peer's rooms would have two copies: delete theirRooms"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!(self.?subscribe.orValue(false) &&
                has(self.theirRooms)))
            - message: "with subscribe, each of the peer's rooms would have two copies: delete theirRooms"
              rule: >-
                (!(self.?subscribe.orValue(false) && has(self.theirRooms))) ||
                !(!(oldSelf.?subscribe.orValue(false) && has(oldSelf.theirRooms)))
            - message: "only the compact link enforces dailyBudgetBytes: set profile: Auto on both sites"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.dailyBudgetBytes) || self.profile != 'Normal'
                || self.?compactLink.orValue(false) || self.?auth.?pairing.hasValue())
            - message: "only the compact link enforces dailyBudgetBytes: set profile: Auto on both sites"
              rule: >-
                (!has(self.dailyBudgetBytes) || self.profile != 'Normal' ||
                self.?compactLink.orValue(false) || self.?auth.?pairing.hasValue()) ||
                !(!has(oldSelf.dailyBudgetBytes) || oldSelf.profile != 'Normal' || oldSelf.?compactLink.orValue(false) ||
                oldSelf.?auth.?pairing.hasValue())
            - message: "dailyBudgetBytes does not cover the keepalives: write at least 4M with the profile Normal, 1M with Auto, and otherwise 300k"
              optionalOldSelf: true
              rule: "oldSelf.hasValue() || (!has(self.dailyBudgetBytes) || (type(self.dailyBudgetBytes) == int ? double(self.dailyBudgetBytes) : quantity(self.dailyBudgetBytes).asApproximateFloat()) + 1.0 > (self.profile == 'Normal' ? 4e6 : self.profile == 'Auto' ? 1e6 : 3e5))"
            - message: "dailyBudgetBytes does not cover the keepalives: write at least 4M with the profile Normal, 1M with Auto, and otherwise 300k"
              rule: "(!has(self.dailyBudgetBytes) || (type(self.dailyBudgetBytes) == int ? double(self.dailyBudgetBytes) : quantity(self.dailyBudgetBytes).asApproximateFloat()) + 1.0 > (self.profile == 'Normal' ? 4e6 : self.profile == 'Auto' ? 1e6 : 3e5)) || !(!has(oldSelf.dailyBudgetBytes) || (type(oldSelf.dailyBudgetBytes) == int ? double(oldSelf.dailyBudgetBytes) : quantity(oldSelf.dailyBudgetBytes).asApproximateFloat()) + 1.0 > (oldSelf.profile == 'Normal' ? 4e6 : oldSelf.profile == 'Auto' ? 1e6 : 3e5))"
            - message: "an invited site may relay only its own users: list their domains in vouch.domains"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?auth.?pairing.?codeSha256.hasValue() ||
                !self.vouch.?any.orValue(false))
            - message: "an invited site may relay only its own users: list their domains in vouch.domains"
              rule: >-
                (!self.?auth.?pairing.?codeSha256.hasValue() ||
                !self.vouch.?any.orValue(false)) || !(!oldSelf.?auth.?pairing.?codeSha256.hasValue() ||
                !oldSelf.vouch.?any.orValue(false))
            - message: "a hub never connects to a site that it has invited: delete endpoints"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?auth.?pairing.?codeSha256.hasValue() ||
                self.endpoints.size() == 0)
            - message: "a hub never connects to a site that it has invited: delete endpoints"
              rule: >-
                (!self.?auth.?pairing.?codeSha256.hasValue() || self.endpoints.size() == 0) ||
                !(!oldSelf.?auth.?pairing.?codeSha256.hasValue() || oldSelf.endpoints.size() == 0)
            - message: "standsBy and acceptsStandby apply only to a paired hub: set them in the FederationPeer that `peer join` has written"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (self.?auth.?pairing.?hubKeySha256.hasValue() ||
                !(self.?standsBy.orValue(false) || self.?acceptsStandby.orValue(false)))
            - message: "standsBy and acceptsStandby apply only to a paired hub: set them in the FederationPeer that `peer join` has written"
              rule: >-
                (self.?auth.?pairing.?hubKeySha256.hasValue() ||
                !(self.?standsBy.orValue(false) || self.?acceptsStandby.orValue(false))) ||
                !(oldSelf.?auth.?pairing.?hubKeySha256.hasValue() || !(oldSelf.?standsBy.orValue(false) ||
                oldSelf.?acceptsStandby.orValue(false)))
            - message: "a standby must follow the hub's rooms: set subscribe: true"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?standsBy.orValue(false) ||
                self.?subscribe.orValue(false))
            - message: "a standby must follow the hub's rooms: set subscribe: true"
              rule: >-
                (!self.?standsBy.orValue(false) || self.?subscribe.orValue(false)) ||
                !(!oldSelf.?standsBy.orValue(false) || oldSelf.?subscribe.orValue(false))
            - message: "a standby must be an invited site that is offered the hub's rooms: use `peer invite --standby`, and delete offersRooms"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.standby) ||
                self.?auth.?pairing.?codeSha256.hasValue() && self.?offersRooms.orValue(true))
            - message: "a standby must be an invited site that is offered the hub's rooms: use `peer invite --standby`, and delete offersRooms"
              rule: >-
                (!has(self.standby) || self.?auth.?pairing.?codeSha256.hasValue() &&
                self.?offersRooms.orValue(true)) || !(!has(oldSelf.standby) ||
                oldSelf.?auth.?pairing.?codeSha256.hasValue() && oldSelf.?offersRooms.orValue(true))
            - message: "domain and standby.addresses have more than 480 characters in all: list fewer or shorter addresses"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.standby) || self.domain.size() +
                self.standby.addresses.map(a, a.size()).sum() <= 480)
            - message: "domain and standby.addresses have more than 480 characters in all: list fewer or shorter addresses"
              rule: >-
                (!has(self.standby) || self.domain.size() + self.standby.addresses.map(a,
                a.size()).sum() <= 480) || !(!has(oldSelf.standby) || oldSelf.domain.size() +
                oldSelf.standby.addresses.map(a, a.size()).sum() <= 480)
          status:
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?"
                reason: Pending
                status: Unknown
                type: Ready
            description: The observed state of a FederationPeer.
            nullable: true
            properties:
              conditions:
                default: []
                description: |-
                  The conditions Accepted, Programmed, Degraded and Ready. Reconciling, Stalled and Paused are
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
              observedGeneration:
                description: The generation of the spec that this status reflects.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              site:
                description: The state of the peer, and what it has reported about itself.
                nullable: true
                properties:
                  archivesEqualAt:
                    description: >-
                      When an audit last found that both sites have the same messages. Absent while
                      they differ.
                    format: date-time
                    nullable: true
                    type: string
                  expires:
                    description: The expiry of the pairing code, in the states Invited and Expired.
                    format: date-time
                    nullable: true
                    type: string
                  lastContact:
                    description: When the peer was last connected. Absent while it is connected.
                    format: date-time
                    nullable: true
                    type: string
                  problemSummary:
                    description: >-
                      The reasons of the problems that the peer has last reported, separated by
                      commas, the most severe first.
                    maxLength: 1024
                    nullable: true
                    type: string
                  state:
                    description: >-
                      Connected, Offline, Invited, Expired, Revoked, Refused, Suspended, Idle or
                      Untested.
                    maxLength: 32
                    type: string
                  version:
                    description: The release that the peer has last reported, if this site is its hub.
                    maxLength: 1024
                    nullable: true
                    type: string
                required:
                - state
                type: object
            type: object
        required:
        - spec
        title: FederationPeer
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 63 characters long, because it is used in labels
          rule: self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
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
    - jsonPath: .spec.suspended
      name: Suspended
      type: boolean
    - jsonPath: .status.conditions[?(@.type=="Degraded")].status
      name: Degraded
      type: string
    - jsonPath: .status.site.state
      name: State
      type: string
    - jsonPath: .status.site.version
      name: Version
      type: string
    - jsonPath: .status.site.lastContact
      name: Last-Contact
      type: date
    - jsonPath: .status.site.problemSummary
      name: Problems
      type: string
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
        properties:
          spec:
            properties:
              acceptsStandby:
                nullable: true
                type: boolean
              auth:
                nullable: true
                properties:
                  caBundleRef:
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
                  mechanism:
                    enum:
                    - External
                    - Dialback
                    - null
                    nullable: true
                    type: string
                  pairing:
                    nullable: true
                    properties:
                      codeSha256:
                        maxLength: 64
                        minLength: 64
                        nullable: true
                        pattern: ^[0-9a-f]+$
                        type: string
                      deletionPolicy:
                        enum:
                        - Retain
                        - Revoke
                        - null
                        nullable: true
                        type: string
                      expires:
                        format: date-time
                        nullable: true
                        type: string
                      hubKeySha256:
                        maxLength: 64
                        minLength: 64
                        nullable: true
                        pattern: ^[0-9a-f]+$
                        type: string
                      rebuildId:
                        maxLength: 16
                        minLength: 16
                        nullable: true
                        pattern: ^rebuild-[0-9a-f]+$
                        type: string
                      revoked:
                        nullable: true
                        type: boolean
                      secretRef:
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
                    - message: >-
                        set either codeSha256 and expires, or hubKeySha256 and secretRef, as `peer
                        invite --print` and `peer join --print` do
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (has(self.codeSha256) == has(self.expires) &&
                        has(self.hubKeySha256) == has(self.secretRef) && has(self.codeSha256) !=
                        has(self.hubKeySha256))
                    - message: >-
                        set either codeSha256 and expires, or hubKeySha256 and secretRef, as `peer
                        invite --print` and `peer join --print` do
                      rule: >-
                        (has(self.codeSha256) == has(self.expires) && has(self.hubKeySha256) ==
                        has(self.secretRef) && has(self.codeSha256) != has(self.hubKeySha256)) ||
                        !(has(oldSelf.codeSha256) == has(oldSelf.expires) && has(oldSelf.hubKeySha256) ==
                        has(oldSelf.secretRef) && has(oldSelf.codeSha256) != has(oldSelf.hubKeySha256))
                    - message: "deletionPolicy and rebuildId apply only on the hub: set them in the hub's FederationPeer"
                      optionalOldSelf: true
                      rule: >-
                        oldSelf.hasValue() || (has(self.codeSha256) || !has(self.deletionPolicy) &&
                        !has(self.rebuildId))
                    - message: "deletionPolicy and rebuildId apply only on the hub: set them in the hub's FederationPeer"
                      rule: >-
                        (has(self.codeSha256) || !has(self.deletionPolicy) && !has(self.rebuildId)) ||
                        !(has(oldSelf.codeSha256) || !has(oldSelf.deletionPolicy) &&
                        !has(oldSelf.rebuildId))
                  pinnedSha256:
                    default: []
                    items:
                      maxLength: 64
                      minLength: 64
                      pattern: ^[0-9a-f]+$
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                  requireTls:
                    default: false
                    type: boolean
                type: object
                x-kubernetes-validations:
                - message: "Dialback does not verify certificates: write External, or delete caBundleRef and pinnedSha256"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (self.?mechanism.orValue('') != 'Dialback' ||
                    !has(self.caBundleRef) && self.pinnedSha256.size() == 0)
                - message: "Dialback does not verify certificates: write External, or delete caBundleRef and pinnedSha256"
                  rule: >-
                    (self.?mechanism.orValue('') != 'Dialback' || !has(self.caBundleRef) &&
                    self.pinnedSha256.size() == 0) || !(oldSelf.?mechanism.orValue('') != 'Dialback' ||
                    !has(oldSelf.caBundleRef) && oldSelf.pinnedSha256.size() == 0)
                - message: "a paired peer authenticates only with its site key: delete mechanism, caBundleRef and pinnedSha256"
                  optionalOldSelf: true
                  rule: >-
                    oldSelf.hasValue() || (!has(self.pairing) || !has(self.mechanism) &&
                    !has(self.caBundleRef) && self.pinnedSha256.size() == 0)
                - message: "a paired peer authenticates only with its site key: delete mechanism, caBundleRef and pinnedSha256"
                  rule: >-
                    (!has(self.pairing) || !has(self.mechanism) && !has(self.caBundleRef) &&
                    self.pinnedSha256.size() == 0) || !(!has(oldSelf.pairing) || !has(oldSelf.mechanism) &&
                    !has(oldSelf.caBundleRef) && oldSelf.pinnedSha256.size() == 0)
              backlog:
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
                    - message: "out of bounds: write a duration from 1h to 3650d"
                      optionalOldSelf: true
                      rule: "oldSelf.hasValue() && oldSelf.value() == self || [type(self) == int ? 0 : 24 * int(duration(self.replace('d', 'h'))) - 23 * int(duration(self.replace('d', 'ns')))].all(n, n > 3599999000000 && n <= 315360000000000000)"
                  maxBytes:
                    maxLength: 32
                    maximum: 2000000000.0
                    minimum: 100000.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 100000 to 2000000000"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 100000.0 && n <= 2000000000.5)"
                  maxMessages:
                    format: int32
                    maximum: 100000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              catchUp:
                enum:
                - InOrder
                - LiveFirst
                - null
                nullable: true
                type: string
              compactLink:
                nullable: true
                type: boolean
              dailyBudgetBytes:
                maxLength: 32
                minimum: 0.0
                nullable: true
                pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                x-kubernetes-int-or-string: true
              direction:
                maxLength: 8
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "the field has been removed: use rooms, and federation.uplink of each FederatedRoom"
                  rule: self == 'Both'
              domain:
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                type: string
                x-kubernetes-validations:
                - message: domain must be in lower case
                  rule: self == self.lowerAscii()
                - message: "a label of the domain is too long: write at most 63 characters between dots"
                  rule: "!self.matches('[^.]{64}')"
              endpoints:
                default: []
                items:
                  properties:
                    directTls:
                      default: false
                      type: boolean
                    host:
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "not a host name or IP address: write the port in its own field, and no scheme"
                        rule: "!self.matches(r'/|^[^:]*:[^:]*$|\\]:')"
                    port:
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
              files:
                nullable: true
                properties:
                  autoFetchBytes:
                    maxLength: 32
                    maximum: 4294967296.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 0 to 4Gi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 0.0 && n <= 4294967296.5)"
                  quotaBytes:
                    maxLength: 32
                    maximum: 1125899906842624.0
                    minimum: 0.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 0 to 1Pi"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 0.0 && n <= 1125899906842624.5)"
                type: object
              flavour:
                default: Auto
                enum:
                - Auto
                - Warren
                - Openfire
                - Xep
                type: string
              jidExposure:
                maxLength: 8
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "the field has been removed: set federation.jidExposure in each FederatedRoom"
                  rule: "false"
              limits:
                nullable: true
                properties:
                  bytesPerSecond:
                    maxLength: 32
                    maximum: 1000000000.0
                    minimum: 1000.0
                    nullable: true
                    pattern: ^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[kMGTPE]|[eE]\+?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: "out of bounds: write a size from 1000 to 1000000000"
                      rule: "[(type(self) == int ? double(self) : quantity(self).asApproximateFloat())].all(n, n + 1.0 > 1000.0 && n <= 1000000000.5)"
                  maxRooms:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  stanzasPerSecond:
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              offersRooms:
                nullable: true
                type: boolean
              presence:
                enum:
                - Full
                - Summary
                - null
                nullable: true
                type: string
              profile:
                default: Normal
                enum:
                - Normal
                - Slow
                - HF
                - Auto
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
              remoteOwners:
                nullable: true
                type: boolean
              rooms:
                nullable: true
                properties:
                  all:
                    nullable: true
                    type: boolean
                  localparts:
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
                - message: "set exactly one of localparts and all: true"
                  rule: has(self.localparts) != (has(self.all) && self.all)
                - message: "selector and namespaces have been removed: list the rooms in localparts"
                  optionalOldSelf: true
                  rule: oldSelf.hasValue() || (!has(self.selector) && !has(self.namespaces))
                - message: "selector and namespaces have been removed: list the rooms in localparts"
                  rule: >-
                    (!has(self.selector) && !has(self.namespaces)) || !(!has(oldSelf.selector) &&
                    !has(oldSelf.namespaces))
              sharesArchive:
                default: false
                type: boolean
              sharesPeople:
                nullable: true
                type: boolean
              sharesPublicRooms:
                nullable: true
                type: boolean
              sharesUserRooms:
                nullable: true
                type: boolean
              standby:
                nullable: true
                properties:
                  addresses:
                    items:
                      maxLength: 259
                      minLength: 3
                      type: string
                      x-kubernetes-validations:
                      - message: "not a host and a port: write an address such as standby.example.org:5269 or [2001:db8::1]:5269"
                        rule: self.matches(r'^([A-Za-z0-9.-]+|\[.+\]):\+?0*[1-9]\d{0,4}$')
                    maxItems: 4
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                required:
                - addresses
                type: object
              standsBy:
                nullable: true
                type: boolean
              subscribe:
                nullable: true
                type: boolean
              suspended:
                default: false
                type: boolean
              theirRooms:
                nullable: true
                properties:
                  all:
                    nullable: true
                    type: boolean
                  localparts:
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
                type: object
                x-kubernetes-validations:
                - message: "set exactly one of localparts and all: true"
                  rule: has(self.localparts) != (has(self.all) && self.all)
              timers:
                nullable: true
                properties:
                  ackTimeout:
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
                  peeringGrace:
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
                  retry:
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
                type: object
              vouch:
                properties:
                  any:
                    nullable: true
                    type: boolean
                  domains:
                    items:
                      maxLength: 253
                      minLength: 1
                      pattern: ^(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$
                      type: string
                      x-kubernetes-validations:
                      - message: "a label of the domain is too long: write at most 63 characters between dots"
                        rule: "!self.matches('[^.]{64}')"
                    maxItems: 64
                    minItems: 1
                    nullable: true
                    type: array
                    x-kubernetes-list-type: set
                type: object
                x-kubernetes-validations:
                - message: "set exactly one of domains and any: true"
                  rule: has(self.domains) != (has(self.any) && self.any)
            required:
            - domain
            - vouch
            type: object
            x-kubernetes-validations:
            - message: "only a Warren site supports offersRooms, subscribe, sharesUserRooms, sharesPublicRooms, remoteOwners, sharesPeople and files: delete them, or correct flavour"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (self.flavour in ['Auto', 'Warren'] ||
                !(self.?offersRooms.orValue(false) || self.?subscribe.orValue(false) ||
                self.?sharesUserRooms.orValue(false) || self.?sharesPublicRooms.orValue(false) ||
                self.?remoteOwners.orValue(false) || self.?sharesPeople.orValue(false) || has(self.files)))
            - message: "only a Warren site supports offersRooms, subscribe, sharesUserRooms, sharesPublicRooms, remoteOwners, sharesPeople and files: delete them, or correct flavour"
              rule: >-
                (self.flavour in ['Auto', 'Warren'] || !(self.?offersRooms.orValue(false) ||
                self.?subscribe.orValue(false) || self.?sharesUserRooms.orValue(false) ||
                self.?sharesPublicRooms.orValue(false) || self.?remoteOwners.orValue(false) ||
                self.?sharesPeople.orValue(false) || has(self.files))) || !(oldSelf.flavour in ['Auto',
                'Warren'] || !(oldSelf.?offersRooms.orValue(false) ||
                oldSelf.?subscribe.orValue(false) || oldSelf.?sharesUserRooms.orValue(false) ||
                oldSelf.?sharesPublicRooms.orValue(false) || oldSelf.?remoteOwners.orValue(false) ||
                oldSelf.?sharesPeople.orValue(false) || has(oldSelf.files)))
            - message: "only a Warren site supports compactLink, profile Auto, catchUp LiveFirst, dailyBudgetBytes and auth.pairing: delete them, or correct flavour"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (self.flavour in ['Auto', 'Warren'] ||
                !(self.?compactLink.orValue(false) || self.profile == 'Auto' || self.?catchUp.orValue('') ==
                'LiveFirst' || has(self.dailyBudgetBytes) || self.?auth.?pairing.hasValue()))
            - message: "only a Warren site supports compactLink, profile Auto, catchUp LiveFirst, dailyBudgetBytes and auth.pairing: delete them, or correct flavour"
              rule: >-
                (self.flavour in ['Auto', 'Warren'] || !(self.?compactLink.orValue(false) ||
                self.profile == 'Auto' || self.?catchUp.orValue('') == 'LiveFirst' ||
                has(self.dailyBudgetBytes) || self.?auth.?pairing.hasValue())) || !(oldSelf.flavour in
                ['Auto', 'Warren'] || !(oldSelf.?compactLink.orValue(false) || oldSelf.profile == 'Auto'
                || oldSelf.?catchUp.orValue('') == 'LiveFirst' || has(oldSelf.dailyBudgetBytes)
                || oldSelf.?auth.?pairing.hasValue()))
            - message: "with subscribe, each of the peer's rooms would have two copies: delete theirRooms"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!(self.?subscribe.orValue(false) &&
                has(self.theirRooms)))
            - message: "with subscribe, each of the peer's rooms would have two copies: delete theirRooms"
              rule: >-
                (!(self.?subscribe.orValue(false) && has(self.theirRooms))) ||
                !(!(oldSelf.?subscribe.orValue(false) && has(oldSelf.theirRooms)))
            - message: "only the compact link enforces dailyBudgetBytes: set profile: Auto on both sites"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.dailyBudgetBytes) || self.profile != 'Normal'
                || self.?compactLink.orValue(false) || self.?auth.?pairing.hasValue())
            - message: "only the compact link enforces dailyBudgetBytes: set profile: Auto on both sites"
              rule: >-
                (!has(self.dailyBudgetBytes) || self.profile != 'Normal' ||
                self.?compactLink.orValue(false) || self.?auth.?pairing.hasValue()) ||
                !(!has(oldSelf.dailyBudgetBytes) || oldSelf.profile != 'Normal' || oldSelf.?compactLink.orValue(false) ||
                oldSelf.?auth.?pairing.hasValue())
            - message: "dailyBudgetBytes does not cover the keepalives: write at least 4M with the profile Normal, 1M with Auto, and otherwise 300k"
              optionalOldSelf: true
              rule: "oldSelf.hasValue() || (!has(self.dailyBudgetBytes) || (type(self.dailyBudgetBytes) == int ? double(self.dailyBudgetBytes) : quantity(self.dailyBudgetBytes).asApproximateFloat()) + 1.0 > (self.profile == 'Normal' ? 4e6 : self.profile == 'Auto' ? 1e6 : 3e5))"
            - message: "dailyBudgetBytes does not cover the keepalives: write at least 4M with the profile Normal, 1M with Auto, and otherwise 300k"
              rule: "(!has(self.dailyBudgetBytes) || (type(self.dailyBudgetBytes) == int ? double(self.dailyBudgetBytes) : quantity(self.dailyBudgetBytes).asApproximateFloat()) + 1.0 > (self.profile == 'Normal' ? 4e6 : self.profile == 'Auto' ? 1e6 : 3e5)) || !(!has(oldSelf.dailyBudgetBytes) || (type(oldSelf.dailyBudgetBytes) == int ? double(oldSelf.dailyBudgetBytes) : quantity(oldSelf.dailyBudgetBytes).asApproximateFloat()) + 1.0 > (oldSelf.profile == 'Normal' ? 4e6 : oldSelf.profile == 'Auto' ? 1e6 : 3e5))"
            - message: "an invited site may relay only its own users: list their domains in vouch.domains"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?auth.?pairing.?codeSha256.hasValue() ||
                !self.vouch.?any.orValue(false))
            - message: "an invited site may relay only its own users: list their domains in vouch.domains"
              rule: >-
                (!self.?auth.?pairing.?codeSha256.hasValue() ||
                !self.vouch.?any.orValue(false)) || !(!oldSelf.?auth.?pairing.?codeSha256.hasValue() ||
                !oldSelf.vouch.?any.orValue(false))
            - message: "a hub never connects to a site that it has invited: delete endpoints"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?auth.?pairing.?codeSha256.hasValue() ||
                self.endpoints.size() == 0)
            - message: "a hub never connects to a site that it has invited: delete endpoints"
              rule: >-
                (!self.?auth.?pairing.?codeSha256.hasValue() || self.endpoints.size() == 0) ||
                !(!oldSelf.?auth.?pairing.?codeSha256.hasValue() || oldSelf.endpoints.size() == 0)
            - message: "standsBy and acceptsStandby apply only to a paired hub: set them in the FederationPeer that `peer join` has written"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (self.?auth.?pairing.?hubKeySha256.hasValue() ||
                !(self.?standsBy.orValue(false) || self.?acceptsStandby.orValue(false)))
            - message: "standsBy and acceptsStandby apply only to a paired hub: set them in the FederationPeer that `peer join` has written"
              rule: >-
                (self.?auth.?pairing.?hubKeySha256.hasValue() ||
                !(self.?standsBy.orValue(false) || self.?acceptsStandby.orValue(false))) ||
                !(oldSelf.?auth.?pairing.?hubKeySha256.hasValue() || !(oldSelf.?standsBy.orValue(false) ||
                oldSelf.?acceptsStandby.orValue(false)))
            - message: "a standby must follow the hub's rooms: set subscribe: true"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!self.?standsBy.orValue(false) ||
                self.?subscribe.orValue(false))
            - message: "a standby must follow the hub's rooms: set subscribe: true"
              rule: >-
                (!self.?standsBy.orValue(false) || self.?subscribe.orValue(false)) ||
                !(!oldSelf.?standsBy.orValue(false) || oldSelf.?subscribe.orValue(false))
            - message: "a standby must be an invited site that is offered the hub's rooms: use `peer invite --standby`, and delete offersRooms"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.standby) ||
                self.?auth.?pairing.?codeSha256.hasValue() && self.?offersRooms.orValue(true))
            - message: "a standby must be an invited site that is offered the hub's rooms: use `peer invite --standby`, and delete offersRooms"
              rule: >-
                (!has(self.standby) || self.?auth.?pairing.?codeSha256.hasValue() &&
                self.?offersRooms.orValue(true)) || !(!has(oldSelf.standby) ||
                oldSelf.?auth.?pairing.?codeSha256.hasValue() && oldSelf.?offersRooms.orValue(true))
            - message: "domain and standby.addresses have more than 480 characters in all: list fewer or shorter addresses"
              optionalOldSelf: true
              rule: >-
                oldSelf.hasValue() || (!has(self.standby) || self.domain.size() +
                self.standby.addresses.map(a, a.size()).sum() <= 480)
            - message: "domain and standby.addresses have more than 480 characters in all: list fewer or shorter addresses"
              rule: >-
                (!has(self.standby) || self.domain.size() + self.standby.addresses.map(a,
                a.size()).sum() <= 480) || !(!has(oldSelf.standby) || oldSelf.domain.size() +
                oldSelf.standby.addresses.map(a, a.size()).sum() <= 480)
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
              observedGeneration:
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              site:
                nullable: true
                properties:
                  archivesEqualAt:
                    format: date-time
                    nullable: true
                    type: string
                  expires:
                    format: date-time
                    nullable: true
                    type: string
                  lastContact:
                    format: date-time
                    nullable: true
                    type: string
                  problemSummary:
                    maxLength: 1024
                    nullable: true
                    type: string
                  state:
                    maxLength: 32
                    type: string
                  version:
                    maxLength: 1024
                    nullable: true
                    type: string
                required:
                - state
                type: object
            type: object
        required:
        - spec
        title: FederationPeer
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 63 characters long, because it is used in labels
          rule: self.metadata.name.size() <= 63
    served: true
    storage: false
    subresources:
      status: {}
