//! Upload slots (XEP-0363), and the threads through which the web listener reaches the stored files.
//!
//! A slot is a reservation in the store, so it counts towards the quotas at once, and any node accepts its upload.

use std::time::Duration;

use aws_lc_rs::hmac;
use data_encoding::BASE64URL_NOPAD;
use jid::BareJid;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use warren_admin::ByteSize;
use warren_gateway::upload::{self, Refusal, Slot};
use warren_model::Secret;
use warren_model::conversation::is_conversation;
use warren_model::files::{FileId, FileSignature};
use warren_os::clock;
use warren_store::files::{FileStore, UploadError};
use warren_xmpp::Stanza;

use super::conversations::membership;
use super::queues::Job;
use super::{Accounts, BANNED, Error, Result, random};

/// The time in which an upload must start, as XEP-0363 recommends.
const SLOT_LIFETIME: Duration = Duration::from_mins(5);
/// The limit of common file systems.
const MAX_FILE_NAME_BYTES: usize = 255;
/// RFC 6838 allows 127 characters on each side of the slash.
const MAX_MEDIA_TYPE_BYTES: usize = 255;
/// The end of a name that is shortened keeps this much, which covers an extension such as `.tar.gz`.
const KEPT_END_BYTES: usize = 32;
/// Everything except the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Replaces path separators, and the invisible characters with which a name could disguise its extension.
pub fn safe_file_name(name: &str) -> String {
    name.replace(|c| matches!(c, '/' | '\\') || warren_terminal::needs_escape(c), "_")
}

/// Encodes a name for a segment of a URL, or for a header parameter (RFC 8187).
pub fn encode_file_name(name: &str) -> String {
    utf8_percent_encode(name, ENCODED).to_string()
}

impl From<UploadError> for Error {
    fn from(error: UploadError) -> Self {
        match error {
            UploadError::UserQuota { used, limit } => Self::Throttled(format!(
                "the file does not fit in your quota of {}, of which {} is used: delete some of your messages with \
                 files",
                ByteSize(limit),
                ByteSize(used)
            )),
            UploadError::SiteQuota { limit, .. } => Self::Throttled(format!(
                "the file does not fit in this site's quota of {}: ask the administrator for more space",
                ByteSize(limit)
            )),
            UploadError::StoreFull => Self::Throttled(
                "this site's store is too full for the file: ask the administrator for more space".to_owned(),
            ),
            UploadError::NoSlot => {
                Self::Expired("this upload address has expired or was already used: send the file again".to_owned())
            }
            UploadError::WrongLength => {
                Self::Invalid("the upload does not have the announced size: send the file again".to_owned())
            }
            UploadError::Store(error) => error.into(),
        }
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self::Temporary(error.to_string())
    }
}

impl Accounts {
    /// The size of the largest file that `account` may upload, or `None` if it may not upload.
    pub fn max_upload_bytes(&self, account: &BareJid) -> Option<u64> {
        let settings = self.current_settings().ok()?;
        let files = settings.service.files.as_ref()?;
        upload::is_allowed(files, account).then_some(files.max_file_bytes)
    }

    /// The secret part of a slot's PUT URL. It also authenticates the name.
    pub async fn upload_token(&self, id: FileId, name: &str) -> Result<String> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.site_key().await?);
        Ok(BASE64URL_NOPAD.encode(hmac::sign(&key, format!("upload\0{id}{name}").as_bytes()).as_ref()))
    }

    /// The key of the signatures in the URLs of files.
    pub async fn file_key(&self) -> Result<Secret> {
        self.query_files(FileStore::key).await
    }

    /// Whether `room` is a conversation that does not belong to the account that now has the address `user`. The room
    /// itself cannot tell that account from an earlier one.
    pub async fn is_foreign_conversation(&self, user: &BareJid, room: &BareJid) -> Result<bool> {
        if !is_conversation(room) {
            return Ok(false);
        }
        let user = user.clone();
        let room = room.clone();
        self.read(move |db| Ok(membership(db, &user, &room)?.is_none())).await
    }

    /// Runs a read or a small change, which must not wait behind the content of uploads.
    pub async fn query_files<T: Send + 'static, E: Into<Error>>(
        &self,
        job: impl FnOnce(&mut FileStore) -> Result<T, E> + Send + 'static,
    ) -> Result<T> {
        self.0.file_readers.run(move |store| job(store).map_err(Into::into)).await?
    }

    /// Writes or deletes content. Such jobs run one at a time.
    pub async fn write_files<T: Send + 'static, E: Into<Error>>(
        &self,
        job: impl FnOnce(&mut FileStore) -> Result<T, E> + Send + 'static,
    ) -> Result<T> {
        self.0.file_writer.run(move |store| job(store).map_err(Into::into)).await?
    }

    pub(super) fn queue_slot_request(&self, user: &BareJid, iq: Stanza) {
        if self.0.queues.admit_write(user, 0).is_ok() && self.0.queues.has_room() {
            return self.enqueue(user, Job::Slot(iq));
        }
        let refusal = Refusal::Temporary("too many uploads at once: try again in a minute".to_owned());
        self.finish(&iq, refusal.reply_to(&iq.head));
    }

    pub(super) async fn answer_slot_request(&self, user: BareJid, iq: &Stanza) {
        let reply = match self.issue_slot(user, iq).await {
            Ok(slot) => slot.reply_to(&iq.head),
            Err(refusal) => refusal.reply_to(&iq.head),
        };
        self.finish(iq, reply);
    }

    async fn issue_slot(&self, user: BareJid, iq: &Stanza) -> Result<Slot, Refusal> {
        let settings = self.current_settings()?;
        let Some(files) = &settings.service.files else {
            return Err(Refusal::Forbidden(
                "this site accepts no files: its administrator can turn them on".to_owned(),
            ));
        };
        if !upload::is_allowed(files, &user) {
            return Err(Refusal::Forbidden("guests may not send files on this site: log in to an account".to_owned()));
        }
        if self.is_banned(&user).await? {
            return Err(Refusal::Forbidden(BANNED.to_owned()));
        }
        let (name, size) = parse_request(iq)?;
        if size > files.max_file_bytes {
            let text = format!("the file is larger than this site's limit of {}", ByteSize(files.max_file_bytes));
            return Err(Refusal::TooLarge(text, files.max_file_bytes));
        }
        let random = random()?;
        let quota = files.user_quota();
        let expires_at = clock::wall().plus(SLOT_LIFETIME);
        let id = self.query_files(move |store| store.reserve(random, &user, size, quota, expires_at)).await?;
        let token = self.upload_token(id, &name).await?;
        let signature = FileSignature::for_upload(&self.file_key().await?, id, clock::wall());
        let get = format!("{}/files/{id}/{signature}/{}", files.base_url, encode_file_name(&name));
        let mut put = format!("{get}?token={token}");
        // The type needs no signature, because the upload may state any other.
        let media_type = upload::request(iq).and_then(|request| request.attr("content-type"));
        if let Some(media_type) = media_type.filter(|text| (1..=MAX_MEDIA_TYPE_BYTES).contains(&text.len())) {
            put.push_str("&type=");
            put.extend(utf8_percent_encode(&media_type, ENCODED));
        }
        Ok(Slot { put, get })
    }
}

/// Replaces the middle of a name that is too long with an ellipsis.
fn shorten(mut name: String) -> String {
    if name.len() > MAX_FILE_NAME_BYTES {
        let start = name.floor_char_boundary(MAX_FILE_NAME_BYTES - KEPT_END_BYTES - '…'.len_utf8());
        name.replace_range(start..name.ceil_char_boundary(name.len() - KEPT_END_BYTES), "…");
    }
    name
}

/// Returns the name and the size.
fn parse_request(iq: &Stanza) -> Result<(String, u64), Refusal> {
    let attribute = |name| Some(upload::request(iq)?.attr(name)?.into_owned());
    // A dot at the end of a URL reads as punctuation, and clients resolve the segments `.` and `..`.
    let name = shorten(safe_file_name(attribute("filename").unwrap_or_default().trim_end_matches(['.', ' '])));
    if name.is_empty() {
        return Err(Refusal::Malformed("the file has no name: rename it".to_owned()));
    }
    match attribute("size").and_then(|size| size.parse().ok()) {
        None => Err(Refusal::Malformed("the request must state the file's size as a number of bytes".to_owned())),
        Some(0) => Err(Refusal::Malformed("the file is empty".to_owned())),
        Some(size) => Ok((name, size)),
    }
}
