//! The account of a direct user in an export. It omits what grants access: passwords, tokens and push addresses.

use jid::BareJid;
use serde_json::{Value, json};
use warren_admin::Reply;
use warren_model::UnixMs;
use warren_store::StoreError;
use warren_store::accounts::{AccountKind, AccountRow, AccountStore, CredentialKind, ItemRow, LinkPurpose, Snapshot};

use super::line;

type Result<T> = std::result::Result<T, StoreError>;

/// The records of the account `name`. Their `room` is the domain of the service. Blocks.
pub(super) fn records(store: &mut AccountStore, service: &BareJid, user: &BareJid, name: &str) -> Result<Vec<Reply>> {
    let describe = |mut record: Value| {
        record["jid"] = user.as_str().into();
        line(service, record)
    };
    let mut replies: Vec<_> = store.read(|db| account_data(db, name))?.into_iter().map(describe).collect();
    match store.read(|db| activity(db, name)) {
        Ok(records) => replies.extend(records.into_iter().map(describe)),
        // A store that no node has migrated yet may lack these tables.
        Err(error) => replies.push(Reply::Note(format!(
            "the account's waiting messages, links and push subscriptions are not included ({error}): start a node on \
             this store, and repeat the command"
        ))),
    }
    Ok(replies)
}

fn account_data(db: &mut Snapshot<'_>, name: &str) -> Result<Vec<Value>> {
    let mut records = Vec::from_iter(db.account(name)?.as_ref().map(account));
    let mut items = db.items(name, None)?;
    items.sort_by(|a, b| (&a.collection, &a.id).cmp(&(&b.collection, &b.id)));
    records.extend(items.iter().map(item));
    for row in db.credentials(name)? {
        let credential = match row.kind {
            CredentialKind::Password => "password",
            CredentialKind::AppPassword => "app-password",
            CredentialKind::Session => "browser-session",
        };
        records.push(json!({
            "kind": "credential",
            "id": row.id,
            "type": credential,
            "label": row.label,
            "at": row.created_at.to_string(),
            "last_login": row.last_used_at.map(|at| at.to_string()),
            "expires": row.expires_at.map(|at| at.to_string()),
        }));
    }
    Ok(records)
}

fn account(row: &AccountRow) -> Value {
    let source = match row.kind {
        AccountKind::Local => "local",
        AccountKind::Declared => "secret",
        AccountKind::Oidc => "oidc",
        AccountKind::Guest => "guest",
    };
    json!({
        "kind": "account",
        "source": source,
        "disabled": row.disabled,
        "name": row.display_name,
        "groups": row.groups,
        "issuer": row.issuer,
        "subject": row.subject,
        "invited_to": row.room,
        "at": row.created_at.to_string(),
        "expires": row.valid_until.map(|at| at.to_string()),
    })
}

/// A bookmark, a part of the profile, a blocked address, a read position or a preference.
fn item(row: &ItemRow) -> Value {
    let data = (!warren_accounts::is_secret_item(row)).then(|| String::from_utf8_lossy(&row.payload));
    json!({"kind": "item", "collection": row.collection, "id": row.id, "data": data})
}

fn activity(db: &mut Snapshot<'_>, name: &str) -> Result<Vec<Value>> {
    let mut records = Vec::new();
    for message in db.inbox(name)? {
        let xml = String::from_utf8_lossy(&message.stanza);
        records.push(json!({"kind": "offline-message", "xml": xml, "expires": message.expires_at.to_string()}));
    }
    for row in db.subscriptions(&[name.to_owned()], UnixMs(0))? {
        let service = row.endpoint.split('/').nth(2);
        records.push(json!({"kind": "push-subscription", "credential": row.session, "service": service}));
    }
    for link in db.account_links(UnixMs(0))? {
        if [&link.account, &link.created_by].into_iter().any(|named| named.as_deref() == Some(name)) {
            records.push(json!({
                "kind": if link.purpose == LinkPurpose::Reset { "reset-link" } else { "sign-up-link" },
                "for": link.account,
                "by": link.created_by,
                "groups": link.groups,
                "expires": link.expires_at.to_string(),
            }));
        }
    }
    Ok(records)
}
