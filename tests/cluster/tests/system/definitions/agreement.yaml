# Values that the API server and the validator must both accept, or both reject. Each is put into each of the fields, in the
# spec of a minimal object that is patched with `with`. `[]` stands for a list's first item. The `stored` values belong to
# removed fields, and an object that already has one must stay valid.

MucService:
# The types in crds/src/bounded.rs generate the rules for ranges, so a few fields stand for all.
- fields: [archive.maxAge]
  valid: [0, "0", 0s, 0d, 1h, 60m, 0.05d, .5d, 1.d, 30m1d, 3599999.5ms, 3600000000µs, 3650d, 87600h, 3649.5d12h, 1825d1825d]
  invalid: [5m, 1ns, 3599999ms, 0.04d, 3650d1ms, 87601h, 1826d1825d, 36500d, 99999999999999999999d]
- fields: [archive.maxBytes]
  valid: [0, "0", 0Mi, 100000, 100k, "99999.5", "1e5", .5Gi, 1.Gi, 1.8Gi, 2G, 2.000G, 2000000000]
  invalid: [1, 99999, 97Ki, "2000000001", 2Gi, 9Ei, "1e99"]
- {with: {allowedRooms: {tenants: [{namespace: pay}]}}, fields: [allowedRooms.namespaces], valid: [{from: Same}], invalid: [{from: All}]}
- {fields: [timers.pingIdle], valid: [0.1s, 10m], invalid: [0, 99ms, 10m1ms]}
- {fields: [timers.domainGrace], valid: [0, 1d], invalid: [24h1ms]}
- {fields: [limits.maxStanzaBytes], valid: [10k, 448Ki], invalid: ["0", "9999", "458753"]}
- {with: {files: {enabled: false}}, fields: [files.siteQuotaBytes], valid: [1Ki, 1Pi, 1024.0Ti], invalid: [1023, 1125899906842625]}
- with: {files: {enabled: false, maxFileBytes: 1Mi}}
  fields: [files.userQuotaBytes, files.siteQuotaBytes]
  valid: [1048576, 1Gi]
  invalid: [1048575, 1M]
- {fields: [files.enabled], valid: [false], invalid: [true]}
- with: &clients {clients: {domain: wonderland.lit, publicUrl: "https://a.lit", oidc: {issuer: "https://id.lit", clientId: c}}}
  fields: [files.enabled]
  valid: [true]
- {fields: [statusDetail], stored: [Transitions]}
- {fields: [deletionPolicy], stored: [Orphan]}
- {fields: [limits.maxRooms], valid: [null], invalid: [5]}
- {fields: [allowedRooms.namespaces], valid: [{}, {from: All, selector: null}], invalid: [{from: Selector}, {from: All, selector: {matchLabels: {a: b}}}]}
- with: {transport: &s2s {component: null, s2s: {}}, recovery: {id: a}}
  fields: [domain, "homeDomains[]", "transport.s2s.blocked[]", "recovery.trust[]", recovery.formerHub]
  valid: &longest-label [a23456789012345678901234567890123456789012345678901234567890123.lit]
  invalid: &long-label [a234567890123456789012345678901234567890123456789012345678901234.lit]
- {with: {recovery: {id: a}}, fields: ["homeDomains[]", recovery.formerHub], valid: [a.lit], invalid: [rooms.wonderland.lit]}
- with: *clients
  fields: [displayName, clients.adminGroup, "clients.oidc.allowedGroups[]"]
  valid: [RV Åurora]
  invalid: [" a", "a ", "a\nb"]
- {fields: ["admins[]"], valid: [Älice@a.lit, "*@a.lit", "a@[::1]"], invalid: [alice, a@a.lit/phone, "xmpp:a@a.lit"]}
- fields: ["contacts.abuse[]", "contacts.admin[]", "contacts.feedback[]", "contacts.sales[]", "contacts.security[]", "contacts.support[]"]
  valid: ["mailto:a@a.lit"]
  invalid: [a@a.lit]
- fields: [transport.component.host]
  valid: [My_host.lit., 192.0.2.1, "::1", "2001:DB8::", "::ffff:192.0.2.1"]
  invalid: ["a.lit:5347", "db:5347", "[::1]", "tcp://a.lit"]
- with: {transport: *s2s, clients: {domain: wonderland.lit}}
  fields: ["transport.s2s.deniedNetworks[]", "clients.proxy.trustedNetworks[]"]
  valid: [10.0.0.1, 10.0.0.1/8, 10.0.0.1/32, "::/0", "::ffff:10.0.0.0/104"]
  invalid: [a.lit, 10.0.0.0/33, 10/8]
- with: {transport: *s2s, clients: {domain: wonderland.lit}}
  fields: [networking, clients.networking]
  valid:
  - {loadBalancerClass: null, loadBalancerSourceRanges: []}
  - {serviceType: LoadBalancer, loadBalancerClass: a.lit/b, loadBalancerSourceRanges: [10.0.0.0/8, "fc00::/7"]}
  invalid:
  - {loadBalancerClass: a.lit/b}
  - {serviceType: NodePort, loadBalancerSourceRanges: [10.0.0.0/8]}
  - {serviceType: LoadBalancer, loadBalancerSourceRanges: [10.0.0.1]}
- {fields: [networking], valid: [null], invalid: [{}]}
- with: {transport: *s2s}
  fields: [networking]
  valid: [{serviceType: NodePort, nodePort: 30000}]
  invalid: [{nodePort: 30000}]
  stored: [{proxyProtocol: false}]
- with: {store: {sqlite: {claimName: a}}}
  fields: [clients]
  valid:
  - {domain: wonderland.lit, networking: {nodePorts: {}}, notifications: {webPush: false}, oidc: null}
  - {domain: wonderland.lit, requireTls: false, networking: {serviceType: NodePort, nodePorts: {xmpp: 1, http: 2}}}
  - {domain: wonderland.lit, tls: {secretName: a}, networking: {serviceType: NodePort, nodePorts: {xmpps: 1, https: 2}}}
  - {domain: wonderland.lit, adminGroup: a, firstAdminLink: &link {expires: &time "2030-01-01T00:00:00Z",
      tokenSha256: &hash a234567890123456789012345678901234567890123456789012345678901234}}
  invalid:
  - {domain: wonderland.lit, networking: {serviceType: NodePort}}
  - {domain: wonderland.lit, requireTls: false, networking: {nodePorts: {xmpp: 1}}}
  - {domain: wonderland.lit, requireTls: false, networking: {serviceType: NodePort, nodePorts: {https: 1}}}
  - {domain: wonderland.lit, tls: {secretName: a}, networking: {serviceType: NodePort, nodePorts: {http: 1}}}
  - {domain: wonderland.lit, firstAdminLink: *link}
  - {domain: wonderland.lit, notifications: {webPush: true}}
  - {domain: wonderland.lit, notifications: {ntfy: {url: "https://a.lit"}}}
  - {domain: wonderland.lit, oidc: {issuer: "https://id.lit", clientId: c}}
- with: {clients: {domain: wonderland.lit, publicUrl: "https://a.lit", notifications: {ntfy: {url: "https://a.lit"}}}}
  fields: [clients.publicUrl, "clients.allowedOrigins[]", "clients.notifications.pushOrigins[]", clients.notifications.ntfy.url,
    clients.notifications.ntfy.publicUrl]
  valid: ["HTTPS://Ä.lit:443/", "http://[::1]:5280", " https:a.lit\n"]
  invalid: [a.lit, "https://a.lit/chat", "https://*.lit"]
- {with: *clients, fields: ["clients.allowedOrigins[]"], valid: ["capacitor://localhost"]}
- with: *clients
  fields: [clients.notifications.contact]
  valid: ["mailto:a@a.lit", "https://a.lit/b"]
  invalid: [a@a.lit, "https://localhost"]
- with: *clients
  fields: [clients.proxy]
  valid: [{}, {protocol: null}, {protocol: true, trustedNetworks: [10.0.0.0/8]}]
  invalid: [{protocol: true}]
- with: *clients
  fields: [clients.oidc.issuer]
  valid: ["https://id.lit/realms/a", "http://localhost:1", "http://127.0.0.2", "http://[::1]"]
  invalid: [id.lit, "http://id.lit", "https://id.lit?a"]
- {with: *clients, fields: ["clients.oidc.scopes[]"], valid: ["api://a/.default"], invalid: [email groups]}
- with: {podTemplate: &env {env: [{value: a}]}}
  fields: ["podTemplate.env[].name"]
  valid: [WARREN_HTTP, PGSSLMODE, WARREN_S2S_CA]
  invalid: [WARREN_STORE]
- with:
    podTemplate: *env
    clients: {domain: wonderland.lit}
    transport: {component: null, s2s: {caSecretRef: &secret {name: a, key: b}}}
    store: {postgres: {dsnSecretRef: *secret, caSecretRef: *secret}}
  fields: ["podTemplate.env[].name"]
  valid: [WARREN_LOG]
  invalid: [WARREN_HTTP, PGSSLMODE, WARREN_S2S_CA]
- with:
    transport: *s2s
    equalSites: &equal
      caSecretRef: *secret
      sites: [&west {name: west, domain: rooms.west.lit, address: "west.lit:1"}, &own-site {name: own, domain: rooms.wonderland.lit, address: "a.lit:1"}]
  fields: [equalSites.sites]
  valid: [[*own-site], [*own-site, *west]]
  invalid: [[*west], [*own-site, *west, *west]]
- {with: {equalSites: *equal}, fields: [transport], valid: [{s2s: {}}], invalid: [{component: {host: a.lit, port: 1, secretRef: *secret}}]}
- {with: &equal-service {transport: *s2s, equalSites: *equal}, fields: ["equalSites.sites[].name"], valid: [east], invalid: [own]}
- {with: *equal-service, fields: ["equalSites.sites[].domain"], valid: *longest-label, invalid: *long-label}
- {with: *equal-service, fields: ["equalSites.sites[].address"], valid: ["a.lit:2", "[2001:db8::1]:5269"], invalid: [a.lit, "a.lit:0", "a.lit:1"]}
- {with: *equal-service, fields: ["equalSites.sites[].url"], valid: ["https://a.lit"], invalid: [a.lit, "https://a.lit/chat"]}

FederationPeer:
- {fields: [dailyBudgetBytes], valid: [null], invalid: [1G]}
- {with: {compactLink: true}, fields: [dailyBudgetBytes], valid: [4M, 9Ei, "1e99"], invalid: [100, 3999999]}
- {with: {profile: Auto}, fields: [dailyBudgetBytes], valid: [1M], invalid: [999999]}
- {with: {profile: HF}, fields: [dailyBudgetBytes], valid: [0.3M], invalid: [299999]}
- {fields: [direction], stored: [Both], invalid: [Inbound, Outbound]}
- {fields: [jidExposure], invalid: [Real, Alias]}
- {with: {rooms: {all: true}}, fields: [rooms.onDemand], stored: [false]}
- {with: {rooms: {all: true}}, fields: [rooms.selector, rooms.namespaces], valid: [null], invalid: [{}]}
- {with: {vouch: &own {any: null, domains: [a.lit]}}, fields: [domain, "vouch.domains[]"], valid: *longest-label, invalid: *long-label}
- with: {endpoints: [{port: 5269}]}
  fields: ["endpoints[].host"]
  valid: [My_host.lit., 192.0.2.1, "::1", "2001:db8::5269", "::ffff:192.0.2.1"]
  invalid: ["a.lit:5269", "192.0.2.1:5269", "[::1]:5269", "https://a.lit", "https://a.lit:5269"]
- with: {flavour: Openfire}
  fields: [offersRooms, subscribe, compactLink, sharesUserRooms, sharesPublicRooms, remoteOwners, sharesPeople]
  valid: [false, null]
  invalid: [true]
- {with: {files: {}}, fields: [flavour], valid: [Warren], invalid: [Xep]}
- {with: {flavour: Xep}, fields: [profile], valid: [Slow], invalid: [Auto]}
- {with: {flavour: Xep}, fields: [catchUp], valid: [InOrder], invalid: [LiveFirst]}
- {with: {flavour: Xep, profile: Slow}, fields: [dailyBudgetBytes], valid: [null], invalid: [1G]}
- {with: {theirRooms: {all: true}}, fields: [subscribe], valid: [false], invalid: [true]}
- with: {vouch: *own}
  fields: [auth]
  valid:
  - {mechanism: Dialback, pairing: null}
  - {mechanism: External, pinnedSha256: [*hash]}
  - &invited {pairing: {codeSha256: *hash, expires: *time, deletionPolicy: Retain}}
  - &hub {pairing: {hubKeySha256: *hash, secretRef: *secret}}
  invalid:
  - {mechanism: Dialback, pinnedSha256: [*hash]}
  - {mechanism: External, pairing: {codeSha256: *hash, expires: *time}}
  - {pairing: {}}
  - {pairing: {codeSha256: *hash}}
  - {pairing: {hubKeySha256: *hash, secretRef: *secret, deletionPolicy: Retain}}
- {fields: [auth], valid: [null, *hub], invalid: [*invited]}
- {with: {auth: *hub}, fields: [flavour], valid: [Warren], invalid: [Xep]}
- {with: {vouch: *own, endpoints: [{host: a.lit, port: 1}]}, fields: [auth], valid: [*hub], invalid: [*invited]}
- {with: {subscribe: true}, fields: [standsBy, acceptsStandby], valid: [false], invalid: [true]}
- {with: {auth: *hub, standsBy: true}, fields: [subscribe], valid: [true], invalid: [false]}
- {with: &standby {vouch: *own, auth: *invited, standby: {addresses: ["a.lit:1"]}}, fields: [auth], valid: [*invited], invalid: [*hub]}
- {with: *standby, fields: [offersRooms], valid: [true], invalid: [false]}
- {with: *standby, fields: ["standby.addresses[]"], valid: ["[2001:db8::1]:65535"], invalid: [a.lit, "a.lit:0", "https://a.lit:1"]}
- with: *standby
  fields: [standby.addresses]
  valid: [[&address "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb:1",
    *address, *address, *address]]
  invalid: [["aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb:10",
    *address, *address, *address]]

FederatedRoom:
- {fields: [localpart], valid: ["dm~tea"], invalid: ["dm~aaaaaaaaaaaaaaaaaaaaaaaaaa"]}
- {fields: [config.history.maxMessages], valid: [0, 500], invalid: [501]}
- {fields: [federation.jidExposure], valid: [Real], invalid: [Alias]}
- with: &uplink {federation: {jidExposure: Real, uplink: {candidates: [{peer: denmark}]}}}
  fields: [federation.equalSites]
  valid: [false]
  invalid: [true]
- {with: *uplink, fields: [federation.collision], stored: [Alias]}
- {with: *uplink, fields: [federation.uplink.sync], stored: [WhenOccupied]}
- {with: *uplink, fields: [federation.uplink.profile], stored: [Normal]}
- with: {federation: {jidExposure: Real, uplink: {candidates: [{peer: denmark}], whenCut: Refuse}}}
  fields: [federation.uplink.mode]
  valid: [PrimaryReplica]
  invalid: [PrimaryPrimary]
- {fields: [config.passwordProtected], valid: [false], invalid: [true]}
- {with: {config: {passwordSecretRef: *secret}}, fields: [config.passwordProtected], valid: [true, null], invalid: [false]}
- with: {affiliations: {entries: [{jid: alice}]}}
  fields: ["affiliations.entries[].affiliation"]
  valid: [Member, Outcast]
  invalid: [Owner, Admin]
- with: {affiliations: {entries: [{affiliation: Outcast}]}}
  fields: ["affiliations.entries[].jid"]
  valid: [Älice@a.lit., "*@a.lit", "*.lit", "[::1]", 'd\27arc@a.lit']
  invalid: [a@a.lit/phone, "@a.lit", "a@", "xmpp:a@a.lit", "a@a.lit,b@a.lit", a b@a.lit, "d'arc@a.lit"]
- with: &lists {groups: [{name: a, affiliation: Member}], webhooks: [{name: a, tokenSecretRef: *secret, urgentSeverities: [page]}]}
  fields: ["groups[].name", "webhooks[].nick"]
  valid: [On call]
  invalid: [" a", "a\tb"]
- {with: *lists, fields: ["webhooks[].generateSecret"], valid: [false], invalid: [true]}
- {with: {api: {tokenSecretRef: *secret}}, fields: [api.generateSecret], valid: [false], invalid: [true]}
- {with: *lists, fields: ["webhooks[].urgent"], valid: [null], invalid: [true, false]}
