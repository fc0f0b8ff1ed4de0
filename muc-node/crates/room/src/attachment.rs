//! Ties files to the messages that post them, and gives readers signed URLs of this site's copies.
//!
//! The room log keeps a message's content as its author wrote it, and lists its files beside it. Only output is
//! rewritten. `federation/sequence/attachments.rs` passes that list between sites.

mod links;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use jid::Jid;
use memchr::memmem::Finder;
use warren_model::files::{FileChange, FileId, FileQuery, FileSignature};
use warren_model::{LogKind, LogRow, Query, QueryResult, Row, Seq, UnixMs};
use warren_xmpp::{Condition, Content, El, ErrorType, ns};

use crate::io::{ReadId, Site};
use crate::notice::{self, FixedWording, NoticeKind};
use crate::payload::{Message, Payload};
use crate::reader::Reader;
use crate::room::Room;
use crate::state::{DecodedRow, Refusal, RoomInfo, RoomView};

pub(crate) use self::links::Offsets;
pub(crate) use warren_federation::wire::MAX_FILES;

const MAX_LINKS: usize = 4 * MAX_FILES;
/// An upload that no message keeps has expired this many days after the day of its slot.
const MAX_UNPOSTED_DAYS: u64 = 2;
const MILLISECONDS_PER_DAY: u64 = 24 * 60 * 60 * 1000;

const NOT_KEPT: Refusal = (
    ErrorType::Modify,
    Condition::NotAcceptable,
    "this was not sent, because it cannot keep your file, which would expire: post the file in an ordinary message, in a \
     room or a private conversation, with at most 16 files",
);
const IN_OTHER_ROOM: FixedWording = FixedWording {
    fact: "file-in-other-room",
    body: "You have already posted this file in another room. It will be deleted with that message, \
           and may not open for the people here. Upload it again to share it here.",
};
const ENDED: FixedWording =
    FixedWording { fact: "file-gone", body: "The file in your message has expired or was deleted. Upload it again." };

/// The reads that find out whether a posted upload now belongs to this room, each with its author and message.
#[derive(Debug, Default)]
pub(crate) struct UploadChecks(BTreeMap<ReadId, (Jid, Seq)>);

fn may_have_links(content: &Content) -> bool {
    static PATH: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(links::PATH));
    PATH.find(content.bytes()).is_some()
}

/// The chosen files to which a message links.
pub(crate) fn linked_files(content: &Content, kind: LogKind, is_chosen: impl Fn(&FileId) -> bool) -> Vec<FileId> {
    if kind != LogKind::Message || !may_have_links(content) {
        return Vec::new();
    }
    let mut files = Vec::new();
    for (index, id) in links::in_content(content).map(|link| link.id).filter(is_chosen).enumerate() {
        if !files.contains(&id) {
            files.push(id);
        }
        if index >= MAX_LINKS || files.len() > MAX_FILES {
            return Vec::new();
        }
    }
    files
}

/// The files that a local user's message posts.
pub(crate) fn uploads(site: &Site, author: &Jid, content: &Content, kind: LogKind) -> Vec<FileId> {
    if site.files.is_none() {
        return Vec::new();
    }
    linked_files(content, kind, |id| id.is_from(&site.file_key, &author.to_bare()))
}

/// Attaches the [`uploads`] of a message that was just logged, in the same transaction.
pub(crate) fn attach_uploads(room: &mut Room, logged: &DecodedRow) {
    let (Payload::Message(message), Some(author)) = (&logged.payload, &logged.row.jid) else { return };
    let seq = logged.row.seq;
    for &id in &message.files {
        room.outbox.persist(Row::File(id, FileChange::Attach { uploader: author.to_bare(), seq }));
        let read = room.outbox.query_store(Reader::Attachments, Query::File(FileQuery::Get(id)));
        room.features.upload_checks.0.insert(read, (author.clone(), seq));
    }
}

/// Refuses a stanza that links to a new upload of its author, and would not keep it. `kind` is that of its log entry, if
/// it gets one.
pub(crate) fn check_uploads(
    view: RoomView<'_>,
    author: &Jid,
    content: &Content,
    kind: Option<LogKind>,
) -> Result<(), Refusal> {
    let site = view.info.site();
    if site.files.is_none() || !may_have_links(content) {
        return Ok(());
    }
    let kept = kind.map_or_default(|kind| uploads(site, author, content, kind));
    let is_posted = |id: &FileId| {
        let mut recent = view.log.history().iter();
        recent.any(|logged| matches!(&logged.payload, Payload::Message(message) if message.files.contains(id)))
    };
    let would_expire = links::in_content(content).any(|link| {
        link.id.is_from(&site.file_key, &author.to_bare())
            && !kept.contains(&link.id)
            && link.signature.is_none_or(|signature| is_of_recent_slot(site, link.id, signature, view.now.wall))
            && !is_posted(&link.id)
    });
    if would_expire { Err(NOT_KEPT) } else { Ok(()) }
}

/// A file with any other signature has been posted, or is gone already.
fn is_of_recent_slot(site: &Site, id: FileId, signature: FileSignature, now: UnixMs) -> bool {
    (0..=MAX_UNPOSTED_DAYS).any(|days| {
        let issued_at = UnixMs(now.0.saturating_sub(days * MILLISECONDS_PER_DAY));
        signature == FileSignature::for_upload(&site.file_key, id, issued_at)
    })
}

fn warn(room: &mut Room, author: &Jid, text: FixedWording) {
    room.outbox.send(author, notice::transient(&room.info, NoticeKind::FileNotKept, None, text).to(author));
}

/// Handles the result of an upload check.
pub(crate) fn on_read(room: &mut Room, read: ReadId, answer: &QueryResult) {
    let Some((author, seq)) = room.features.upload_checks.0.remove(&read) else { return };
    let QueryResult::Files(files) = answer else { return };
    match files.first().and_then(|file| file.room) {
        Some(owner) if owner == room.info.id() => {}
        Some(_) => {
            warn(room, &author, IN_OTHER_ROOM);
            make_plain_link(room, seq);
        }
        None => warn(room, &author, ENDED),
    }
}

/// Stops announcing another room's file. After an outage, this message could otherwise reach a peer first, which would
/// then tie the file to the wrong room.
fn make_plain_link(room: &mut Room, seq: Seq) {
    // Rewriting an entry would also end its other files.
    if let Some(logged) = room.log.history().iter().rfind(|logged| logged.row.seq == seq).cloned()
        && let Payload::Message(message) = &logged.payload
        && message.files.len() == 1
    {
        let payload = Payload::Message(Message { files: Vec::new(), ..message.clone() }).encode();
        room.log.rewrite(LogRow { payload, ..logged.row.clone() }, &mut room.outbox);
    }
}

/// The content with freshly signed links to this site's copies of `files`. `None` if there are no such copies.
pub(crate) fn with_local_links(info: &RoomInfo, now: UnixMs, content: &[u8], files: &[FileId]) -> Option<Content> {
    if files.is_empty() {
        return None;
    }
    let site = info.site();
    let base = &site.files.as_ref()?.base_url;
    Some(links::rewrite(&Content::from_canonical(content)?, |link| {
        let sign = || FileSignature::for_room(&site.file_key, link.id, info.jid(), link.signature, now);
        files.contains(&link.id).then(|| link.prefix_at(base, Some(sign())))
    }))
}

/// How [`with_local_links`] moves the text of the body.
pub(crate) fn local_offsets(site: &Site, content: &[u8], files: &[FileId]) -> Offsets {
    if !files.is_empty()
        && let Some(config) = &site.files
        && let Some(content) = Content::from_canonical(content)
        && let Some(body) = content.find("body", ns::CLIENT)
    {
        // All signatures have the same length.
        let signature = Some(FileSignature::default());
        return Offsets::new(&body.text(), |link| {
            files.contains(&link.id).then(|| link.prefix_at(&config.base_url, signature))
        });
    }
    Offsets::default()
}

/// A message's content as this site's clients get it.
pub(crate) fn for_clients<'a>(view: RoomView<'_>, message: &'a Message) -> Cow<'a, [u8]> {
    let linked = with_local_links(view.info, view.now.wall, &message.content, &message.files);
    let (Some(content), Some(config)) = (linked, &view.info.site().files) else {
        return Cow::Borrowed(&message.content);
    };
    let marker = |id: &FileId| {
        let link = links::in_content(&content).find(|link| link.id == *id)?;
        Some(file_element(*id).attr("url", link.url_at(&config.base_url)))
    };
    Cow::Owned(content.concat(&message.files.iter().filter_map(marker).collect()).bytes().to_vec())
}

pub(crate) fn file_element(id: FileId) -> El {
    El::ns("file", ns::WARREN_FILES).attr("id", id.to_string())
}

/// The content in a form that no site's rewriting changes. `None` if it has no link.
pub(crate) fn without_bases(content: &Content) -> Option<Content> {
    may_have_links(content).then(|| links::rewrite(content, |link| Some(link.prefix_at("", None))))
}

/// `text` without the links to `files`, followed by the names of those files.
pub(crate) fn with_names(text: String, content: &Content, files: &[FileId]) -> String {
    if files.is_empty() {
        return text;
    }
    let mut parts = Vec::new();
    let mut done = 0;
    for link in links::in_text(&text).filter(|link| files.contains(&link.id)) {
        parts.push(text[done..link.range.start].trim().to_owned());
        done = link.range.end;
    }
    parts.push(text[done..].trim().to_owned());
    parts.extend(
        files.iter().filter_map(|id| Some(links::in_content(content).find(|link| link.id == *id)?.file_name())),
    );
    parts.retain(|part| !part.is_empty());
    parts.join(" ")
}
