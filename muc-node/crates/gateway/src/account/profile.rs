//! The profile that other occupants can read: a nickname, an avatar and a vCard. The avatar of XEP-0084 and the photo
//! in the vCard are one image (XEP-0398).

use data_encoding::{BASE64, HEXLOWER};
use sha1::{Digest, Sha1};
use warren_xmpp::{ChildRef, Condition, Content, El, ErrorType, ns};

use super::{AccountData, Change, Collection, Edit, Refusal, Response};

pub(super) const NICK: &str = "http://jabber.org/protocol/nick";
pub(super) const AVATAR_METADATA: &str = "urn:xmpp:avatar:metadata";
pub(super) const AVATAR_DATA: &str = "urn:xmpp:avatar:data";
pub(super) const VCARD4: &str = "urn:xmpp:vcard4";
/// The id of an item whose publisher chose none (XEP-0060 section 12.20).
pub(super) const CURRENT: &str = "current";

/// Whether other users may not read the collection.
pub(super) fn is_hidden(data: &AccountData, collection: Collection) -> bool {
    data.get(Collection::Hidden, collection.name()).is_some()
}

fn only_item(data: &AccountData, collection: Collection) -> Option<Content> {
    Content::from_canonical(data.all(collection).next()?.1)
}

/// The SHA-1 hash and the media type of the avatar, if there is one that the reader may see.
pub(super) fn avatar_info(data: &AccountData, is_owner: bool) -> Option<(String, String)> {
    if !is_owner && (is_hidden(data, Collection::AvatarMetadata) || is_hidden(data, Collection::AvatarData)) {
        return None;
    }
    let formats = only_item(data, Collection::AvatarMetadata)?.iter().next()?.children();
    let info = formats.iter().find(|info| info.is("info", AVATAR_METADATA) && info.attr("url").is_none())?;
    let hash = info.attr("id").filter(|id| id.len() == 40 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))?;
    Some((hash.into(), info.attr("type")?.into()))
}

/// The picture of an account.
#[derive(Debug)]
pub struct Avatar {
    /// The type that its publisher stated, such as `image/png`.
    pub media_type: String,
    /// The image.
    pub base64: String,
}

fn avatar(data: &AccountData, is_owner: bool) -> Option<Avatar> {
    let (hash, media_type) = avatar_info(data, is_owner)?;
    let base64 = Content::from_canonical(data.get(Collection::AvatarData, &hash)?)?.iter().next()?.text();
    Some(Avatar { media_type, base64 })
}

impl AccountData {
    /// The avatar, even if its owner hides it from others.
    pub fn avatar(&self) -> Option<Avatar> {
        avatar(self, true)
    }

    /// The changes that replace the avatar. An empty image removes it.
    ///
    /// # Errors
    /// If the image is not Base64, or would grow the data beyond `max_bytes`.
    pub fn avatar_changes(&self, avatar: &Avatar, max_bytes: usize) -> Result<Vec<Change>, String> {
        let mut edit = Edit::new(self);
        set_avatar(&mut edit, avatar).and_then(|()| edit.finish(max_bytes)).map_err(|refusal| refusal.text)
    }
}

pub(super) fn vcard(data: &AccountData, is_owner: bool) -> Response {
    let fields = only_item(data, Collection::Vcard).unwrap_or_default();
    let may_see_nick = is_owner || !is_hidden(data, Collection::Nick);
    let nick = only_item(data, Collection::Nick).and_then(|item| item.iter().next().map(|nick| nick.text()));
    let photo = avatar(data, is_owner).map(|Avatar { media_type, base64 }| {
        El::new("PHOTO").child(El::new("TYPE").text(&media_type)).child(El::new("BINVAL").text(&base64))
    });
    let nick = nick.filter(|nick| may_see_nick && !nick.is_empty()).map(|nick| El::new("NICKNAME").text(&nick));
    if !is_owner && fields.is_empty() && nick.is_none() && photo.is_none() {
        // An account that does not exist gets the same error (XEP-0054 section 3.3).
        return Err(Refusal::new(ErrorType::Cancel, Condition::ServiceUnavailable, "there is no vCard"));
    }
    Ok(Some(El::ns("vCard", ns::VCARD).raw(fields.bytes()).children(nick).children(photo)))
}

/// Stores a vCard. Its nickname and photo go to the collections that PEP also uses.
pub(super) fn set_vcard(edit: &mut Edit<'_>, vcard: &ChildRef<'_>) -> Result<(), Refusal> {
    let fields = vcard.children();
    let others = fields.filter(|field| !field.is("PHOTO", ns::VCARD) && !field.is("NICKNAME", ns::VCARD));
    edit.replace(Collection::Vcard, CURRENT, others.bytes())?;
    match fields.find("NICKNAME", ns::VCARD).map(|nick| nick.text()).filter(|nick| !nick.is_empty()) {
        Some(nick) => edit.replace(Collection::Nick, CURRENT, &El::ns("nick", NICK).text(&nick).to_bytes())?,
        None => edit.clear(Collection::Nick),
    }

    let photo = fields.find("PHOTO", ns::VCARD).map_or_default(|photo| photo.children());
    let text = |name| photo.find(name, ns::VCARD).map_or_default(|child| child.text());
    set_avatar(edit, &Avatar { media_type: text("TYPE"), base64: text("BINVAL") })
}

fn set_avatar(edit: &mut Edit<'_>, avatar: &Avatar) -> Result<(), Refusal> {
    let encoded: String = avatar.base64.split_ascii_whitespace().collect();
    if encoded.is_empty() {
        edit.clear(Collection::AvatarData);
        edit.clear(Collection::AvatarMetadata);
        return Ok(());
    }
    let image = BASE64.decode(encoded.as_bytes()).map_err(|_| Refusal::bad_request("the photo is not valid Base64"))?;
    let hash = HEXLOWER.encode(&Sha1::digest(&image));
    let info =
        El::new("info").attr("id", &hash).attr("bytes", image.len().to_string()).attr("type", avatar.media_type.trim());
    edit.replace(Collection::AvatarData, &hash, &El::ns("data", AVATAR_DATA).text(&encoded).to_bytes())?;
    edit.replace(Collection::AvatarMetadata, &hash, &El::ns("metadata", AVATAR_METADATA).child(info).to_bytes())
}
