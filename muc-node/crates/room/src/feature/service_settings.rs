//! Applies the MucService's `archive` settings to a user-created room. A declared room gets them through its
//! FederatedRoom.

use std::time::Duration;

use warren_model::{Retention, RoomConfig, Unset};

use super::config;
use crate::io::Site;
use crate::room::Room;

/// The limits that `init` wrote into the MucService before 0.6.0, and that declared rooms therefore copied.
const FORMER_INIT_RETENTION: Retention =
    Retention { max_age: Some(Duration::from_hours(365 * 24)), max_messages: None, max_bytes: Some(1 << 30) };

/// The retention of a room without a FederatedRoom. `config` may be outdated, because the room need not be loaded.
pub fn undeclared_retention(config: &RoomConfig, site: &Site) -> Retention {
    let Some(of_service) = site.retention else { return config.retention };
    let Unset { recorded: was_declared, own_retention, max_messages, max_bytes, .. } = config.unset;
    if config.owners.user_created.as_ref().is_some_and(|creation| creation.inherits_retention) {
        of_service
    } else if was_declared && !own_retention.unwrap_or(config.retention == FORMER_INIT_RETENTION) {
        // The limits of a deleted FederatedRoom stay, but not those that earlier releases filled in for omitted fields.
        Retention {
            max_age: config.retention.max_age,
            max_messages: if max_messages { None } else { config.retention.max_messages },
            max_bytes: if max_bytes { None } else { config.retention.max_bytes },
        }
    } else {
        // The room's limits are a copy of the service's, and end when the service lifts them.
        config.retention.or_longer(of_service)
    }
}

/// Updates the room's configuration after the room was loaded, or the site's configuration has changed.
pub(crate) fn apply(room: &mut Room) {
    let site = room.info.site();
    let Some(of_service) = site.retention else { return };
    if room.info.is_declared() {
        return;
    }
    let mut config = room.info.config().clone();
    let retention = undeclared_retention(&config, site);
    let Some(creation) = &mut config.owners.user_created else { return };
    // Earlier releases copied the limits once. A room with more generous ones keeps them, so an upgrade deletes nothing.
    creation.inherits_retention |= creation.by.is_some() && retention == of_service;
    if config.retention != retention {
        config.history.max_messages = config.history.max_messages.min(retention.max_messages.unwrap_or(u32::MAX));
        // A deleted FederatedRoom may have limited the history further.
        if creation.inherits_retention || config.history.max_age == config.retention.max_age {
            config.history.max_age = retention.max_age;
        }
        config.retention = retention;
    }
    if site.archive_disabled && !config.archive_disabled {
        config.archive_disabled = true;
        creation.archive_disabled_by_service = true;
    } else if !site.archive_disabled && creation.archive_disabled_by_service {
        config.archive_disabled = false;
        creation.archive_disabled_by_service = false;
    }
    if config != *room.info.config() {
        config::change(room, config);
    }
}
