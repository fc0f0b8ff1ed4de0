//! Converts the settings of a Prosody room (`_data`).

use std::collections::BTreeSet;

use warren_model::config::OccupantIdSalt;
use warren_model::{Anonymity, History, Retention, RoomConfig, UserCreated};
use warren_room::store_tools::set_field;

use crate::lua::{Table, Value};
use crate::room::Archiving;

/// Prosody's default for both `history_length` and `default_history_messages`.
const DEFAULT_HISTORY_MESSAGES: f64 = 20.0;

/// Prosody's boolean settings and their XEP-0045 form fields. A missing setting is false.
const FLAGS: [(&str, &str); 4] = [
    ("members_only", "muc#roomconfig_membersonly"),
    ("moderated", "muc#roomconfig_moderatedroom"),
    ("changesubject", "muc#roomconfig_changesubject"),
    ("allow_member_invites", "muc#roomconfig_allowinvites"),
];

/// Prosody's free-text settings and their form fields.
const TEXTS: [(&str, &str); 3] = [
    ("name", "muc#roomconfig_roomname"),
    ("description", "muc#roomconfig_roomdesc"),
    ("language", "muc#roomconfig_lang"),
];

/// The other settings that the import knows. Every imported room is persistent, whatever Prosody's default was.
const OTHER_SETTINGS: [&str; 14] = [
    "allow_pm",
    "archiving",
    "default_history_messages",
    "hidden",
    "history_length",
    "locked",
    "occupant_id_salt",
    "password",
    "persistent",
    "presence_broadcast",
    "subject",
    "subject_from",
    "subject_time",
    "whois",
];

/// The inputs to the conversion that do not come from the room's own file.
pub struct Defaults {
    pub retention: Retention,
    /// Whether Prosody archived rooms without a setting of their own.
    pub archive_by_default: bool,
    /// Whether the MucService allows archives.
    pub service_archives: bool,
}

/// Converts the settings, and adds a note for each setting that cannot be imported unchanged.
pub fn convert(data: &Table, archiving: Archiving, defaults: &Defaults, notes: &mut Vec<String>) -> RoomConfig {
    let history = History { max_age: defaults.retention.max_age, ..History::default() };
    let config = RoomConfig { history, retention: defaults.retention, ..RoomConfig::default() };
    let mut conversion = Conversion { data, config, notes };
    conversion.access();
    conversion.texts();
    conversion.history();
    conversion.private_messages();
    conversion.presence_broadcast();
    conversion.archive(archiving, defaults);
    conversion.unknown_settings();
    conversion.config
}

struct Conversion<'a> {
    data: &'a Table,
    config: RoomConfig,
    notes: &'a mut Vec<String>,
}

impl Conversion<'_> {
    fn set(&mut self, field: &str, value: &str) {
        if let Err(error) = set_field(&mut self.config, field, value) {
            self.notes.push(format!("a setting is not imported: {error}"));
        }
    }

    fn access(&mut self) {
        let data = self.data;
        self.config.owners.user_created = Some(UserCreated::default());
        for (name, field) in FLAGS {
            self.set(field, if data.get(name).is_true() { "1" } else { "0" });
        }
        self.config.owners.hidden = data.get("hidden").is_true();
        self.config.owners.occupant_id_salt = data.text("occupant_id_salt").map(|salt| OccupantIdSalt(salt.into()));
        self.set("muc#roomconfig_whois", data.text("whois").unwrap_or("moderators"));
        if self.config.anonymity == Anonymity::NonAnonymous && !self.config.members_only {
            // Prosody shows the member list of an open room only to admins and owners.
            self.config.owners.member_list = Some(BTreeSet::new());
        }
        if let Some(password) = data.text("password")
            && set_field(&mut self.config, "muc#roomconfig_roomsecret", password).is_err()
        {
            // Warren's configuration form rejects this password. Set it directly, because dropping it would open the
            // room to everyone.
            self.config.password = Some(password.to_owned());
            self.notes.push("the password is kept, but is too long for the configuration form".to_owned());
        }
    }

    fn texts(&mut self) {
        for (name, field) in TEXTS {
            let Some(text) = self.data.text(name) else { continue };
            let ends: Vec<usize> = text.char_indices().map(|(index, c)| index + c.len_utf8()).collect();
            let accepted =
                ends.partition_point(|end| set_field(&mut RoomConfig::default(), field, &text[..*end]).is_ok());
            self.set(field, &text[..ends[..accepted].last().copied().unwrap_or(0)]);
            if accepted < ends.len() {
                self.notes.push(format!("the {name} is shortened from {} to {accepted} characters", ends.len()));
            }
        }
    }

    fn history(&mut self) {
        let count = |name| self.data.get(name).number().unwrap_or(DEFAULT_HISTORY_MESSAGES).max(0.0);
        let (max, default) = (count("history_length"), count("default_history_messages"));
        let (default, max) = (format!("{:.0}", default.min(max)), format!("{:.0}", max.min(f64::from(u32::MAX))));
        self.set("muc#maxhistoryfetch", &max);
        let imported = self.config.history.max_messages.to_string();
        if imported != max {
            self.notes.push(format!("the history length is reduced from {max} to {imported} messages"));
        }
        if imported != default {
            self.notes.push(format!(
                "clients that do not request a history length get up to {imported} messages instead of {default}"
            ));
        }
    }

    fn private_messages(&mut self) {
        let allowed = match self.data.text("allow_pm") {
            None | Some("visitor" | "everyone") => "anyone",
            Some("participant" | "participants") => "participants",
            Some("moderator" | "moderators") => "moderators",
            Some("none") => "none",
            Some(other) => {
                self.notes.push(format!("only moderators may send private messages; Warren has no setting {other:?}"));
                "moderators"
            }
        };
        self.set("muc#roomconfig_allowpm", allowed);
    }

    fn presence_broadcast(&mut self) {
        let Some(roles) = self.data.get("presence_broadcast").table() else { return };
        let shown = ["moderator", "participant", "visitor"].into_iter().filter(|role| roles.get(role).is_true());
        self.set("muc#roomconfig_presencebroadcast", &shown.collect::<Vec<_>>().join(" "));
        if roles.get("none").is_true() {
            self.notes.push("offline members are no longer listed in presence (the role `none`)".to_owned());
        }
    }

    fn archive(&mut self, archiving: Archiving, defaults: &Defaults) {
        let was_on = match archiving {
            Archiving::On => true,
            Archiving::Off => false,
            Archiving::Unset | Archiving::UnsetWithArchive => defaults.archive_by_default,
        };
        self.config.archive_disabled = !(was_on && defaults.service_archives);
        let note = match (archiving, was_on) {
            (_, true) if !defaults.service_archives => {
                "the archive is off because of spec.archive.enabled in the MucService"
            }
            (Archiving::Unset, true) => {
                "the archive is on but empty; Prosody archived rooms by default (see --archive-default)"
            }
            (Archiving::Unset, false) => {
                "the archive stays off: the room has no archiving setting and no archived messages (see --archive-default)"
            }
            (_, false) => "the archive stays off, as it was in Prosody",
            (_, true) => return,
        };
        self.notes.push(note.to_owned());
    }

    fn unknown_settings(&mut self) {
        let is_known =
            |name: &str| OTHER_SETTINGS.contains(&name) || FLAGS.iter().chain(&TEXTS).any(|(n, _)| *n == name);
        let unknown = self.data.named.iter().filter(|(name, value)| !is_known(name) && **value != Value::Nil);
        let unknown: Vec<&str> = unknown.map(|(name, _)| name.as_str()).collect();
        if !unknown.is_empty() {
            self.notes.push(format!("settings without an equivalent are not imported: {}", unknown.join(", ")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lua::Reader;

    fn converted(settings: &str, archiving: Archiving, archive_by_default: bool) -> (RoomConfig, String) {
        let data = Reader::new(format!("return {{ {settings} }}").as_bytes()).unwrap().parse_return().unwrap();
        let defaults = Defaults { retention: Retention::default(), archive_by_default, service_archives: true };
        let mut notes = Vec::new();
        (convert(data.table().unwrap(), archiving, &defaults, &mut notes), notes.join("\n"))
    }

    #[test]
    fn missing_settings_take_prosodys_defaults() {
        let (config, notes) = converted("", Archiving::On, false);
        assert_eq!((config.history.max_messages, config.anonymity, &*notes), (20, Anonymity::SemiAnonymous, ""));
        assert!(!config.owners.user_created.unwrap().temporary && !config.owners.hidden && !config.archive_disabled);
    }

    #[test]
    fn the_archive_is_on_only_if_it_was_on_in_prosody() {
        for (archiving, by_default, is_on) in [
            (Archiving::On, false, true),
            (Archiving::Off, true, false),
            (Archiving::Unset, false, false),
            (Archiving::Unset, true, true),
            (Archiving::UnsetWithArchive, true, true),
            (Archiving::UnsetWithArchive, false, false),
        ] {
            assert_eq!(converted("", archiving, by_default).0.archive_disabled, !is_on, "{archiving:?} {by_default}");
        }
    }

    #[test]
    fn a_room_is_never_more_open_than_in_prosody() {
        let password = "p".repeat(5000);
        let (config, notes) = converted(&format!("password = '{password}', whois = 'anyone'"), Archiving::On, true);
        assert_eq!((config.password, config.owners.member_list), (Some(password), Some(BTreeSet::new())));
        assert!(notes.contains("the password is kept"), "{notes}");
    }

    #[test]
    fn every_changed_setting_is_reported() {
        for (settings, expected) in [
            (&*format!("name = '{}'", "é".repeat(9000)), "the name is shortened from 9000 to"),
            ("history_length = 9000", "reduced from 9000 to"),
            ("default_history_messages = 0", "up to 20 messages instead of 0"),
            ("presence_broadcast = { none = true, moderator = true }", "offline members"),
            ("allow_pm = 'affiliated'", "only moderators may send private messages"),
            ("logging = true, allow_modpm = true", "not imported: allow_modpm, logging"),
        ] {
            let (_, notes) = converted(settings, Archiving::On, true);
            assert!(notes.contains(expected), "{notes}");
        }
    }
}
