//! Applies the MucService's `archive` settings to a user-created room. A declared room gets them through its
//! FederatedRoom.

use warren_model::{Retention, RoomConfig};

use super::config;
use crate::io::Site;
use crate::room::Room;

/// The retention of a room without a FederatedRoom. `config` may be outdated, because the room need not be loaded.
pub fn undeclared_retention(config: &RoomConfig, site: &Site) -> Retention {
    let Some(of_service) = site.retention else { return config.retention };
    if config.owners.user_created.as_ref().is_some_and(|creation| creation.inherits_retention) {
        of_service
    } else if config.unset.own_retention == Some(false) {
        // The limits of a deleted FederatedRoom stay.
        config.retention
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
    // A room with more generous limits than the service's keeps them.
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
