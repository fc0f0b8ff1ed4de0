# CEL rules that repeat checks of the validator. See admission.rs.
#
# A rule may accept more than the validator, but never less. Put it on the innermost field that it needs, and add a case to
# tests/cluster/tests/system/definitions/agreement.yaml.

MucService:
- fields: [spec.limits.maxRooms]
  rule: "false"
  message: "the field has been removed: use roomsOfUsers"
- fields: [spec.allowedRooms]
  rule: self.?namespaces.?from.orValue('') != 'All' || !has(self.tenants) || self.tenants.size() == 0
  message: "All would let every other namespace use the tenants' names: write from: Same, or delete the tenants"
- fields: [spec.allowedRooms.namespaces]
  rule: "!has(self.selector)"
  message: "selector has been removed: list the namespaces in tenants"
- fields: [spec.domain, "spec.homeDomains[]", "spec.transport.s2s.blocked[]", "spec.recovery.trust[]", spec.recovery.formerHub,
    "spec.equalSites.sites[].domain"]
  rule: &labels "!self.matches('[^.]{64}')"
  message: &labels-message "a label of the domain is too long: write at most 63 characters between dots"
- fields: [spec]
  rule: "!(self.domain in self.homeDomains)"
  message: "homeDomains contains the domain of the rooms: list only the domains of the users' addresses"
- fields: [spec]
  rule: self.?recovery.?formerHub.orValue('') != self.domain
  message: "recovery.formerHub is the site's own domain: delete the field"
- fields: [spec]
  rule: "!has(self.equalSites) || self.?transport.?s2s.hasValue()"
  message: "equal sites connect to each other directly: write transport.s2s, or delete equalSites"
- fields: [spec]
  rule: "!has(self.equalSites) || self.equalSites.sites.exists(s, s.domain == self.domain)"
  message: "no entry of equalSites.sites has the domain of this site's rooms: list every site, including this one"
- fields: [spec.equalSites.sites]
  rule: self.all(a, self.exists_one(b, a.name == b.name || a.domain == b.domain || a.address == b.address))
  message: "two sites have the same name, domain or address: give each site its own"
- fields: ["spec.equalSites.sites[].address"]
  rule: &address self.matches(r'^([A-Za-z0-9.-]+|\[.+\]):\+?0*[1-9]\d{0,4}$')
  message: "not a host and a port: write an address such as s2s.east.example.org:5269 or [2001:db8::1]:5269"
- fields: [spec.displayName, spec.clients.adminGroup, "spec.clients.oidc.allowedGroups[]"]
  rule: &name "!self.matches('^ | $|[[:cntrl:]]')"
  message: &name-message "not a valid name: remove control characters and surrounding spaces"
- fields: ["spec.admins[]"]
  rule: self.matches(r'^[^\s"&\x27/:<>@]+@[^@/]+$')
  message: "not the address of a user: write user@domain"
- fields: ["spec.contacts.abuse[]", "spec.contacts.admin[]", "spec.contacts.feedback[]", "spec.contacts.sales[]",
    "spec.contacts.security[]", "spec.contacts.support[]"]
  rule: self.matches('(?s)^[A-Za-z][A-Za-z0-9+.-]*:.')
  message: "not a URI: write mailto:, xmpp: or https: before the address"
- fields: [spec.transport.component.host]
  rule: self.matches(r'^(\w[\w.-]*|([[:xdigit:]]*:){2,}[[:xdigit:].]*)$')
  message: "not a host name or IP address: write the port in its own field, and no scheme or brackets"
# isCIDR would reject forms that the nodes accept, such as IPv4-mapped addresses.
- fields: ["spec.transport.s2s.deniedNetworks[]", "spec.clients.proxy.trustedNetworks[]"]
  rule: self.matches(r'^((\d+\.){3}\d+(/([0-2]?\d|3[0-2]))?|([[:xdigit:]]*:){2,}[[:xdigit:].]*(/\d+)?)$')
  message: &network-message "not an IP network: write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7"
- fields: ["spec.networking.loadBalancerSourceRanges[]", "spec.clients.networking.loadBalancerSourceRanges[]"]
  rule: isCIDR(self)
  message: *network-message
- fields: [spec.networking, spec.clients.networking]
  rule: >-
    self.serviceType == 'LoadBalancer' ||
    !has(self.loadBalancerClass) && self.?loadBalancerSourceRanges.orValue([]).size() == 0
  message: "loadBalancerClass and loadBalancerSourceRanges need a load balancer: set serviceType: LoadBalancer, or delete them"
- fields: [spec]
  rule: "!has(self.networking) || self.?transport.?s2s.hasValue()"
  message: "only S2S mode accepts connections from other servers: delete networking, or write transport.s2s"
- fields: [spec.networking]
  rule: "!has(self.nodePort) || self.serviceType != 'ClusterIP'"
  message: "a ClusterIP Service has no node port: set serviceType to NodePort or LoadBalancer, or delete nodePort"
- fields: [spec]
  rule: >-
    !has(self.store) || self.?clients.?networking.?serviceType.orValue('ClusterIP') == 'ClusterIP' ||
    has(self.clients.tls) || !self.clients.?requireTls.orValue(true)
  message: "clients must use TLS, so there is no port to expose: set clients.tls, or delete clients.networking.serviceType"
- fields: [spec]
  rule: >-
    !has(self.store) || !self.?clients.?networking.?nodePorts.hasValue() || [self.clients.networking.nodePorts].all(p,
    (self.clients.networking.serviceType != 'ClusterIP' || !(has(p.xmpp) || has(p.xmpps) || has(p.http) || has(p.https))) &&
    (has(self.clients.tls) || !(has(p.xmpps) || has(p.https))) && !(has(p.http) && self.clients.?requireTls.orValue(true)))
  message: >-
    clients.networking.nodePorts names a port that is not exposed: set serviceType to NodePort or LoadBalancer,
    clients.tls for xmpps and https, and requireTls: false for http
- fields: [spec]
  rule: "!has(self.files) || !self.files.enabled || self.?clients.?publicUrl.hasValue()"
  message: "files need clients.publicUrl: set it to the address at which browsers reach the service"
- fields: [spec.files]
  rule: >-
    !has(self.maxFileBytes) ||
    (!has(self.userQuotaBytes) || BYTES(self.maxFileBytes) < BYTES(self.userQuotaBytes) + 1.0) &&
    (!has(self.siteQuotaBytes) || BYTES(self.maxFileBytes) < BYTES(self.siteQuotaBytes) + 1.0)
  message: "a file of maxFileBytes would never fit: lower it, or raise userQuotaBytes and siteQuotaBytes"
- fields: [spec.clients]
  rule: >-
    has(self.publicUrl) ||
    !(has(self.oidc) || self.?notifications.?webPush.orValue(false) || self.?notifications.?ntfy.hasValue())
  message: "oidc and notifications need publicUrl: set it to the address at which browsers reach the service"
- fields: [spec.clients]
  rule: "!has(self.firstAdminLink) || has(self.adminGroup)"
  message: "firstAdminLink needs a group for administrators: set adminGroup, or delete the link"
# isURL would reject forms that the WHATWG parser of the nodes accepts.
- fields: [spec.clients.publicUrl, "spec.clients.notifications.pushOrigins[]", spec.clients.notifications.ntfy.url,
    spec.clients.notifications.ntfy.publicUrl, "spec.equalSites.sites[].url"]
  rule: self.matches(r'(?i)^\s*https?:') && !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
  message: "not an HTTP or HTTPS origin: write a scheme and a host without a path or wildcards, such as https://chat.example.org"
- fields: ["spec.clients.allowedOrigins[]"]
  rule: self.contains(':') && !self.matches(r'[*?#]|://[^/]+(/[\w-]+)+/?$')
  message: "not an origin: write a scheme and a host without a path or wildcards, such as https://intranet.example.org"
- fields: [spec.clients.notifications.contact]
  rule: self.matches('^(mailto:[!-~]*@|https://)[!-~]*$') && self.contains('.')
  message: "not a public address: write one such as mailto:ops@example.org or https://example.org"
- fields: [spec.clients.proxy]
  rule: "!self.?protocol.orValue(false) || self.trustedNetworks.size() > 0"
  message: "the PROXY protocol is enabled, but no proxy is trusted: list the load balancers in trustedNetworks"
- fields: [spec.clients.oidc.issuer]
  rule: self.matches(r'(?i)^\s*(https:|http:/*(localhost|\d|\[))[^?#]*$')
  message: "not an HTTPS URL without a query: copy the issuer from the provider's /.well-known/openid-configuration"
- fields: ["spec.clients.oidc.scopes[]"]
  rule: self.matches('^[!-~]+$')
  message: "not a scope: write one scope in each item"

FederationPeer:
- fields: [spec.direction]
  rule: self == 'Both'
  message: "the field has been removed: use rooms, and federation.uplink of each FederatedRoom"
- fields: [spec.jidExposure]
  rule: "false"
  message: "the field has been removed: set federation.jidExposure in each FederatedRoom"
- fields: [spec.rooms]
  rule: "!has(self.selector) && !has(self.namespaces)"
  message: "selector and namespaces have been removed: list the rooms in localparts"
- fields: [spec.domain, "spec.vouch.domains[]"]
  rule: *labels
  message: *labels-message
# The validator only warns about this, so that a node with such a manifest still starts. No such host can be resolved.
- fields: ["spec.endpoints[].host"]
  rule: >-
    !self.matches(r'/|^[^:]*:[^:]*$|\]:')
  message: "not a host name or IP address: write the port in its own field, and no scheme"
- fields: [spec]
  rule: >-
    self.flavour in ['Auto', 'Warren'] || !(self.?offersRooms.orValue(false) || self.?subscribe.orValue(false) ||
    self.?sharesUserRooms.orValue(false) || self.?sharesPublicRooms.orValue(false) || self.?remoteOwners.orValue(false) ||
    self.?sharesPeople.orValue(false) || has(self.files))
  message: >-
    only a Warren site supports offersRooms, subscribe, sharesUserRooms, sharesPublicRooms, remoteOwners, sharesPeople and files:
    delete them, or correct flavour
- fields: [spec]
  rule: >-
    self.flavour in ['Auto', 'Warren'] || !(self.?compactLink.orValue(false) || self.profile == 'Auto' ||
    self.?catchUp.orValue('') == 'LiveFirst' || has(self.dailyBudgetBytes) || self.?auth.?pairing.hasValue())
  message: >-
    only a Warren site supports compactLink, profile Auto, catchUp LiveFirst, dailyBudgetBytes and auth.pairing:
    delete them, or correct flavour
- fields: [spec]
  rule: "!(self.?subscribe.orValue(false) && has(self.theirRooms))"
  message: "with subscribe, each of the peer's rooms would have two copies: delete theirRooms"
- fields: [spec]
  rule: >-
    !has(self.dailyBudgetBytes) || self.profile != 'Normal' || self.?compactLink.orValue(false) || self.?auth.?pairing.hasValue()
  message: "only the compact link enforces dailyBudgetBytes: set profile: Auto on both sites"
- fields: [spec]
  rule: >-
    !has(self.dailyBudgetBytes) ||
    BYTES(self.dailyBudgetBytes) + 1.0 > (self.profile == 'Normal' ? 4e6 : self.profile == 'Auto' ? 1e6 : 3e5)
  message: "dailyBudgetBytes does not cover the keepalives: write at least 4M with the profile Normal, 1M with Auto, and otherwise 300k"
- fields: [spec.auth]
  rule: self.?mechanism.orValue('') != 'Dialback' || !has(self.caBundleRef) && self.pinnedSha256.size() == 0
  message: "Dialback does not verify certificates: write External, or delete caBundleRef and pinnedSha256"
- fields: [spec.auth]
  rule: "!has(self.pairing) || !has(self.mechanism) && !has(self.caBundleRef) && self.pinnedSha256.size() == 0"
  message: "a paired peer authenticates only with its site key: delete mechanism, caBundleRef and pinnedSha256"
- fields: [spec.auth.pairing]
  rule: >-
    has(self.codeSha256) == has(self.expires) && has(self.hubKeySha256) == has(self.secretRef) &&
    has(self.codeSha256) != has(self.hubKeySha256)
  message: "set either codeSha256 and expires, or hubKeySha256 and secretRef, as `peer invite --print` and `peer join --print` do"
- fields: [spec.auth.pairing]
  rule: has(self.codeSha256) || !has(self.deletionPolicy) && !has(self.rebuildId)
  message: "deletionPolicy and rebuildId apply only on the hub: set them in the hub's FederationPeer"
- fields: [spec]
  rule: "!self.?auth.?pairing.?codeSha256.hasValue() || !self.vouch.?any.orValue(false)"
  message: "an invited site may relay only its own users: list their domains in vouch.domains"
- fields: [spec]
  rule: "!self.?auth.?pairing.?codeSha256.hasValue() || self.endpoints.size() == 0"
  message: "a hub never connects to a site that it has invited: delete endpoints"
- fields: [spec]
  rule: self.?auth.?pairing.?hubKeySha256.hasValue() || !(self.?standsBy.orValue(false) || self.?acceptsStandby.orValue(false))
  message: "standsBy and acceptsStandby apply only to a paired hub: set them in the FederationPeer that `peer join` has written"
- fields: [spec]
  rule: "!self.?standsBy.orValue(false) || self.?subscribe.orValue(false)"
  message: "a standby must follow the hub's rooms: set subscribe: true"
- fields: [spec]
  rule: "!has(self.standby) || self.?auth.?pairing.?codeSha256.hasValue() && self.?offersRooms.orValue(true)"
  message: "a standby must be an invited site that is offered the hub's rooms: use `peer invite --standby`, and delete offersRooms"
- fields: ["spec.standby.addresses[]"]
  rule: *address
  message: "not a host and a port: write an address such as standby.example.org:5269 or [2001:db8::1]:5269"
- fields: [spec]
  rule: "!has(self.standby) || self.domain.size() + self.standby.addresses.map(a, a.size()).sum() <= 480"
  message: "domain and standby.addresses have more than 480 characters in all: list fewer or shorter addresses"

FederatedRoom:
- fields: [spec.localpart]
  rule: "!self.matches('^dm~[a-z2-7]{26}$')"
  message: "the name is reserved for a private conversation: choose another"
- fields: [spec.federation]
  rule: "!(self.?equalSites.orValue(false) && has(self.uplink))"
  message: "a room on equal sites joins only those sites: delete uplink, or equalSites"
- fields: [spec.federation.uplink]
  rule: "!has(self.whenCut) || self.mode == 'PrimaryReplica'"
  message: "whenCut applies only to a replica: write mode: PrimaryReplica, or delete whenCut"
- fields: [spec.config]
  rule: "!has(self.passwordProtected) || self.passwordProtected == has(self.passwordSecretRef)"
  message: "passwordProtected contradicts passwordSecretRef: set true together with it, or false without it"
- fields: ["spec.affiliations.entries[]"]
  rule: self.affiliation in ['Member', 'Outcast'] || self.jid.contains('@')
  message: "an owner or admin must be a user: write user@domain"
- fields: ["spec.affiliations.entries[].jid"]
  rule: self.matches(r'^([^\s"&\x27/:<>@]+@)?[^@/]+$')
  message: "not the address of a user or a domain: write one user@domain, without a prefix or a resource"
- fields: ["spec.groups[].name", "spec.webhooks[].nick"]
  rule: *name
  message: *name-message
- fields: ["spec.webhooks[]"]
  rule: has(self.tokenSecretRef) != self.?generateSecret.orValue(false)
  message: "a webhook needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
- fields: ["spec.api"]
  rule: has(self.tokenSecretRef) != self.?generateSecret.orValue(false)
  message: "the API needs exactly one source of its token: write either tokenSecretRef or generateSecret: true"
- fields: ["spec.webhooks[]"]
  rule: "!has(self.urgent) || self.?urgentSeverities.orValue([]).size() == 0"
  message: "urgent applies to every post, so it contradicts urgentSeverities: delete one of them"
