# Prometheus alerting rules for muc-node. Without Kubernetes, list this file in `rule_files`, and scrape each site in its own job.
#
# A site is identified by the label `job`, or on Kubernetes by `namespace` and `app_kubernetes_io_instance`. A node raises a problem
# in `warren_problems` only after the problem has lasted, so most of those rules need no `for`.
groups:
- name: warren
  rules:
  # ---- Nodes ----
  - alert: WarrenNodesAreDown
    expr: max by (job, namespace, app_kubernetes_io_instance) (up and on (job, instance) last_over_time(warren_link_online[1d])) == 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: No node of the site responds to Prometheus. Its rooms are probably unavailable.
      runbook_url: docs/troubleshooting.md#the-node-does-not-start
  - alert: WarrenNobodyHasTheLink
    expr: sum by (job, namespace, app_kubernetes_io_instance) (warren_link_online) == 0
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: No node of the site is connected to the XMPP server. Its rooms are unavailable.
      runbook_url: docs/troubleshooting.md#linkdown
  - alert: WarrenNoService
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="NoService"}) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: A node has no MucService, so it serves no rooms.
      runbook_url: docs/troubleshooting.md#noservice
  - alert: WarrenEventLoopHung
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="EventLoopHung"}) > 0
    labels: {severity: critical}
    annotations:
      summary: A node's event loop is stuck. Its rooms do not respond.
      runbook_url: docs/troubleshooting.md#eventloophung
  - alert: WarrenMeshDisconnected
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="MeshDisconnected"}) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: Two nodes of the site cannot reach each other. Some rooms are unavailable.
      runbook_url: docs/troubleshooting.md#meshdisconnected
  - alert: WarrenWebListenerDown
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="WebListenerDown"}) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: A node cannot open its HTTP listener. It serves neither the web client nor webhooks.
      runbook_url: docs/troubleshooting.md#weblistenerdown
  - alert: WarrenLoginProviderFailing
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="LoginProviderFailing"}) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: A node cannot use the OpenID provider. Company logins fail, and existing ones end after the outage grace period.
      runbook_url: docs/troubleshooting.md#loginproviderfailing
  - alert: WarrenClientListenerDown
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="ClientListenerDown"}) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: A node cannot open its port for XMPP clients.
      runbook_url: docs/troubleshooting.md#clientlistenerdown
  - alert: WarrenWebClientMissing
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="WebClientMissing"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A node cannot find the web client, so its page does not load.
      runbook_url: docs/troubleshooting.md#webclientmissing
  - alert: WarrenAccountRequestsDelayed
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="AccountRequestsDelayed"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Requests for account data queue up on a node, so logins are slow.
      runbook_url: docs/troubleshooting.md#accountrequestsdelayed
  - alert: WarrenLoginsRefused
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="LoginsRefused"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Company logins fail because of a setting, or the provider has rejected many accounts at once.
      runbook_url: docs/troubleshooting.md#loginsrefused
  - alert: WarrenLoginUnrestricted
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="LoginUnrestricted"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Anybody who registers at the OpenID provider can get an account.
      runbook_url: docs/troubleshooting.md#loginunrestricted
  - alert: WarrenLoginGroupsMissing
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="LoginGroupsMissing"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The OpenID provider omits the groups of a user, who therefore lacks their affiliations.
      runbook_url: docs/troubleshooting.md#logingroupsmissing
  - alert: WarrenPushServiceFailing
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="PushServiceFailing"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A node cannot post to a push service. Users whose tab is closed miss notifications, including urgent ones.
      runbook_url: docs/troubleshooting.md#pushservicefailing
  - alert: WarrenWebhookRefused
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="WebhookRefused"}) > 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: A node has refused a webhook's post. Its alerts may have paged nobody.
      runbook_url: docs/troubleshooting.md#webhookrefused
  - alert: WarrenReloadFailed
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="ReloadFailed"}) > 0
    labels: {severity: warning}
    annotations:
      summary: A node refused its changed manifests, and runs with the previous configuration.
      runbook_url: docs/troubleshooting.md#reloadfailed

  - alert: WarrenWeakPassword
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="WeakPassword"}) > 0
    labels: {severity: warning}
    annotations:
      summary: A declared account has a short password, or a hash that is used as its password.
      runbook_url: docs/troubleshooting.md#weakpassword

  # ---- Store ----
  - alert: WarrenStoreUnavailable
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="StoreUnavailable"}) > 0
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: The database is unavailable. Messages wait, and then fail.
      runbook_url: docs/troubleshooting.md#storeunavailable
  - alert: WarrenStoreFull
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="StoreFull"}) > 0
    labels: {severity: critical}
    annotations:
      summary: The database is full. The site's own users are refused.
      runbook_url: docs/troubleshooting.md#storefull
  - alert: WarrenStoreReplaced
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="StoreReplaced"}) > 0
    labels: {severity: critical}
    annotations:
      summary: The database of a running node is empty or a different one.
      runbook_url: docs/troubleshooting.md#storereplaced
  - alert: WarrenBackupTooOld
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="BackupTooOld"}) > 0
    labels: {severity: warning}
    annotations:
      summary: The last backup is older than spec.backup.maxAge.
      runbook_url: docs/troubleshooting.md#backuptooold
  - alert: WarrenStoreAlmostFull
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="StoreAlmostFull"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The database is filling up. Files, guests and tenants are refused first.
      runbook_url: docs/troubleshooting.md#storealmostfull
  - alert: WarrenFileQuotaAlmostFull
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="FileQuotaAlmostFull"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Files have almost filled the quota of the site or of a peer. New files will be refused, and the chat continues.
      runbook_url: docs/troubleshooting.md#filequotaalmostfull
  - alert: WarrenClockJumped
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="ClockJumped"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A node's clock has jumped, or the site was switched off. Deletion by age is paused.
      runbook_url: docs/troubleshooting.md#clockjumped
  - alert: WarrenStoreIsBehind
    expr: warren_store_backlog_bytes > 1e6
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The store cannot keep up with a node's writes. Messages are delayed until it catches up.
      runbook_url: docs/troubleshooting.md#all-rooms-stall
  - alert: WarrenCommitsAreSlow
    expr: histogram_quantile(0.99, sum by (job, namespace, app_kubernetes_io_instance, le) (rate(warren_commit_duration_seconds_bucket[5m]))) > 0.5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: More than 1 % of database commits take over 500 ms. Every message waits for a commit.
      runbook_url: docs/troubleshooting.md#all-rooms-stall

  # ---- Delivery ----
  - alert: WarrenMessagesAreSlow
    expr: histogram_quantile(0.99, sum by (job, namespace, app_kubernetes_io_instance, le) (rate(warren_message_latency_seconds_bucket[5m]))) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: More than 1 % of messages take over a second to pass through the site.
      runbook_url: docs/troubleshooting.md#messages-arrive-later-and-later
  - alert: WarrenStanzasAreRefused
    expr: sum by (job, namespace, app_kubernetes_io_instance, limit) (rate(warren_stanzas_refused_total[5m])) > 0.1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The limit {{ $labels.limit }} keeps refusing stanzas.
      runbook_url: docs/troubleshooting.md#one-senders-messages-are-late-or-refused
  - alert: WarrenOutputOverflows
    expr: sum by (job, namespace, app_kubernetes_io_instance) (increase(warren_path_overflows_total[10m])) > 0
    labels: {severity: warning}
    annotations:
      summary: The output queue for a domain overflowed. Its users may have missed stanzas.
      runbook_url: docs/troubleshooting.md#users-of-one-server-miss-messages
  - alert: WarrenDomainUnreachable
    expr: max by (job, namespace, app_kubernetes_io_instance, severity) (warren_problems{reason="DomainUnreachable"}) > 0
    for: 1m
    labels:
      severity: '{{ if eq $labels.severity "error" }}critical{{ else }}warning{{ end }}'
    annotations:
      summary: An XMPP server is unreachable. Its users receive no messages.
      runbook_url: docs/troubleshooting.md#domainunreachable
  - alert: WarrenOneWayStream
    expr: max by (job, namespace, app_kubernetes_io_instance, severity) (warren_problems{reason="OneWayStream"}) > 0
    labels:
      severity: '{{ if eq $labels.severity "error" }}critical{{ else }}warning{{ end }}'
    annotations:
      summary: An XMPP server writes into a dead connection. Its users' messages are lost.
      runbook_url: docs/troubleshooting.md#onewaystream

  # ---- Federation ----
  - alert: WarrenPeerUnreachable
    expr: max by (job, namespace, app_kubernetes_io_instance, severity) (warren_problems{reason="PeerUnreachable"}) > 0
    for: 1m
    labels:
      severity: '{{ if eq $labels.severity "error" }}critical{{ else }}warning{{ end }}'
    annotations:
      summary: A federated site is unreachable. Shared rooms are split until it returns.
      runbook_url: docs/troubleshooting.md#peerunreachable
  - alert: WarrenPeerAuthenticationFailed
    expr: max by (job, namespace, app_kubernetes_io_instance, severity) (warren_problems{reason="PeerAuthenticationFailed"}) > 0
    for: 1m
    labels:
      severity: '{{ if eq $labels.severity "error" }}critical{{ else }}warning{{ end }}'
    annotations:
      summary: S2S authentication with a federated site fails.
      runbook_url: docs/troubleshooting.md#peerauthenticationfailed
  - alert: WarrenPeerRejected
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="PeerRejected"}) > 0
    labels: {severity: critical}
    annotations:
      summary: A federated site rejects the join of a room, so the room is split.
      runbook_url: docs/troubleshooting.md#peerrejected
  # Any server can cause a warning with this reason, by asking to join without being a peer.
  - alert: WarrenJoinRefused
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="JoinRefused", severity="error"}) > 0
    labels: {severity: critical}
    annotations:
      summary: This site refuses a peer's join, so a shared room is split.
      runbook_url: docs/troubleshooting.md#joinrefused
  - alert: WarrenUsersNotVouched
    expr: max by (job, namespace, app_kubernetes_io_instance, severity) (warren_problems{reason="UsersNotVouched"}) > 0
    labels:
      severity: '{{ if eq $labels.severity "error" }}critical{{ else }}warning{{ end }}'
    annotations:
      summary: Users of a federated site are shut out, because the peer's `vouch` does not cover them.
      runbook_url: docs/troubleshooting.md#usersnotvouched
  - alert: WarrenPeerProtocolError
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="PeerProtocolError"}) > 0
    labels: {severity: warning}
    annotations:
      summary: The compact link to a federated site was closed because of invalid data.
      runbook_url: docs/troubleshooting.md#peerprotocolerror
  - alert: WarrenMessagesMissing
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="MessagesMissing"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: This site or a federated one lacks messages of a shared room.
      runbook_url: docs/troubleshooting.md#messagesmissing
  - alert: WarrenLinkProfileMismatch
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="LinkProfileMismatch"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The profile of a link does not fit its measured rate.
      runbook_url: docs/troubleshooting.md#linkprofilemismatch
  - alert: WarrenLinkBudgetSpent
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="LinkBudgetSpent"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A link has used its daily budget, so files wait.
      runbook_url: docs/troubleshooting.md#linkbudgetspent
  - alert: WarrenPeerLagging
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="PeerLagging"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Messages for a federated site wait longer than its link profile allows.
      runbook_url: docs/troubleshooting.md#peerlagging
  - alert: WarrenPeerClockSkew
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="PeerClockSkew"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The clock of a federated site differs from this site's.
      runbook_url: docs/troubleshooting.md#peerclockskew
  - alert: WarrenEqualSitesDiffer
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="EqualSitesDiffer"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Another cluster has a different list of equal sites.
      runbook_url: docs/troubleshooting.md#equalsitesdiffer
  - alert: WarrenSiteDegraded
    expr: max by (job, namespace, app_kubernetes_io_instance, peer, reason) (warren_peer_problems{severity="error"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Another site of the fleet reports an error.
      runbook_url: docs/troubleshooting.md#problems
  - alert: WarrenCopyDetached
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="CopyDetached"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A copy of another site's room has lost its original.
      runbook_url: docs/troubleshooting.md#copydetached
  - alert: WarrenTooManyBookmarks
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="TooManyBookmarks"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Some rooms that users have added to everybody's list are omitted from it.
      runbook_url: docs/troubleshooting.md#toomanybookmarks
  - alert: WarrenNtfyTopicEnded
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="NtfyTopicEnded"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Somebody gets no more pages through ntfy, and has not set it up again.
      runbook_url: docs/troubleshooting.md#ntfytopicended
  - alert: WarrenNobodyToPage
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="NobodyToPage"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A room's critical alerts would page nobody.
      runbook_url: docs/troubleshooting.md#nobodytopage
  - alert: WarrenNoHeartbeat
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="NoHeartbeat"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A webhook gets no heartbeat, so its sender's alerts may page nobody.
      runbook_url: docs/troubleshooting.md#noheartbeat
  - alert: WarrenPhoneUnconfirmed
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="PhoneUnconfirmed"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: No site can check somebody with the login provider. That person must log in to keep getting pages.
      runbook_url: docs/troubleshooting.md#phoneunconfirmed
  - alert: WarrenUnknownGroup
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="UnknownGroup"}) > 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: A room names a group that no account has, so that group's members are neither admitted nor paged.
      runbook_url: docs/troubleshooting.md#unknowngroup

  - alert: WarrenUpgradeNeeded
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="UpgradeNeeded"}) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: A peer uses another protocol, so the two sites exchange nothing.
      runbook_url: docs/troubleshooting.md#upgradeneeded
  # ---- Pairing ----
  - alert: WarrenPeerRevoked
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="PeerRevoked", severity="error"}) > 0
    labels: {severity: critical}
    annotations:
      summary: The hub has revoked this site.
      runbook_url: docs/troubleshooting.md#peerrevoked
  - alert: WarrenInvitationExpired
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="InvitationExpired"}) > 0
    labels: {severity: warning}
    annotations:
      summary: An invited site did not connect before its pairing code expired.
      runbook_url: docs/troubleshooting.md#invitationexpired
  - alert: WarrenIdentityMismatch
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="IdentityMismatch"}) > 0
    labels: {severity: warning}
    annotations:
      summary: The identity in the Secret is not this site's.
      runbook_url: docs/troubleshooting.md#identitymismatch
  - alert: WarrenIdentityOutdated
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="IdentityOutdated"}) > 0
    labels: {severity: warning}
    annotations:
      summary: The saved identity predates a key rotation, and cannot rebuild the site.
      runbook_url: docs/troubleshooting.md#identityoutdated
  - alert: WarrenIdentityInUse
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="IdentityInUse"}) > 0
    labels: {severity: warning}
    annotations:
      summary: Two running sites have the same identity.
      runbook_url: docs/troubleshooting.md#identityinuse
  - alert: WarrenStandbyInUse
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="StandbyInUse"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The hub's rooms are running through its standby.
      runbook_url: docs/troubleshooting.md#standbyinuse
  - alert: WarrenStandbyNotReady
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="StandbyNotReady"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The standby could not take over for every site.
      runbook_url: docs/troubleshooting.md#standbynotready
  - alert: WarrenRecoveryNeeded
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="RecoveryNeeded"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The site has lost data that its peers may still hold.
      runbook_url: docs/troubleshooting.md#recoveryneeded
  - alert: WarrenRecoveryRunning
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="RecoveryRunning"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The site is recovering from its peers.
      runbook_url: docs/troubleshooting.md#recoveryrunning
  - alert: WarrenRecoveryIncomplete
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="RecoveryIncomplete"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A recovery could not get everything that a peer holds.
      runbook_url: docs/troubleshooting.md#recoveryincomplete
  - alert: WarrenHistoryWithheld
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="HistoryWithheld"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A peer lacks recovered messages until an administrator releases them.
      runbook_url: docs/troubleshooting.md#historywithheld

  # ---- Certificates ----
  - alert: WarrenCertificateNameMismatch
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="CertificateNameMismatch"}) > 0
    labels: {severity: critical}
    annotations:
      summary: The S2S certificate is not valid for the room domain.
      runbook_url: docs/troubleshooting.md#certificatenamemismatch
  - alert: WarrenCertificateExpired
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="CertificateExpired"}) > 0
    labels: {severity: critical}
    annotations:
      summary: A certificate has expired or is not valid yet.
      runbook_url: docs/troubleshooting.md#certificateexpired
  - alert: WarrenCertificateExpiring
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="CertificateExpiring"}) > 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: A certificate expires soon and has not been renewed.
      runbook_url: docs/troubleshooting.md#certificateexpiring
  - alert: WarrenCertificateReloadFailed
    expr: max by (job, namespace, app_kubernetes_io_instance) (warren_problems{reason="CertificateReloadFailed"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A node cannot load its changed certificate, and still presents the previous one.
      runbook_url: docs/troubleshooting.md#certificatereloadfailed
