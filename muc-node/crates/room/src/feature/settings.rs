//! The room configuration form for owners (XEP-0045 10.1, 10.2). Each setting is defined in the file of its feature.
//! Settings that a FederatedRoom controls are read-only.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jid::{BareJid, Jid};
use warren_model::{Affiliation, Role, RoomConfig};
use warren_xmpp::form::{
    DataForm, FieldExt, FieldType, exceeds_chars, field, fixed, form, is_true, non_blank_value, values,
};
use warren_xmpp::{Condition, Content, El, ErrorType, IqType, ns};

use super::admin::{self, Change, max_changes};
use super::{
    Feature, Incoming, affiliation, archive, config, destroy, disco, invite, join, presence_broadcast, private,
    remote_owner, subject, urgent,
};
use crate::federation::sharing::{self, ALL_SITES_SETTINGS, UPLINK_SETTINGS};
use crate::federation::status::OUTAGE_SETTINGS;
use crate::io::Deletion;
use crate::room::Room;
use crate::state::{Affiliations, Occupants, RoomInfo};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// All settings, in the order of the form.
const SETTINGS: &[&[Setting]] = &[
    disco::SETTINGS,
    ALL_SITES_SETTINGS,
    join::SETTINGS,
    archive::SETTINGS,
    subject::SETTINGS,
    private::SETTINGS,
    invite::SETTINGS,
    admin::SETTINGS,
    presence_broadcast::SETTINGS,
    UPLINK_SETTINGS,
    OUTAGE_SETTINGS,
    urgent::SETTINGS,
];

/// The form fields that edit affiliations instead of settings: name, label and affiliation.
const AFFILIATION_FIELDS: [(&str, &str, Affiliation); 2] = [
    ("muc#roomconfig_roomadmins", "Admins", Affiliation::Admin),
    ("muc#roomconfig_roomowners", "Owners", Affiliation::Owner),
];

/// One field of the form.
pub(crate) struct Setting {
    pub var: &'static str,
    pub label: &'static str,
    pub kind: Kind,
    /// Who controls the setting if a FederatedRoom resource declares the room.
    pub controlled_by: ControlledBy,
    pub get: fn(&RoomConfig) -> String,
    /// Applies a value that has already been validated against `kind`. The error is the text for the user.
    pub set: fn(&mut RoomConfig, &str) -> Result<(), &'static str>,
}

/// Who controls a setting of a room that a FederatedRoom resource declares.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ControlledBy {
    /// The FederatedRoom.
    Declaration,
    /// The FederatedRoom if it sets this field, and otherwise the owners. The function tests whether the field is set.
    DeclarationIf(fn(&RoomConfig) -> bool),
    /// The owners, because a FederatedRoom has no field for the setting.
    Owners,
}

/// The type of a setting's value.
pub(crate) enum Kind {
    Boolean,
    /// Text with a maximum number of characters.
    Text(usize),
    Secret(usize),
    /// A non-negative integer, entered as text.
    Integer,
    /// One of these options, given as pairs of value and label.
    OneOf(&'static [(&'static str, &'static str)]),
    /// One of these options, or any other non-negative integer.
    Number(&'static [(&'static str, &'static str)]),
    /// Any subset of these options, separated by spaces.
    SomeOf(&'static [(&'static str, &'static str)]),
}

impl Kind {
    /// The data form field type (XEP-0004). Clients reject a form in which a field's type differs from the one in the
    /// XSF registry (XEP-0045 section 16.5.3).
    fn field_type(&self) -> FieldType {
        match self {
            Self::Boolean => FieldType::Boolean,
            Self::Text(_) | Self::Integer => FieldType::TextSingle,
            Self::Secret(_) => FieldType::TextPrivate,
            Self::OneOf(_) | Self::Number(_) => FieldType::ListSingle,
            Self::SomeOf(_) => FieldType::ListMulti,
        }
    }

    /// Validates a submitted value, and normalises it to the format that [`Setting::get`] returns.
    fn parse(&self, input: &str) -> Option<String> {
        let word = input.trim();
        let is_among = |all: &[(&str, &str)], word: &str| all.iter().any(|(value, _)| *value == word);
        match self {
            Self::Boolean => matches!(word, "0" | "1" | "true" | "false").then(|| flag(is_true(word))),
            Self::Text(max) | Self::Secret(max) => (!exceeds_chars(input, *max)).then(|| input.to_owned()),
            Self::Integer => word.parse::<u32>().is_ok().then(|| word.to_owned()),
            Self::OneOf(all) => is_among(all, word).then(|| word.to_owned()),
            Self::Number(all) => (is_among(all, word) || word.parse::<u32>().is_ok()).then(|| word.to_owned()),
            Self::SomeOf(all) => {
                // Ignore the role `none`. Prosody's form offers it, but no occupant can have it.
                let words: Vec<&str> = input.split_whitespace().filter(|word| *word != "none").collect();
                words.iter().all(|word| is_among(all, word)).then(|| words.join(" "))
            }
        }
    }

    /// Describes the valid values for an error message.
    fn expected(&self) -> String {
        let list = |all: &[(&str, &str)]| all.iter().map(|(value, _)| *value).collect::<Vec<_>>().join(", ");
        match self {
            Self::Boolean => "expected 0, 1, false or true".to_owned(),
            Self::Text(max) | Self::Secret(max) => format!("expected at most {max} characters"),
            Self::Integer => "expected a non-negative integer".to_owned(),
            Self::OneOf(all) => format!("expected one of {}", list(all)),
            Self::Number(all) => format!("expected a non-negative integer or one of {}", list(all)),
            Self::SomeOf(all) => format!("expected any of {}", list(all)),
        }
    }

    /// The submitted value, or `None` to leave the setting unchanged. An empty field clears a text or multiple-choice
    /// setting. For the other kinds, an empty field means no change, as in Prosody.
    fn submitted_value(&self, fields: &Content, var: &str) -> Option<String> {
        match self {
            Self::Text(_) | Self::Secret(_) | Self::SomeOf(_) => values(fields, var).map(|values| values.join(" ")),
            Self::Boolean | Self::Integer | Self::OneOf(_) | Self::Number(_) => non_blank_value(fields, var),
        }
    }
}

/// The type of a setting that selects a set of roles.
pub(super) const ROLES: Kind = Kind::SomeOf(&[
    ("moderator", "Moderators"),
    ("participant", "Occupants with voice"),
    ("visitor", "Occupants without voice"),
]);

/// Formats a set of roles as a form value. `None` stands for all roles.
pub(super) fn format_roles(roles: Option<&BTreeSet<Role>>) -> String {
    let all = [Role::Moderator, Role::Participant, Role::Visitor];
    let chosen = all.iter().filter(|role| roles.is_none_or(|roles| roles.contains(role)));
    chosen.map(|role| role.as_str()).collect::<Vec<_>>().join(" ")
}

/// The inverse of [`format_roles`].
pub(super) fn parse_roles(names: &str) -> Option<BTreeSet<Role>> {
    Some(names.split_whitespace().filter_map(Role::parse).collect()).filter(|roles: &BTreeSet<Role>| roles.len() < 3)
}

/// Sets the setting that belongs to the form field `var`. Fails if the field is unknown or the value is invalid.
pub fn set(config: &mut RoomConfig, var: &str, value: &str) -> Result<(), String> {
    let setting = SETTINGS.iter().copied().flatten().find(|setting| setting.var == var);
    let setting = setting.ok_or_else(|| format!("there is no setting {var}"))?;
    setting.set(config, value)
}

impl Setting {
    fn set(&self, config: &mut RoomConfig, value: &str) -> Result<(), String> {
        let describe = |reason: &str| format!("{} ({}): {reason}", self.label, self.var);
        let value = self.kind.parse(value).ok_or_else(|| describe(&self.kind.expected()))?;
        (self.set)(config, &value).map_err(describe)
    }
}

/// Formats a boolean as a form value: `1` or `0`.
pub(crate) fn flag(yes: bool) -> String {
    u8::from(yes).to_string()
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() || !incoming.is_request() {
        return false;
    }
    let Some(query) = incoming.stanza.content.find("query", ns::MUC_OWNER) else { return false };
    let head = &incoming.stanza.head;
    if room.affiliation(&incoming.from.to_bare()) < Affiliation::Owner {
        room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, "only owners may do this");
    } else if incoming.is(IqType::Get) {
        let form = El::ns("query", ns::MUC_OWNER).child(El::typed(build_settings_form(&room.info, &room.affiliations)));
        room.outbox.send_result(head, Some(form));
    } else {
        let query = query.children();
        let form = query.find("x", ns::DATA_FORMS).map(|x| (x.attr("type"), x.children()));
        match form.as_ref().map(|(type_, fields)| (type_.as_deref(), fields)) {
            Some((Some("submit"), fields)) => {
                if let Err((kind, condition, text)) = apply_settings_form(room, incoming, fields) {
                    room.outbox.refuse(head, kind, condition, &text);
                }
            }
            // Cancelling the initial configuration destroys the room (XEP-0045 10.1.3).
            Some((Some("cancel"), _)) if room.info.is_locked() => {
                destroy::destroy_room(room, Deletion::ByOwner, None, None, Some(incoming));
            }
            Some((Some("cancel"), _)) => room.outbox.send_result(head, None),
            _ => {
                let text = "send the form with type='submit', or <destroy/>";
                room.outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, text);
            }
        }
    }
    true
}

/// Type, condition and text of an error.
type Refusal = (ErrorType, Condition, String);

fn is_read_only_setting(info: &RoomInfo, setting: &Setting) -> bool {
    match setting.controlled_by {
        ControlledBy::Declaration => info.is_declared(),
        ControlledBy::DeclarationIf(is_set) => info.is_declared() && is_set(info.config()),
        ControlledBy::Owners => false,
    }
}

/// Builds the configuration form with the current values.
fn build_settings_form(info: &RoomInfo, affiliations: &Affiliations) -> DataForm {
    let mut fields = Vec::new();
    if info.is_declared() {
        let text = format!(
            "This room is declared by the FederatedRoom resource {}: its administrator controls the settings \
                 that cannot be changed here.",
            info.resource_name()
        );
        fields.push(fixed(&text));
    }
    for setting in SETTINGS.iter().copied().flatten().filter(|setting| !sharing::omits_setting(info, setting)) {
        let value = (setting.get)(info.config());
        if is_read_only_setting(info, setting) {
            let shown = match setting.kind {
                Kind::Secret(_) => continue,
                Kind::Boolean if is_true(&value) => "yes",
                Kind::Boolean => "no",
                _ => &value,
            };
            fields.push(fixed(&format!("{}: {shown}", setting.label)));
            continue;
        }
        let values: Vec<&str> = match setting.kind {
            Kind::SomeOf(_) => value.split_whitespace().collect(),
            _ => vec![&value],
        };
        let mut input = field(setting.var, setting.kind.field_type(), values).label(setting.label);
        if let Kind::OneOf(all) | Kind::Number(all) | Kind::SomeOf(all) = &setting.kind {
            input = all.iter().fold(input, |input, (value, label)| input.option(label, value));
            if !matches!(setting.kind, Kind::SomeOf(_)) && !all.iter().any(|(known, _)| *known == value) {
                input = input.option(&value, &value);
            }
        }
        fields.push(input);
    }
    fields.extend(AFFILIATION_FIELDS.iter().map(|(var, label, affiliation)| {
        let rows = affiliations.iter().filter(|row| row.value == *affiliation);
        field(var, FieldType::JidMulti, rows.map(|row| row.jid.as_str())).label(label)
    }));
    DataForm {
        title: Some(format!("Settings of {}", info.jid())),
        instructions: Some("Fields that you omit keep their values.".to_owned()),
        ..form(ns::MUC_ROOMCONFIG, fields)
    }
}

/// Applies a submitted form atomically.
fn apply_settings_form(room: &mut Room, incoming: &Incoming<'_>, fields: &Content) -> Result<(), Refusal> {
    let mut config = room.info.config().clone();
    for setting in SETTINGS.iter().copied().flatten() {
        let Some(submitted) = setting.kind.submitted_value(fields, setting.var) else { continue };
        // Skip a checkbox that was off and stays off. Clients resubmit every field, so the unchecked "Require the
        // password" box would otherwise clear a password that the same form sets.
        if matches!(setting.kind, Kind::Boolean) && !is_true(&submitted) && !is_true(&(setting.get)(room.info.config()))
        {
            continue;
        }
        setting.set(&mut config, &submitted).map_err(|text| (ErrorType::Modify, Condition::NotAcceptable, text))?;
        if is_read_only_setting(&room.info, setting) && (setting.get)(&config) != (setting.get)(room.info.config()) {
            let (label, name) = (setting.label, room.info.resource_name());
            let text = format!("{label} is set by the FederatedRoom resource {name}: ask its administrator");
            return Err((ErrorType::Cancel, Condition::NotAllowed, text));
        }
    }
    if let Some(source) = room.info.shares().source().filter(|_| config != *room.info.config()) {
        let text = format!("this room follows {source}: change the settings there");
        return Err((ErrorType::Cancel, Condition::NotAllowed, text));
    }
    if remote_owner::is_forwarded(incoming) && remote_owner::changes_sharing(room.info.config(), &config) {
        let site = room.info.site().people.site_name(&room.info.site().domain);
        let text = format!(
            "only an owner or an administrator at {site} can set a password, or change how the room is shared or kept"
        );
        return Err((ErrorType::Cancel, Condition::NotAllowed, text));
    }
    sharing::review_all_sites_form(&room.info, &incoming.from, &mut config)
        .map_err(|text| (ErrorType::Cancel, Condition::NotAllowed, text.to_owned()))?;
    if room.info.site().archive_disabled && room.info.config().archive_disabled && !config.archive_disabled {
        return Err((
            ErrorType::Cancel,
            Condition::NotAllowed,
            "room archives are disabled on this service".to_owned(),
        ));
    }
    sharing::check_uplink_change(&room.info, &incoming.from, &config)
        .map_err(|text| (ErrorType::Cancel, Condition::NotAllowed, text))?;
    let changes = diff_affiliation_fields(&room.occupants, &room.affiliations, fields)?;
    let actor = admin::resolve_actor(room.view(), incoming);
    let checked = admin::validate_changes(&room.info, &room.occupants, &mut room.affiliations, actor, &changes);
    checked.map_err(|(kind, condition, text)| (kind, condition, text.to_owned()))?;

    let is_configured = config != *room.info.config() || !changes.is_empty();
    room.outbox.send_result(&incoming.stanza.head, None);
    for change in changes {
        if let Change::Affiliation { user, value, reason, .. } = change {
            affiliation::set_by_admin(room, &user, value, reason.as_deref(), incoming.sender.as_ref());
        }
    }
    if let Some(made) = &mut config.owners.user_created {
        made.locked = None;
        made.provisional &= !is_configured;
    }
    if config != *room.info.config() {
        config::change(room, config);
    }
    Ok(())
}

/// The affiliation changes in a submitted form. Each submitted list replaces the current one.
fn diff_affiliation_fields(
    occupants: &Occupants,
    affiliations: &Affiliations,
    fields: &Content,
) -> Result<Vec<Change>, Refusal> {
    let mut changed: BTreeMap<BareJid, Affiliation> = BTreeMap::new();
    for (var, label, affiliation) in AFFILIATION_FIELDS {
        let Some(submitted) = values(fields, var) else { continue };
        let submitted: Result<BTreeSet<BareJid>, _> = submitted
            .iter()
            .filter(|jid| !jid.trim().is_empty())
            .map(|jid| Jid::new(jid.trim()).map(Jid::into_bare))
            .collect();
        let submitted = submitted.map_err(|_| {
            (ErrorType::Modify, Condition::JidMalformed, format!("{label} ({var}): contains an invalid JID"))
        })?;
        let current = || affiliations.iter().filter(|row| row.value == affiliation).map(|row| &row.jid);
        for removed in current().filter(|user| !submitted.contains(*user)) {
            // A user who moves between the admin list and the owner list is removed from one and added to the other.
            // `or_insert` keeps the removal from overwriting the addition.
            changed.entry(removed.clone()).or_insert(Affiliation::None);
        }
        let known: BTreeSet<_> = current().collect();
        changed.extend(submitted.iter().filter(|user| !known.contains(user)).map(|user| (user.clone(), affiliation)));
    }
    let max = max_changes(occupants.len());
    if changed.len() > max {
        let text = format!("change the affiliations of at most {max} users at a time");
        return Err((ErrorType::Modify, Condition::BadRequest, text));
    }
    let mut changed: Vec<_> = changed.into_iter().collect();
    // Apply the highest affiliations first, so that a new owner is added before the old one is removed.
    changed.sort_by_key(|(_, value)| Reverse(*value));
    let change = |(user, value)| Change::Affiliation { user, value, reason: None, nick: None };
    Ok(changed.into_iter().map(change).collect())
}
