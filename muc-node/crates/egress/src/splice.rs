//! The hot path of fan-out. A room serialises a stanza once, and this module appends one copy for each recipient to the
//! output buffer, inserting ("splicing in") the `to` attribute.

use std::ops::Range;

use bytes::Bytes;
use jid::BareJid;
use smallvec::SmallVec;
use warren_model::{Path, Seq};
use warren_xmpp::broadcast::{Audience, Broadcast, Variants};
use warren_xmpp::writer::{Template, escape_into};
use warren_xmpp::{Limits, MessageType, StanzaWriter, ns};

use crate::group::{Group, Recipient};

/// Appends a copy of the broadcast for each recipient in `group`, starting at index `*cursor`, until `out` is `stop`
/// bytes long. Advances `*cursor`, which equals the number of recipients once the broadcast is complete. Returns the
/// number of stanzas appended.
///
/// Stanzas are never split, so `out` may exceed `stop` by one stanza.
pub(crate) fn broadcast(
    group: &Group,
    broadcast: &Broadcast,
    cursor: &mut usize,
    out: &mut Vec<u8>,
    stop: usize,
) -> usize {
    let first = *cursor;
    let recipients = recipients(group, broadcast, first);
    let mut count = 0;
    *cursor = group.recipients().len();
    if broadcast.variants.full.is_none() && broadcast.variants.own.is_none() && broadcast.annotated.is_none() {
        let mut run = Run::new(&broadcast.variants.plain);
        for (offset, recipient) in recipients {
            if out.len() >= stop {
                *cursor = first + offset;
                break;
            }
            run.append(group.address(recipient), out);
            count += 1;
        }
        run.end(out);
    } else {
        for (offset, recipient) in recipients {
            if out.len() >= stop {
                *cursor = first + offset;
                break;
            }
            variant(broadcast, recipient).splice(group.address(recipient), out);
            count += 1;
        }
    }
    count
}

/// The sessions in `group` that receive the broadcast, starting at index `first`. Each comes with its offset from
/// `first`.
pub(crate) fn recipients<'a>(
    group: &'a Group,
    broadcast: &Broadcast,
    first: usize,
) -> impl Iterator<Item = (usize, &'a Recipient)> + use<'a> {
    let before = broadcast.seq.unwrap_or(Seq(u64::MAX));
    let Variants { audience: who, own, .. } = &broadcast.variants;
    let (who, own) = (*who, own.as_ref().filter(|_| *who != Audience::All).map(|(own, _)| own.clone()));
    let all = group.recipients();
    let (indexes, scanned) = match sparse_candidates(group, &broadcast.variants, first) {
        Some(indexes) => (indexes, &all[..0]),
        None => (Vec::new(), &all[first.min(all.len())..]),
    };
    let indexed = indexes.into_iter().map(move |index| (index - first, &all[index]));
    indexed.chain(scanned.iter().enumerate()).filter(move |(_, recipient)| {
        let is_own = || own.as_ref().is_some_and(|own| own.contains(&recipient.session));
        recipient.joined < before
            && match who {
                Audience::All => true,
                Audience::Moderators => recipient.moderator(),
                Audience::Own => is_own(),
                Audience::Presence => recipient.receives_presence() || is_own(),
                Audience::Others => recipient.receives_presence() && !is_own(),
            }
    })
}

/// The sorted indexes, from `first` on, of the sessions that may be in the audience. `None` if a scan is faster.
fn sparse_candidates(group: &Group, variants: &Variants, first: usize) -> Option<Vec<usize>> {
    const SCANNED_ENTRIES_PER_LOOKUP: usize = 32;
    let others = group.presence_recipients();
    let others = match variants.audience {
        Audience::Own => None,
        Audience::Presence | Audience::Others if others.len() * SCANNED_ENTRIES_PER_LOOKUP < group.len() => {
            Some(others)
        }
        _ => return None,
    };
    let sessions = variants.own.iter().flat_map(|(own, _)| own).chain(others.into_iter().flatten());
    let mut indexes: Vec<_> =
        sessions.filter_map(|session| group.find(*session).ok()).filter(|index| *index >= first).collect();
    indexes.sort_unstable();
    indexes.dedup();
    Some(indexes)
}

/// When a multicast stanza's list of recipients (XEP-0033) reaches this size, the stanza is written and a new list
/// begins.
const MAX_ADDRESS_LIST_BYTES: usize = 64 << 10;

/// Limits the total size of the copies that a remote server has to make from one call of [`multicast`]. The server
/// delivers nothing else while it makes them.
pub(crate) const MAX_MULTICAST_COPY_BYTES: usize = 512 << 10;

/// Whether the broadcast can be sent by [`multicast`]. The group must have several recipients, and every version of the
/// stanza must leave space for an address list within the stanza size limit.
pub(crate) fn can_multicast(group: &Group, broadcast: &Broadcast) -> bool {
    let Variants { plain, full, own, .. } = broadcast.annotated.as_ref().unwrap_or(&broadcast.variants);
    let all = [Some(plain), full.as_ref(), own.as_ref().map(|(_, own)| own)];
    group.len() > 1 && all.into_iter().flatten().all(|template| template.len() < Limits::MAX_OUTGOING_BYTES / 2)
}

/// Like [`broadcast`], but sends each version of the stanza once, to the recipients' server, with a list of the
/// addresses that the server must copy it to (XEP-0033).
///
/// Each stanza names the start time that the server's module has reported, unless that is 0. A module that has restarted
/// since then refuses the stanza, which would otherwise overtake those that were lost while the module was away.
pub(crate) fn multicast(
    group: &Group,
    broadcast: &Broadcast,
    server: &str,
    started: u64,
    cursor: &mut usize,
    out: &mut Vec<u8>,
    stop: usize,
) -> usize {
    let first = *cursor;
    let (mut address_lists, mut count, mut copies) = (SmallVec::<(&Template, Vec<u8>), 3>::new(), 0, 0);
    *cursor = group.recipients().len();
    for (offset, recipient) in recipients(group, broadcast, first) {
        let written = out.len() + address_lists.iter().map(|(_, to)| to.len()).sum::<usize>();
        if count > 0 && (written >= stop || copies >= MAX_MULTICAST_COPY_BYTES) {
            *cursor = first + offset;
            break;
        }
        let template = variant(broadcast, recipient);
        copies += template.len();
        let known = address_lists.iter().position(|(known, _)| std::ptr::eq(*known, template));
        let known = known.unwrap_or_else(|| {
            address_lists.push((template, Vec::new()));
            address_lists.len() - 1
        });
        let to = &mut address_lists[known].1;
        if to.is_empty() && started != 0 {
            to.extend_from_slice(format!("<multicast xmlns='{}' started='{started}'/>", ns::MULTICAST).as_bytes());
        }
        to.extend_from_slice(b"<address type='bcc' jid='");
        to.extend_from_slice(group.address(recipient));
        to.extend_from_slice(b"'/>");
        count += 1;
        if to.len() >= MAX_ADDRESS_LIST_BYTES {
            template.splice_multicast(server, &std::mem::take(to), out);
        }
    }
    for (template, to) in address_lists.iter().filter(|(_, to)| !to.is_empty()) {
        template.splice_multicast(server, to, out);
    }
    count
}

/// Writes consecutive copies of one stanza that differ only in the `to` address. The bytes between two addresses are
/// always the same: the end of one stanza and the start of the next. From the third stanza on, each one therefore costs
/// only two `memcpy` calls: one repeats those bytes from earlier in the buffer, and one appends the address.
struct Run<'a> {
    head: &'a [u8],
    tail: &'a [u8],
    between: Option<Range<usize>>,
    begun: bool,
}

impl<'a> Run<'a> {
    fn new(template: &'a Template) -> Self {
        let (head, tail) = template.bytes.split_at(template.at);
        Self { head, tail, between: None, begun: false }
    }

    fn append(&mut self, address: &[u8], out: &mut Vec<u8>) {
        if let Some(between) = &self.between {
            out.extend_from_within(between.clone());
        } else {
            let start = out.len();
            self.end(out);
            out.extend_from_slice(self.head);
            out.extend_from_slice(b" to='");
            if self.begun {
                self.between = Some(start..out.len());
            }
            self.begun = true;
        }
        out.extend_from_slice(address);
    }

    /// Ends the last stanza, if there is one.
    fn end(&self, out: &mut Vec<u8>) {
        if self.begun {
            out.push(b'\'');
            out.extend_from_slice(self.tail);
        }
    }
}

pub(crate) fn variant<'a>(broadcast: &'a Broadcast, recipient: &Recipient) -> &'a Template {
    let variants = broadcast.annotated.as_ref().filter(|_| recipient.annotated()).unwrap_or(&broadcast.variants);
    match (&variants.own, &variants.full) {
        (Some((sessions, own)), _) if sessions.contains(&recipient.session) => own,
        (_, Some(full)) if recipient.sees_real() => full,
        _ => &variants.plain,
    }
}

/// Estimates the output size of a broadcast to `members` recipients, in bytes. The estimate tends to be slightly high.
pub(crate) fn spliced_len(broadcast: &Broadcast, members: usize) -> usize {
    /// The size of ` to='…'` for a typical address.
    const TO_ATTRIBUTE_BYTES: usize = 48;
    let variants = broadcast.annotated.as_ref().unwrap_or(&broadcast.variants);
    let longest = variants.full.as_ref().map_or(0, Template::len).max(variants.plain.len());
    let own = variants.own.as_ref().map_or(0, |(sessions, own)| sessions.len() * (own.len() + TO_ATTRIBUTE_BYTES));
    if variants.audience == Audience::Own {
        own
    } else {
        members.saturating_mul(longest + TO_ATTRIBUTE_BYTES).saturating_add(own)
    }
}

/// Builds the stanza that tests whether an occupant's client is still connected: a groupchat message from the room,
/// without a body. A connected client displays nothing. If the client is gone, its server returns an error.
pub(crate) fn ghost_check(from: &BareJid, id: &str) -> Template {
    StanzaWriter::new(MessageType::Groupchat).from(from.as_str()).id(Some(id)).finish()
}

/// Builds a ping from the service's domain to the remote domain (XEP-0199 section 4.1).
pub(crate) fn ping(path: &Path, id: &str) -> Bytes {
    let mut out = b"<iq from='".to_vec();
    escape_into(&mut out, &path.local);
    out.extend_from_slice(b"' to='");
    escape_into(&mut out, &path.remote);
    out.extend_from_slice(b"' type='get' id='");
    escape_into(&mut out, id);
    out.extend_from_slice(b"'><ping xmlns='urn:xmpp:ping'/></iq>");
    out.into()
}

/// Whether `domains` contains `remote`. The lists are short, so a linear search suffices.
pub(crate) fn contains_domain(domains: &SmallVec<Box<str>, 1>, remote: &str) -> bool {
    domains.iter().any(|domain| **domain == *remote)
}

#[cfg(test)]
mod tests {
    use jid::Jid;
    use smallvec::SmallVec;
    use warren_xmpp::broadcast::{GroupChange, Member, SessionId};

    use super::*;

    fn template(text: &str) -> Template {
        StanzaWriter::new(MessageType::Unspecified).from("room@rooms.lit/n").id(Some(text)).finish()
    }

    fn group() -> Group {
        let member = |n: u32| Member {
            session: SessionId(n),
            jid: Jid::new(&format!("u{n}@x.lit/r")).unwrap(),
            sees_real_jids: n == 3,
            moderator: n == 3 || n == 4,
            annotated: n == 2 || n == 3,
            receives_presence: true,
            join_seq: Seq(u64::from(n) * 10),
        };
        let mut group = Group::default();
        group.apply(Seq(50), &GroupChange::Reset((1..=5).map(member).collect()));
        group
    }

    fn written(broadcast: &Broadcast) -> Vec<String> {
        let (mut out, mut cursor) = (Vec::new(), 0);
        let served = super::broadcast(&group(), broadcast, &mut cursor, &mut out, usize::MAX);
        let text = String::from_utf8(out).unwrap();
        let lines: Vec<_> = text
            .split_terminator("/>")
            .map(|s| {
                let part = |name: &str| s.split(&format!("{name}='")).nth(1).unwrap().split('\'').next().unwrap();
                format!("{} {}", part("to"), part("id"))
            })
            .collect();
        assert_eq!(served, lines.len());
        lines
    }

    fn plain(seq: Option<Seq>) -> Broadcast {
        Broadcast { seq, only: None, except: SmallVec::new(), variants: template("p").into(), annotated: None }
    }

    #[test]
    fn row_reaches_only_members_who_joined_before_it() {
        assert_eq!(written(&plain(Some(Seq(30)))), ["u1@x.lit/r p", "u2@x.lit/r p"]);
        assert_eq!(written(&plain(None)).len(), 5);
    }

    #[test]
    fn each_member_gets_its_variant() {
        let mut broadcast = plain(Some(Seq(99)));
        broadcast.variants.full = Some(template("f"));
        broadcast.variants.own = Some((SmallVec::from([SessionId(3), SessionId(1)]), template("o")));
        let all = ["u1@x.lit/r o", "u2@x.lit/r p", "u3@x.lit/r o", "u4@x.lit/r p", "u5@x.lit/r p"];
        assert_eq!(written(&broadcast), all);
        broadcast.variants.own = None;
        assert_eq!(written(&broadcast)[2], "u3@x.lit/r f");
        broadcast.annotated = Some(Variants { full: Some(template("F")), ..template("P").into() });
        assert_eq!(written(&broadcast)[..4], ["u1@x.lit/r p", "u2@x.lit/r P", "u3@x.lit/r F", "u4@x.lit/r p"]);
        broadcast.annotated = None;
        broadcast.variants.audience = Audience::Moderators;
        assert_eq!(written(&broadcast), ["u3@x.lit/r f", "u4@x.lit/r p"]);
        broadcast.variants.audience = Audience::Own;
        assert!(written(&broadcast).is_empty());
        broadcast.variants.own = Some((SmallVec::from([SessionId(5)]), template("o")));
        assert_eq!(written(&broadcast), ["u5@x.lit/r o"]);
    }

    #[test]
    fn presence_reaches_the_same_sessions_by_scan_and_by_index() {
        for size in [10, 1000] {
            let member = |n| Member {
                session: SessionId(n),
                jid: Jid::new(&format!("u{n}@x.lit/r")).unwrap(),
                sees_real_jids: false,
                moderator: false,
                annotated: false,
                receives_presence: [1, 3, 7].contains(&n),
                join_seq: Seq(1),
            };
            let mut group = Group::default();
            group.apply(Seq(1), &GroupChange::Reset((0..size).map(member).collect()));
            group.apply(Seq(2), &GroupChange::Remove(SessionId(3)));
            let mut broadcast = plain(None);
            broadcast.variants.own = Some((SmallVec::from([SessionId(7), SessionId(5), SessionId(3)]), template("o")));
            let mut offsets = |audience, first| -> Vec<usize> {
                broadcast.variants.audience = audience;
                assert_eq!(sparse_candidates(&group, &broadcast.variants, first).is_some(), size == 1000);
                recipients(&group, &broadcast, first).map(|(offset, _)| offset).collect()
            };
            assert_eq!(offsets(Audience::Presence, 0), [1, 5, 7]);
            assert_eq!(offsets(Audience::Presence, 2), [3, 5]);
            assert_eq!(offsets(Audience::Others, 0), [1]);
        }
    }

    #[test]
    fn multicast_writes_one_stanza_per_variant() {
        let mut broadcast = plain(Some(Seq(50)));
        broadcast.variants.own = Some((SmallVec::from([SessionId(3)]), template("o")));
        assert!(can_multicast(&group(), &broadcast));
        let (mut out, mut cursor) = (Vec::new(), 0);
        assert_eq!(multicast(&group(), &broadcast, "x.lit", 7, &mut cursor, &mut out, usize::MAX), 4);
        let address = |n: u32| format!("<address type='bcc' jid='u{n}@x.lit/r'/>");
        let stanza = |id: &str, to: String| {
            format!(
                "<message from='room@rooms.lit/n' to='x.lit' id='{id}'>\
                 <addresses xmlns='http://jabber.org/protocol/address'>\
                 <multicast xmlns='urn:warren:multicast:0' started='7'/>{to}</addresses></message>"
            )
        };
        let all = stanza("p", [1, 2, 4].map(address).concat()) + &stanza("o", address(3));
        assert_eq!((String::from_utf8(out).unwrap(), cursor), (all, 5));

        let (mut out, mut cursor, mut served) = (Vec::new(), 0, 0);
        while cursor < 5 {
            let stop = out.len() + 1;
            served += multicast(&group(), &broadcast, "x.lit", 0, &mut cursor, &mut out, stop);
        }
        assert_eq!((served, out.windows(8).filter(|part| part == b"<message").count()), (4, 4));
    }

    #[test]
    fn multicast_limits_the_copies_of_a_large_stanza() {
        let mut broadcast = plain(None);
        broadcast.variants.plain = template(&"x".repeat(200_000));
        let (mut out, mut cursor) = (Vec::new(), 0);
        assert_eq!(multicast(&group(), &broadcast, "x.lit", 0, &mut cursor, &mut out, usize::MAX), 3);
        assert_eq!(multicast(&group(), &broadcast, "x.lit", 0, &mut cursor, &mut out, usize::MAX), 2);
        assert_eq!((cursor, out.len() / 200_000), (5, 2));
    }

    #[test]
    fn broadcast_resumes_at_the_cursor() {
        let (mut out, mut cursor, mut calls) = (Vec::new(), 0, 0);
        let group = group();
        let mut whole = Vec::new();
        broadcast(&group, &plain(None), &mut 0, &mut whole, usize::MAX);
        while cursor < group.recipients().len() {
            let stop = out.len() + 1;
            assert_eq!(broadcast(&group, &plain(None), &mut cursor, &mut out, stop), 1);
            calls += 1;
        }
        assert_eq!((calls, out), (5, whole));
    }

    #[test]
    fn pings_and_ghost_checks_serialise_as_expected() {
        assert_eq!(
            ping(&Path::new("rooms.lit", "x.lit"), "w-1"),
            "<iq from='rooms.lit' to='x.lit' type='get' id='w-1'><ping xmlns='urn:xmpp:ping'/></iq>"
        );
        assert_eq!(
            ghost_check(&BareJid::new("room@rooms.lit").unwrap(), "check-1").to(&Jid::new("u@x.lit/r").unwrap()),
            "<message from='room@rooms.lit' to='u@x.lit/r' type='groupchat' id='check-1'/>"
        );
    }
}
