//! Tells a peer which files a message has, and records the files of a peer's messages.

use std::borrow::Cow;

use jid::{BareJid, Jid};
use warren_federation::Site;
use warren_model::files::{FileChange, FileId};
use warren_model::{LogKind, Row, UnixMs};
use warren_xmpp::{Content, El};

use crate::attachment;
use crate::federation::Topology;
use crate::payload::Payload;
use crate::room::Room;
use crate::state::DecodedRow;

/// Where the files of a message from a peer are.
pub(super) enum FileSource {
    /// The primary room has reflected a local user's message.
    Uploads,
    Peer {
        room: BareJid,
        announced: Vec<FileId>,
    },
}

impl FileSource {
    pub(super) fn files(&self, site: &Site, author: Option<&Jid>, content: &Content, kind: LogKind) -> Vec<FileId> {
        match (self, author) {
            (Self::Uploads, Some(author)) => attachment::uploads(site, author, content, kind),
            (Self::Peer { announced, .. }, Some(_)) if site.files.is_some() && !announced.is_empty() => {
                attachment::linked_files(content, kind, |id| announced.contains(id))
            }
            _ => Vec::new(),
        }
    }
}

/// Returns the content and the `<fmuc/>` of a message for `peer`, which either gets the files or links to them.
pub(super) fn content_for_peer<'a>(
    topology: Topology<'_>,
    now: UnixMs,
    peer: &BareJid,
    content: &'a [u8],
    files: &[FileId],
    fmuc: El,
) -> (Cow<'a, [u8]>, El) {
    if files.is_empty() || topology.shares_files_with(peer) {
        return (Cow::Borrowed(content), fmuc.children(files.iter().copied().map(attachment::file_element)));
    }
    let linked = attachment::with_local_links(topology.info, now, content, files);
    (linked.map_or(Cow::Borrowed(content), |linked| Cow::Owned(linked.bytes().to_vec())), fmuc)
}

impl Topology<'_> {
    /// Whether the last join has negotiated files.
    pub(super) fn shares_files_with(self, peer: &BareJid) -> bool {
        self.state.peering(peer).is_some_and(|peering| peering.is_warren() && peering.extensions.files)
    }
}

/// Ties the files of a peer's message to its new log entry, in the same transaction.
pub(super) fn attach_files(room: &mut Room, logged: &DecodedRow, source: &FileSource) {
    let Payload::Message(message) = &logged.payload else { return };
    match source {
        FileSource::Uploads => attachment::attach_uploads(room, logged),
        FileSource::Peer { .. } if message.files.is_empty() => {}
        FileSource::Peer { room: peer, .. } => {
            let own_author = if logged.row.ingress.is_none() { logged.row.jid.as_ref() } else { None };
            for id in &message.files {
                // A backup may hold an upload without its message. The store then ignores the announcement.
                if let Some(author) = own_author {
                    let change = FileChange::Attach { uploader: author.to_bare(), seq: logged.row.seq };
                    room.outbox.persist(Row::File(*id, change));
                    room.files().check_restored_upload(*id);
                }
                let change = FileChange::Announce { source: peer.clone(), seq: logged.row.seq };
                room.outbox.persist(Row::File(*id, change));
            }
            room.files().on_files_announced(&message.files);
        }
    }
}
