//! The search for people to invite (`urn:warren:people:0`).

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::GUEST_PREFIX;
use warren_xmpp::{ChildRef, Condition, El, ErrorType, IqType, Stanza, error_reply, ns, result_reply};

use super::{Accounts, BANNED, Error, Result, address, name_of};

const MAX_RESULTS: usize = 50;
const MAX_SEARCH_BYTES: usize = 256;

/// The payload of a search. Only the sessions of an account can address one to it.
pub(super) fn request(iq: &Stanza) -> Option<ChildRef<'_>> {
    let request = iq.content.find("people", ns::WARREN_PEOPLE)?;
    let sender = Jid::from(iq.head.from.as_ref()?.to_bare());
    (iq.head.type_ == IqType::Get && iq.head.to == Some(sender)).then_some(request)
}

impl Accounts {
    /// Whether `account` may search the accounts.
    pub fn may_list_people(&self, account: &BareJid) -> bool {
        self.current_settings().is_ok_and(|settings| settings.clients.list_accounts)
            && !name_of(account).starts_with(GUEST_PREFIX)
    }

    /// Returns the reply to `iq`, in which `account` searches for `text`.
    pub(super) async fn list_people(&self, account: &BareJid, iq: &Stanza, text: String) -> Result<Option<Bytes>> {
        let settings = self.current_settings()?;
        if self.is_banned(account).await? {
            return Ok(error_reply(&iq.head, None, ErrorType::Auth, Condition::Forbidden, Some(BANNED)));
        }
        let may_list = self.may_list_people(account);
        // Even without the list, a user must learn that an invitation's address is mistyped.
        let exact = BareJid::new(&text).ok().filter(|jid| jid.node().is_some() && jid.domain() == account.domain());
        if !may_list && (exact.is_none() || name_of(account).starts_with(GUEST_PREFIX)) {
            let reason = "you may not list the people of this service: enter an address instead";
            return Ok(error_reply(&iq.head, None, ErrorType::Auth, Condition::Forbidden, Some(reason)));
        }
        if text.len() > MAX_SEARCH_BYTES {
            return Err(Error::Invalid(format!("search for at most {MAX_SEARCH_BYTES} bytes")));
        }
        let rows = if let Some(jid) = exact {
            let row = self.read(move |db| Ok(db.account(&name_of(&jid))?)).await?;
            row.into_iter().filter(|row| !row.disabled).collect()
        } else {
            self.read(move |db| Ok(db.search_accounts(text.trim(), MAX_RESULTS + 1)?)).await?
        };
        let mut people =
            El::ns("people", ns::WARREN_PEOPLE).attr_opt("more", (rows.len() > MAX_RESULTS).then_some("true"));
        for row in rows.iter().take(MAX_RESULTS) {
            let jid = address(&row.name, &settings.clients)?;
            let name = if may_list { row.display_name.as_ref() } else { None };
            // A provider's name for the user can hold the two noncharacters that XML forbids.
            let name = name.map(|name| name.replace(['\u{fffe}', '\u{ffff}'], ""));
            people = people.child(El::new("person").attr("jid", jid.as_str()).attr_opt("name", name));
        }
        Ok(result_reply(&iq.head, Some(people)))
    }
}
