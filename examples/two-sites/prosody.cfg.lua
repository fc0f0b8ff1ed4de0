-- A temporary Prosody for docs/two-sites-prosody.md. It stands in for the XMPP servers of both sites, listens only on loopback,
-- and keeps its files in the current directory. It has no TLS, so do not use this file for a real server.
data_path = "."
certificates = "."
log = { info = "prosody.log" }
run_as_root = true                       -- allows the walk-through to run in a container

interfaces = { "127.0.0.1" }
c2s_ports = { 15222 }
component_interfaces = { "127.0.0.1" }
component_ports = { 15347 }
component_conflict_resolve = "kick_old"  -- a restarted node replaces its stale connection

modules_enabled = { "saslauth", "disco", "ping", "roster" }
modules_disabled = { "s2s" }
c2s_require_encryption = false

VirtualHost "hq.example"
Component "rooms.hq.example"
    component_secret = "hq-secret"

VirtualHost "ship.example"
Component "rooms.ship.example"
    component_secret = "ship-secret"
