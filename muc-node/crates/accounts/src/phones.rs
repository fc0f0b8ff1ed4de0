//! Equal sites share each person's ntfy topic, and what they need to page that person.
//!
//! `publish` records this site's changes in the person's [`Phone`], and the node exchanges those. `apply` brings the
//! account in line with what has arrived. A person who has never logged in here gets a *stand-in*: an account without
//! credentials, whose login has always been expired. Rooms treat it like any other, and a company login adopts it.
//! Nothing here extends a login: only [`Standing`] reads a phone's validity, and only for pages and groups.

mod apply;
mod follower;
pub(crate) mod publish;

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use warren_model::phone::{Check, Phone, Phones, Subscription};
use warren_model::{ClientSettings, UnixMs};
use warren_store::StoreError;
use warren_store::accounts::{AccountKind, AccountRow, Snapshot};

pub(crate) use self::apply::{apply_stored, reconcile};
pub(crate) use self::follower::Follower;
pub use self::follower::{CheckedPhones, PhoneNews};
use crate::deletion::hash;
use crate::{Error, check_active};

/// The end of a stand-in's login.
const NEVER_VALID: Option<UnixMs> = Some(UnixMs(0));

pub(crate) fn is_stand_in(row: &AccountRow) -> bool {
    row.kind == AccountKind::Oidc && row.valid_until == NEVER_VALID
}

/// Whether a user name means the same person on all equal sites. Anybody with a sign-up link can choose a local one.
fn is_shared_kind(kind: AccountKind) -> bool {
    matches!(kind, AccountKind::Oidc | AccountKind::Declared)
}

/// The account's [`warren_model::phone::Topic::scope`], or `None` if its topic cannot be shared.
fn scope(row: &AccountRow, settings: &ClientSettings) -> Option<String> {
    settings.service.equal_sites.as_ref()?;
    let server = &settings.clients.notifications.ntfy.as_ref()?.public_url;
    let identity = match row.kind {
        AccountKind::Declared => String::new(),
        AccountKind::Oidc => format!("{}\0{}", row.issuer.as_ref()?, row.subject.as_ref()?),
        AccountKind::Local | AccountKind::Guest => return None,
    };
    Some(HEXLOWER.encode(&Sha256::digest(format!("{server}\0{identity}"))[..16]))
}

/// Whether the phone's topic, or its end, concerns this account.
fn is_in_scope(phone: &Phone, row: &AccountRow, settings: &ClientSettings) -> bool {
    phone.topic.as_ref().is_some_and(|topic| scope(row, settings).as_ref() == Some(&topic.scope))
}

fn load(db: &mut Snapshot<'_>, name: &str) -> Result<Phone, StoreError> {
    Ok(db.phones(&[hash(name)])?.into_values().next().unwrap_or_default())
}

/// The phones of some accounts.
#[derive(Default)]
pub(crate) struct Standings(Phones);

impl Standings {
    pub fn read(db: &mut Snapshot<'_>, rows: &[AccountRow], settings: &ClientSettings) -> Result<Self, StoreError> {
        if settings.service.equal_sites.is_none() {
            return Ok(Self::default());
        }
        Ok(Self(db.phones(&rows.iter().map(|row| hash(&row.name)).collect::<Vec<_>>())?))
    }

    pub fn of<'a>(&'a self, row: &'a AccountRow, settings: &'a ClientSettings) -> Standing<'a> {
        let phone = if self.0.is_empty() || !is_shared_kind(row.kind) { None } else { self.0.get(&hash(&row.name)) };
        Standing { row, settings, phone }
    }
}

/// An account together with what the equal sites know about it.
#[derive(Clone, Copy)]
pub(crate) struct Standing<'a> {
    pub row: &'a AccountRow,
    pub settings: &'a ClientSettings,
    phone: Option<&'a Phone>,
}

impl<'a> Standing<'a> {
    pub fn subscription(self) -> Option<&'a Subscription> {
        self.phone.filter(|phone| is_in_scope(phone, self.row, self.settings))?.subscription()
    }

    fn check(self) -> Option<&'a Check> {
        self.subscription()?.check.as_ref()
    }

    /// Whether some site has disabled or deleted the account.
    pub fn is_barred(self) -> bool {
        self.phone.is_some_and(|phone| phone.barred.is_set())
    }

    pub fn may_log_in(self, now: UnixMs) -> bool {
        check_active(self.row, &self.settings.clients, now).is_ok()
    }

    /// The time from which the account belongs to no group. `None` means never.
    pub fn member_until(self) -> Option<UnixMs> {
        let check = self.check().filter(|check| !check.is_rejected && !self.is_barred());
        self.row.valid_until.map(|own| check.map_or(own, |check| own.max(check.expires_at())))
    }

    pub fn is_member(self, now: UnixMs) -> bool {
        match check_active(self.row, &self.settings.clients, now) {
            Ok(()) => true,
            Err(Error::Expired(_)) => self.member_until().is_some_and(|until| now < until),
            Err(_) => false,
        }
    }

    pub fn may_be_paged(self, now: UnixMs) -> bool {
        // With a login here, the person sees and sets this site's own preferences.
        let is_quiet = self.phone.is_some_and(|phone| phone.quiet.is_set()) && !self.may_log_in(now);
        let is_rejected = self.check().is_some_and(|check| check.is_rejected);
        self.is_member(now) && !self.is_barred() && !is_rejected && !is_quiet
    }
}
