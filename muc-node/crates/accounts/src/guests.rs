//! Guests with a stored account, which lets a browser keep its address when it reconnects, and the links that invite
//! them. A guest of SASL ANONYMOUS has no stored account.

use std::net::IpAddr;
use std::time::Duration;

use data_encoding::BASE32_NOPAD;
use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::{ClientsConfig, GUEST_PREFIX, Guests, UnixMs};
use warren_os::clock;
use warren_room::store_tools::stored_copy;
use warren_store::accounts::{AccountKind, AccountRow, CredentialKind, CredentialRow, GuestLinkRow, Snapshot};

use super::credentials::{self, check_undamaged, link_hash, new_token, token_hash};
use super::links::{self, Target};
use super::manage::display_name;
use super::{Account, Accounts, Error, LinkTerms, Result, Token, creators, name_of, random};

const MAX_UNINVITED_GUESTS: u64 = 10_000;
const UNINVITED_GUEST_LIFETIME: Duration = Duration::from_hours(24);
/// The space that the rows of a new guest take in the store.
const GUEST_BYTES: usize = 1 << 10;
const MAX_LINKS: usize = 1000;
const MAX_LINK_USES: u64 = 1000;
const MAX_LINK_DAYS: u64 = 90;

/// A guest link, without its token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GuestLink {
    /// The id by which it is revoked.
    pub id: u64,
    /// The only room that its guests may use.
    pub room: BareJid,
    /// When the link and its guests expire.
    pub expires_at: UnixMs,
    /// The number of guests that it has admitted.
    pub uses: u64,
    /// The number of guests that it admits.
    pub max_uses: u64,
}

impl From<GuestLinkRow> for GuestLink {
    fn from(GuestLinkRow { id, room, expires_at, uses, max_uses, .. }: GuestLinkRow) -> Self {
        Self { id, room, expires_at, uses, max_uses }
    }
}

/// The name has 80 random bits, so it never repeats, and a new guest cannot inherit an earlier guest's affiliations.
pub(super) fn new_name() -> Result<String> {
    Ok(format!("{GUEST_PREFIX}{}", BASE32_NOPAD.encode(&random::<10>()?).to_lowercase()))
}

pub(super) fn check_open(config: &ClientsConfig) -> Result<()> {
    match config.guests {
        Guests::Open => Ok(()),
        Guests::Invited => Err(Error::Disabled("guests need a guest link".to_owned())),
        Guests::Disabled => Err(Error::Disabled("this service does not admit guests".to_owned())),
    }
}

/// Shows a link as used up once a guest of it was removed, because that person could return as a new guest.
fn close_after_removal(db: &mut Snapshot<'_>, link: GuestLinkRow, domain: &str) -> Result<GuestLinkRow> {
    let is_closed = link.uses < link.max_uses && db.has_removed_guest(&link, domain)?;
    Ok(if is_closed { GuestLinkRow { max_uses: link.uses, ..link } } else { link })
}

fn usable_link(db: &mut Snapshot<'_>, hash: &[u8], domain: &str) -> Result<Option<GuestLinkRow>> {
    let link = db.guest_link(hash)?.map(|link| close_after_removal(db, link, domain)).transpose()?;
    match link.filter(|link| clock::wall() < link.expires_at && link.uses < link.max_uses) {
        Some(link) if links::target(db, &link)? != Target::Ended && !links::is_closed_copy(db, &link.room)? => {
            Ok(Some(link))
        }
        _ => Ok(None),
    }
}

impl Accounts {
    /// Builds the rows of a guest and of its browser session.
    async fn prepare_guest(&self, nick: Option<&str>, until: UnixMs) -> Result<(AccountRow, CredentialRow, Token)> {
        let (name, token) = (new_name()?, new_token()?);
        let salt = self.derived_salt(&name).await?;
        let row = AccountRow::new(name, AccountKind::Guest, salt, clock::wall());
        let row = AccountRow { display_name: display_name(nick), valid_until: Some(until), ..row };
        let session = self.hash_token(&row, CredentialKind::Session, &token).await?;
        let expires_at = Some(row.created_at.plus(self.current_settings()?.clients.session_lifetime));
        Ok((row, CredentialRow { expires_at, ..session }, token))
    }

    /// Creates a guest without an invitation, and its browser session. This needs `guests: Open`.
    pub async fn create_guest(&self, nick: Option<&str>, from: IpAddr) -> Result<(Account, Token)> {
        let settings = self.settings().await?;
        check_open(&settings.clients)?;
        self.throttle().admit_guest(from, clock::boot())?;
        self.take_space(GUEST_BYTES)?;
        let until = clock::wall().plus(UNINVITED_GUEST_LIFETIME.min(settings.clients.session_lifetime));
        let (mut row, session, token) = self.prepare_guest(nick, until).await?;
        let account = Account::new(&row, &settings.clients)?;
        self.write(move |tx| {
            if tx.count_uninvited_guests()? >= MAX_UNINVITED_GUESTS {
                return Err(Error::Throttled("the service has too many guests: try again later".to_owned()));
            }
            tx.put_account(&mut row)?;
            credentials::insert(tx, session)
        })
        .await?;
        Ok((account, token))
    }

    /// Looks up a link without using it. `None` if it is unknown, expired or used up, if its room has ended or
    /// admits no guests, or if guests are disabled.
    pub async fn guest_link(&self, token: &str) -> Result<Option<GuestLink>> {
        let settings = self.settings().await?;
        if settings.clients.guests == Guests::Disabled {
            return Ok(None);
        }
        check_undamaged(token)?;
        let hash = link_hash(token);
        Ok(self.read(move |db| usable_link(db, &hash, &settings.clients.domain)).await?.map(GuestLink::from))
    }

    /// Creates a guest for the link's room, and its browser session. Returns after the room knows the guest.
    pub async fn redeem_guest_link(&self, token: &str, nick: Option<&str>) -> Result<(Account, Token)> {
        let unusable = || Error::Expired("the invitation has expired or is used up: ask for a new one".to_owned());
        let link = self.guest_link(token).await?.ok_or_else(unusable)?;
        let (row, session, session_token) = self.prepare_guest(nick, link.expires_at).await?;
        let mut row = AccountRow { room: Some(link.room), link: Some(link.id), ..row };
        let settings = self.current_settings()?;
        let account = Account::new(&row, &settings.clients)?;
        let hash = link_hash(token);
        let version = self.write(move |tx| {
            let link = usable_link(tx, &hash, &settings.clients.domain)?.ok_or_else(unusable)?;
            tx.put_guest_link(&GuestLinkRow { uses: link.uses + 1, ..link })?;
            tx.put_account(&mut row)?;
            credentials::insert(tx, session).map(|()| row.version)
        });
        self.await_rooms(version.await?).await?;
        Ok((account, session_token))
    }

    /// Creates a link that admits `max_uses` guests to `room`. Also returns its URL, which cannot be read again.
    pub async fn create_guest_link(
        &self,
        room: BareJid,
        LinkTerms { lifetime, creator }: LinkTerms<'_>,
        max_uses: u64,
    ) -> Result<(GuestLink, Token)> {
        let creator = creator.map(name_of);
        let settings = self.settings().await?;
        let invalid = |message: &str| Err(Error::Invalid(message.to_owned()));
        if is_conversation(&room) {
            return invalid("a private conversation admits no guests: name a room");
        }
        if settings.clients.guests == Guests::Disabled {
            return invalid("the service does not admit guests: set spec.clients.guests to Invited");
        }
        let Some(base) = &settings.clients.public_url else {
            return invalid("a guest link needs the address of the web client: set spec.clients.publicUrl");
        };
        if lifetime.is_zero() || lifetime > Duration::from_hours(24 * MAX_LINK_DAYS) {
            return invalid(&format!("a guest link must expire within {MAX_LINK_DAYS} days"));
        }
        if !(1..=MAX_LINK_USES).contains(&max_uses) {
            return invalid(&format!("a guest link can admit 1 to {MAX_LINK_USES} guests"));
        }
        let (token, created_at) = (new_token()?, clock::wall());
        let (token_hash, expires_at) = (token_hash(token.expose()), created_at.plus(lifetime));
        let link = self.write(move |tx| {
            if tx.guest_links(created_at)?.len() >= MAX_LINKS {
                return Err(Error::Invalid(format!("the service has {MAX_LINKS} guest links: revoke one first")));
            }
            if links::is_closed_copy(tx, &room)? {
                return Err(Error::Invalid(format!(
                    "{room} is a copy of a members-only room of another site: create the link on that site"
                )));
            }
            let room_id = tx.room(&room)?.map(|stored| stored.id);
            let declared = room_id.is_none();
            if declared && !tx.is_declared(&room)? {
                return Err(Error::NotFound(format!("there is no room {room}: `rooms` lists the addresses")));
            }
            let id = tx.next_id();
            let link =
                GuestLinkRow { id, token_hash, room, created_at, expires_at, max_uses, uses: 0, room_id, declared };
            tx.put_guest_link(&link)?;
            if let Some(creator) = &creator {
                creators::record_guest_link(tx, creator, id)?;
            }
            Ok(link.into())
        });
        Ok((link.await?, Token(format!("{base}/invite/{}", token.expose()))))
    }

    /// Whether another site's user has shared the room by invitation. This site's administrators do not manage it.
    pub async fn is_invited_copy(&self, room: &BareJid) -> Result<bool> {
        let room = room.clone();
        self.read(move |db| {
            Ok(links::sharing_record(db, &room)?.is_some_and(|(_, it)| stored_copy::is_invited_copy(it)))
        })
        .await
    }

    /// Lists the links that have not expired, oldest first.
    pub async fn guest_links(&self) -> Result<Vec<GuestLink>> {
        let settings = self.settings().await?;
        self.read(move |db| {
            let links = db.guest_links(clock::wall())?.into_iter();
            links.map(|link| close_after_removal(db, link, &settings.clients.domain).map(GuestLink::from)).collect()
        })
        .await
    }

    /// Deletes a link, and ends the access of its guests. Returns their number.
    pub async fn revoke_guest_link(&self, id: u64) -> Result<usize> {
        self.settings().await?;
        self.write(move |tx| {
            if !tx.guest_links(clock::wall())?.iter().any(|link| link.id == id) {
                return Err(Error::NotFound(format!("there is no guest link with the id {id}")));
            }
            Ok(links::end(tx, id)?)
        })
        .await
    }
}
