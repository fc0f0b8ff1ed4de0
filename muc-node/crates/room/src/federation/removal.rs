mod erasures;
mod moderation;
mod remote_bans;

pub(super) use erasures::Erasures;
pub use erasures::{request_rows, stored_site_states};
pub(super) use remote_bans::RemoteBans;

part!(removal: struct Removal, struct RemovalSender);
