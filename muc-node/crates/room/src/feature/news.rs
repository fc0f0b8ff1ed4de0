//! What people are told after a request that has changed affiliations or roles: who has which affiliation now, unless that person's
//! presence says it (XEP-0045 9.3, 10.3), and new moderators the addresses of those who are there.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::Affiliation;
use warren_xmpp::{El, MessageType, StanzaWriter, Template, ns};

use super::affiliation_versions::{item, seen};
use crate::render::Parts;
use crate::room::Room;
use crate::state::{Nick, Occupant};

/// Changes of affiliations of which people are told at a time. After more of them clients know when they join again.
const MOST: usize = 64;

/// What the running request has changed.
#[derive(Debug, Default)]
pub(crate) struct News {
    /// Whose affiliation, and what it was before.
    affiliations: BTreeMap<BareJid, Affiliation>,
    /// Who sees addresses now, and has not before.
    pub moderators: BTreeSet<Nick>,
}

impl Room {
    /// Somebody's affiliation changes. The presence of who is here says it as well, unless another site says who he is.
    pub(super) fn note_change(&mut self, user: &BareJid, old: Affiliation) {
        let says = |occupant: &Occupant| !occupant.hidden && (occupant.is_local() || !self.trusts_peers());
        if self.news.affiliations.len() <= MOST && user.node().is_some() && !self.occupants.of_account(user).any(says) {
            self.news.affiliations.entry(user.clone()).or_insert(old);
        }
    }

    /// The request has been carried out.
    pub(crate) fn tell_news(&mut self) {
        self.tell_versions();
        let News { affiliations, moderators } = std::mem::take(&mut self.news);
        for nick in moderators {
            self.show_addresses(&nick);
        }
        if affiliations.is_empty() || affiliations.len() > MOST {
            return;
        }
        // One for each: some clients read no more of a message.
        let texts = [false, true].map(|bans| {
            let now = |user: &BareJid| self.affiliation_seen(user, bans);
            let changed = affiliations.iter().filter(|(user, old)| now(user) != seen(**old, bans));
            let text = |(user, _)| {
                let x = El::ns("x", ns::MUC_USER).child(item(user, now(user)).attr("role", "none"));
                StanzaWriter::new(MessageType::Unspecified).from(self.jid.as_str()).el(x).finish()
            };
            changed.map(text).collect::<Vec<_>>()
        });
        self.send_to_readers(false, &texts);
    }

    /// To all clients whose users may read who has which affiliation, without and with those who are banned. `keep_lists`: to those that
    /// keep the lists (XEP-0463), else to the others.
    pub(super) fn send_to_readers(&mut self, keep_lists: bool, texts: &[Vec<Template>; 2]) {
        let mut told = Vec::new();
        for occupant in self.occupants.local() {
            let Some(bans) = self.reads_bans(occupant) else { continue };
            for session in occupant.sessions.iter().filter(|session| session.keeps_lists == keep_lists) {
                told.extend(in_parts(&session.jid, &texts[usize::from(bans)]));
            }
        }
        for (client, part) in told {
            self.send(&client, part);
        }
    }

    /// Shows a new moderator the others once more, now with their addresses: clients ban by address.
    fn show_addresses(&mut self, nick: &Nick) {
        let Some(occupant) = self.occupants.get(nick).filter(|o| o.is_local() && self.sees_real(o.role)) else {
            return;
        };
        let clients: Vec<_> = occupant.sessions.iter().map(|session| session.jid.clone()).collect();
        let others = self.occupants.visible().filter(|other| other.nick != *nick);
        let texts: Vec<_> =
            others.map(|other| self.presence_text(&self.current_presence(other), true, &[], None)).collect();
        for client in clients {
            if self.reading.is_behind(&client, self.now.mono) {
                continue;
            }
            let parts: Vec<_> = in_parts(&client, &texts).collect();
            self.reading.sent(&client, parts.iter().map(|(_, part)| part.len()).sum(), self.now.mono);
            for (client, part) in parts {
                self.send(&client, part);
            }
        }
    }
}

/// These stanzas for one client.
fn in_parts(client: &Jid, texts: &[Template]) -> impl Iterator<Item = (Jid, Bytes)> {
    let mut parts = Parts::to(client);
    for text in texts {
        parts.push(text);
    }
    let client = client.clone();
    parts.finish().into_iter().map(move |part| (client.clone(), part))
}
