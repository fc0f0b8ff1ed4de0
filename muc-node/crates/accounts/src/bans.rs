//! Applies the bans from all rooms to what a user can do outside a room.

use jid::BareJid;
use warren_model::ClientSettings;
use warren_store::StoreError;
use warren_store::accounts::Snapshot;

use super::{Accounts, Result, admins};

/// The error text for a banned user.
pub const BANNED: &str = "you are banned from this service";

/// Whether a ban names the user or the user's domain. Service administrators are exempt, as they are in the rooms.
pub(super) fn is_banned(db: &mut Snapshot<'_>, user: &BareJid, settings: &ClientSettings) -> Result<bool, StoreError> {
    Ok(db.is_banned_from_service(user)? && !admins::is_active_admin(db, user, settings)?)
}

impl Accounts {
    /// Whether `user` is banned from the service.
    pub async fn is_banned(&self, user: &BareJid) -> Result<bool> {
        let settings = self.current_settings();
        let user = user.clone();
        self.read(move |db| match settings {
            Ok(settings) => Ok(is_banned(db, &user, &settings)?),
            // Files are still served after direct clients have been turned off.
            Err(_) => Ok(db.is_banned_from_service(&user)?),
        })
        .await
    }
}
