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
                  How the peer must prove who it is on streams of our own (transport.s2s). Default: as transport.s2s says for everybody.
                  Behind a component this is refused as AuthNotEnforceable: there the proof is the XMPP server's business.
                nullable: true
                properties:
                  caBundleRef:
                    description: "Certificate authorities that may vouch for the peer, as PEM, and no others. Default: those of all servers."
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
                    description: |-
                      External: by certificate only. Dialback: by asking back only. Default: either, as far as transport.s2s takes it;
                      External where caBundleRef or pinnedSha256 is given.
                    enum:
                    - External
                    - Dialback
                    - null
                    nullable: true
                    type: string
                  pinnedSha256:
                    default: []
                    description: |-
                      SHA-256 of the public keys that the peer may have, in hexadecimal. A certificate with one of them is good, whoever has
                      signed it, and no other is. 8 at most. Default: any key.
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
                    description: "true: streams without TLS are refused, even where transport.s2s allows them. Default false."
                    type: boolean
                type: object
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
                description: |-
                  Where our own streams (transport.s2s) reach the peer, tried in this order, instead of what DNS says. 8 at most.
                  Behind a component this is refused as EndpointsNotUsed: there the XMPP server looks for the peer.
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
                  What the remote node speaks. Auto: found out by what it sends (default). Warren: Warren's own extension.
                  Openfire: Openfire 4.6 or later. Xep: XEP-0289 as it is written.
                enum:
                - Auto
                - Warren
                - Openfire
                - Xep
                type: string
              limits:
                description: |-
                  What is taken from all rooms of the peer together. Default: no bounds of its own. What is beyond them is not heard,
                  and peerings get it by a resync when the peer sends less.
                nullable: true
                properties:
                  bytesPerSecond:
                    description: Bytes in the stanzas a second; the same. 1000 to 1000000000.
                    format: int32
                    maximum: 1000000000.0
                    minimum: 1000.0
                    nullable: true
                    type: integer
                  maxRooms:
                    description: Rooms that its rooms may join, of those that one node has. 1 to 1000000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  stanzasPerSecond:
                    description: |-
                      Stanzas a second; 15 seconds' worth may come at once, which must hold all occupants that the peer has in one room.
                      1 to 1000000.
                    format: int32
                    maximum: 1000000.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                type: object
              profile:
                default: Normal
                description: |-
                  What the link to the peer is like. Normal (default). Slow: a radio or satellite of a few kilobits a second. Then only who comes and
                  goes and what is said goes there: no show and status, no typing, no pictures. Timers that are not given are longer. Say it on
                  both sites.
                enum:
                - Normal
                - Slow
                type: string
              remoteKick:
                description: |-
                  What happens to one of our users whom the peer kicks or bans. Honour: the user leaves here too (default). Ignore: the
                  user stays; after a ban people here are told that the user is not heard there.
                enum:
                - Honour
                - Ignore
                - null
                nullable: true
                type: string
              remoteModeration:
                description: |-
                  What happens here to a message that a moderator of the peer takes down (XEP-0425), whoever wrote it. Honour: it is
                  deleted. Hide: nobody is shown it any more, and the room's log keeps it (default). Ignore: it stays, and the peer's
                  moderators are told so.
                enum:
                - Honour
                - Hide
                - Ignore
                - null
                nullable: true
                type: string
              rooms:
                description: |-
                  Which of our rooms the peer's rooms may join: exactly one of localparts and all. Default: none but those
                  that list the peer under federation.downlinks.
                nullable: true
                properties:
                  all:
                    description: "true: all rooms; of our own all that are declared."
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
                type: object
                x-kubernetes-validations:
                - message: "say exactly one of localparts and all: true"
                  rule: has(self.localparts) != (has(self.all) && self.all)
              sharesArchive:
                default: false
                description: |-
                  Whether the two sites keep one archive. true: rooms of the peer that join ours always (uplink.join) get all that was ever said there,
                  with everybody's address; and a room of ours that joins the peer's always, and has lost its log, takes what the peer says of it,
                  also about our own users. Only for a site that is trusted like this one. Default false.
                type: boolean
              suspended:
                default: false
                description: "The kill switch: true closes all peerings with this peer and refuses its joins. Default false."
                type: boolean
              theirRooms:
                description: |-
                  Which of the peer's rooms our users may enter by way of our own service, without a FederatedRoom: NAME%DOMAIN is the room
                  NAME of the peer DOMAIN. With the first one who joins it, a room is made here that joins it there; it goes when
                  nobody has been in it for a day. Users of homeDomains, if they may make rooms (roomCreation). The peer must admit our rooms. Exactly
                  one of localparts and all. Default: none.
                nullable: true
                properties:
                  all:
                    description: "true: all rooms; of our own all that are declared."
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
                type: object
                x-kubernetes-validations:
                - message: "say exactly one of localparts and all: true"
                  rule: has(self.localparts) != (has(self.all) && self.all)
              timers:
                description: Waiting times of peerings with this peer.
                nullable: true
                properties:
                  ackTimeout:
                    description: >-
                      A stanza that the peer leaves unacknowledged for so long makes the peering
                      Suspect. Default 10s, with profile Slow 60s; 100ms to 10m.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                  peeringGrace:
                    description: >-
                      Occupants behind a lost peering stay for so long. Default 60s, with profile
                      Slow 10m; 0s to 24h.
                    maxLength: 20
                    nullable: true
                    pattern: ^[0-9]+(ms|s|m|h|d)$
                    type: string
                  retry:
                    description: |-
                      An unanswered join or resync is tried again after so long at first; doubles up to 16 times that.
                      Default 5s, with profile Slow 60s; 100ms to 10m.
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
            default:
              conditions:
              - lastTransitionTime: "1970-01-01T00:00:00Z"
                message: "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?"
                reason: Pending
                status: Unknown
                type: Ready
            description: What the operator says of a FederationPeer.
            nullable: true
            properties:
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
              observedGeneration:
                description: Generation of the spec that this status is about.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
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
