//! The state that the pods of each service have reported or acknowledged, as the reconcilers read it.

use std::time::Duration;

use warren_control::ObjectReport;
use warren_model::{Generation, Object, ObjectName};

use super::Pods;
use crate::build::ServiceKey;

/// The state of an object in the pods of its service.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// Whether a pod is reachable.
    pub reachable: bool,
    /// How long no pod has been reachable.
    pub unreachable_for: Duration,
    /// Whether the pods have durably stored this version of the object.
    pub current: bool,
    /// The latest state of the object that the pods have reported.
    pub report: Option<ObjectReport>,
}

impl View {
    /// Whether the pods are known to have no version of the object.
    pub fn is_absent(&self) -> bool {
        self.reachable && !self.current && self.report.is_none()
    }
}

/// The state of a service's connection to the XMPP server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connectivity {
    /// Whether a pod is connected.
    pub connected: bool,
    /// How long no pod has been connected.
    pub disconnected_for: Duration,
    /// The error of the last connection attempt, or an empty string.
    pub last_error: String,
    /// The pods' protocol number, if it differs from the operator's. The other fields are then unknown.
    pub other_protocol: Option<u32>,
}

impl Pods {
    /// Records that the pods have stored `object`, or have removed `name` if `object` is `None`.
    pub(super) fn record_ack(&self, service: &ServiceKey, name: &ObjectName, object: Option<&Object>) {
        let mut connections = self.lock();
        let Some(connection) = connections.get_mut(service) else { return };
        match object {
            Some(object) => connection.inventory.record_ack(object),
            None => connection.inventory.remove(name),
        }
    }

    /// Returns the state of an object in the pods of `service`.
    pub fn view(&self, service: &ServiceKey, object: &Object) -> View {
        let connections = self.lock();
        let Some(connection) = connections.get(service) else { return View::default() };
        View {
            reachable: connection.client.is_some(),
            unreachable_for: connection.unreachable_since.map_or(Duration::ZERO, |since| since.elapsed()),
            current: connection.inventory.is_current(object),
            report: connection.inventory.report(object).cloned(),
        }
    }

    /// Records that the pods of `service` have `object` while it is declared.
    pub fn witness(&self, service: &ServiceKey, object: &Object) {
        if let Some(connection) = self.lock().get_mut(service) {
            connection.inventory.witness(object);
        }
    }

    /// Whether this room has been both declared and in the pods of `service` during the current connection to them.
    pub fn has_witnessed(&self, service: &ServiceKey, name: &ObjectName, uid: &str) -> bool {
        self.lock().get(service).is_some_and(|connection| connection.inventory.has_witnessed(name, uid))
    }

    /// Records that the desired state of an object has changed, for [`Pods::count_current_rooms`].
    pub fn invalidate(&self, service: &ServiceKey, name: &ObjectName) {
        if let Some(connection) = self.lock().get_mut(service) {
            connection.inventory.invalidate(name);
        }
    }

    /// Counts the rooms whose `desired` version the pods of `service` have stored.
    pub fn count_current_rooms<'a>(
        &self,
        service: &ServiceKey,
        desired: impl FnMut(&ObjectName) -> Option<&'a Object>,
    ) -> usize {
        self.lock().get_mut(service).map_or(0, |connection| connection.inventory.count_current_rooms(desired))
    }

    /// Returns the services whose pods have an object of this name, each with the uid of that object.
    pub fn holders(&self, name: &ObjectName) -> Vec<(ServiceKey, String)> {
        let connections = self.lock();
        connections
            .iter()
            .filter_map(|(key, connection)| Some((key.clone(), connection.inventory.uid(name)?.clone())))
            .collect()
    }

    /// Whether the pods of `service` are reachable, but have no version of an object from the generation `oldest` on.
    pub fn lacks(&self, service: &ServiceKey, name: &ObjectName, uid: &str, oldest: Generation) -> bool {
        self.lock().get(service).is_some_and(|connection| {
            connection.client.is_some() && connection.inventory.generation(name, uid).is_none_or(|held| held < oldest)
        })
    }

    /// Whether the pods of `service` have a version of the room `name` that its namespace may no longer declare.
    pub fn exceeds_permission(&self, service: &ServiceKey, name: &ObjectName) -> bool {
        self.lock().get(service).is_some_and(|connection| connection.inventory.exceeds_permission(name))
    }

    /// Returns the state of the service's connection to the XMPP server.
    pub fn connectivity(&self, service: &ServiceKey) -> Connectivity {
        let connections = self.lock();
        let Some(connection) = connections.get(service) else { return Connectivity::default() };
        let mut reports = connection.inventory.service_reports();
        let last_error =
            reports.find(|report| !report.connection_error.is_empty()).map(|report| report.connection_error.clone());
        let disconnected_for = connection.xmpp_down_since.map_or(Duration::ZERO, |since| since.elapsed());
        Connectivity {
            connected: connection.xmpp_down_since.is_none(),
            disconnected_for,
            last_error: last_error.unwrap_or_default(),
            other_protocol: connection.other_protocol(),
        }
    }

    /// Returns the name and uid of each object that the pods of a service have reported.
    pub fn reported(&self, service: &ServiceKey) -> Vec<(ObjectName, String)> {
        let connections = self.lock();
        let all = connections.get(service).into_iter().flat_map(|connection| connection.inventory.reports());
        all.map(|report| (report.name.clone(), report.uid.clone())).collect()
    }
}
