//! Tests that read manifests from text and inspect the diagnostics and the built objects.

mod input;
mod removed;
mod users;

use warren_model::{Body, RoomConfig, ServiceConfig};

use super::{Diagnostic, Manifests, Severity, parse};
use crate::Reason;

/// A sample manifest with a MucService, a FederationPeer and a FederatedRoom. Each field holds extra YAML lines for the
/// `spec` of that resource.
#[derive(Default)]
struct Site<'a> {
    service: &'a str,
    peer: &'a str,
    room: &'a str,
}

impl Site<'_> {
    fn text(&self) -> String {
        let [service, peer, room] = [self.service, self.peer, self.room].map(|lines| lines.replace('\n', "\n  "));
        format!(
            "\
# One site.
apiVersion: warren.chat/v1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: rooms.example.org
  homeDomains: [example.org, intranet]
  transport: {{s2s: {{mechanisms: [External]}}}}
  {service}
---
apiVersion: warren.chat/v1
kind: FederationPeer
metadata: {{name: net}}
spec:
  domain: rooms.example.net
  vouch: {{domains: [example.net]}}
  {peer}
---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {{name: lobby}}
spec:
  serviceRef: {{name: chat}}
  {room}
"
        )
    }

    fn read(&self) -> Manifests {
        read(self.text())
    }
}

fn service(service: &str) -> Site<'_> {
    Site { service, ..Site::default() }
}

fn peer(peer: &str) -> Site<'_> {
    Site { peer, ..Site::default() }
}

fn room(room: &str) -> Site<'_> {
    Site { room, ..Site::default() }
}

fn read(bytes: impl Into<Vec<u8>>) -> Manifests {
    parse(&[("site.yaml".into(), bytes.into())])
}

fn service_config(manifests: Manifests) -> ServiceConfig {
    match manifests.into_objects().unwrap().remove(0).body {
        Body::Service(config) => config,
        other => panic!("{other:?}"),
    }
}

fn room_config(manifests: Manifests) -> RoomConfig {
    match manifests.into_objects().unwrap().remove(2).body {
        Body::Room { config, .. } => config,
        other => panic!("{other:?}"),
    }
}

/// Asserts that there is exactly one diagnostic, that it has a line number, and that its printed form contains `text`.
#[track_caller]
fn assert_single_diagnostic<'a>(
    manifests: &'a Manifests,
    severity: Severity,
    field: &str,
    text: &str,
) -> &'a Diagnostic {
    let [diagnostic] = manifests.diagnostics.as_slice() else { panic!("{text}: {:#?}", manifests.diagnostics) };
    assert_eq!((diagnostic.severity, diagnostic.field.as_str()), (severity, field), "{diagnostic}");
    assert!(diagnostic.line.is_some() && diagnostic.to_string().contains(text), "expected {text:?} in {diagnostic}");
    diagnostic
}
