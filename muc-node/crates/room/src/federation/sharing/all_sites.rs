//! The settings of a room that a user creates for all sites (docs/internals/protocol-fleets.md). The hub offers such
//! a room like a declared one. On any other site, the room first [moves](super::move_to_hub) to the hub.

use jid::Jid;
use warren_federation::{hosting_hub, is_hub};
use warren_model::sharing::Shareability;
use warren_model::{BookmarkFor, RoomConfig};
use warren_xmpp::form::is_true;

use crate::feature::settings::{ControlledBy, Kind, Setting, flag};
use crate::state::RoomInfo;

pub(crate) const IS_MOVING: &str =
    "this room has not reached the other sites yet: try again when the link has returned";

pub(crate) const ALL_SITES_SETTINGS: &[Setting] = &[
    Setting {
        var: "{urn:warren:fmuc:0}all-sites",
        label: "Share with all sites",
        kind: Kind::Boolean,
        controlled_by: ControlledBy::Declaration,
        get: |config| flag(config.owners.all_sites),
        set: |config, value| {
            config.owners.all_sites = is_true(value);
            Ok(())
        },
    },
    Setting {
        var: "{urn:warren:fmuc:0}bookmark",
        label: "Add to everybody's room list on all sites",
        kind: Kind::Boolean,
        controlled_by: ControlledBy::Declaration,
        get: |config| flag(config.owners.bookmark.is_some()),
        set: |config, value| {
            config.owners.bookmark = is_true(value).then_some(BookmarkFor::Everybody);
            Ok(())
        },
    },
];

/// Whether the configuration form omits `setting`, because the room cannot use it.
pub(crate) fn omits_setting(info: &RoomInfo, setting: &Setting) -> bool {
    ALL_SITES_SETTINGS.iter().any(|own| own.var == setting.var)
        && !info.config().owners.all_sites
        && obstacle(info).is_some()
}

fn obstacle(info: &RoomInfo) -> Option<&'static str> {
    if !is_hub(info.site()) && hosting_hub(info.site()).is_none() {
        Some("the administrator has not allowed rooms for all sites (sharesPublicRooms and remoteOwners)")
    } else if info.is_declared() || Shareability::from(info.config()).lacks_jid_exposure() {
        Some("an administrator decides which sites have this room")
    } else if info.shares().is_copy() || info.shares().follows_members || info.config().uplink().is_some() {
        Some("this room is already shared in another way: create a new room for all sites")
    } else {
        None
    }
}

/// Checks the settings that `owner` has submitted, and adds those that follow from them.
pub(crate) fn review_all_sites_form(info: &RoomInfo, owner: &Jid, config: &mut RoomConfig) -> Result<(), &'static str> {
    let old = info.config();
    if config == old {
        return Ok(());
    }
    if !config.owners.all_sites {
        if config.owners.bookmark.take().is_some() && !old.owners.all_sites {
            return Err("only a room for all sites can be added to everybody's list");
        }
        return Ok(());
    }
    if info.policy().destination().is_some() {
        // The hub may already have the earlier settings, and its offer would undo the change.
        return Err(IS_MOVING);
    }
    if config.password.is_some() || config.uplink().is_some() {
        return Err("a room for all sites can neither have a password nor join another room");
    }
    if !old.owners.all_sites {
        obstacle(info).map_or(Ok(()), Err)?;
        if !info.site().is_home_user(owner) {
            return Err("only users of this site may share a room with all sites");
        }
        if config.members_only {
            return Err("only an open room can be shared with all sites: invite the members instead");
        }
    }
    config.owners.user_created.get_or_insert_default().make_persistent();
    Ok(())
}
