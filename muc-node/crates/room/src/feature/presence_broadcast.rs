//! Whose presence is shown (XEP-0045 5.1.3, 7.2.2): where thousands listen to a few, nobody has to be told of each who comes and goes.
//! Who is not shown sees himself, reads, and is in the lists of moderators; peers are told of everybody and decide for their own rooms.
//!
//! Another setting is for who comes from then on, and for who says something new of himself: else it would tell everybody of everybody.

use warren_model::Role;

use super::settings::{By, ROLES, Setting, names, roles};
use crate::room::Room;

pub(super) const SETTINGS: &[Setting] = &[Setting {
    var: "muc#roomconfig_presencebroadcast",
    label: "Who is shown to the others",
    kind: ROLES,
    by: By::DeclarationIf(|config| config.presence_broadcast.is_some()),
    get: |config| names(config.broadcast_roles()),
    set: |config, value| {
        let roles = roles(value);
        // A declared value remains after its FederatedRoom is deleted, until an owner chooses another one.
        if names(roles.as_ref()) != names(config.broadcast_roles()) {
            (config.presence_broadcast, config.owners.shown_roles) = (None, roles);
        }
        Ok(())
    },
}];

impl Room {
    /// Whether somebody of that role is not to be shown.
    pub(crate) fn hides(&self, role: Role) -> bool {
        self.config.broadcast_roles().is_some_and(|roles| !roles.contains(&role))
    }

    /// Whether the others see somebody of that nick.
    pub(crate) fn is_shown(&self, nick: &str) -> bool {
        self.occupants.get(nick).is_some_and(|occupant| !occupant.hidden)
    }
}
