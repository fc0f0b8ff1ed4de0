//! Usernames, display names, and the nicks that derive from them.

use jid::{NodePart, ResourcePart};
use warren_model::people::{MAX_NAME_CHARS, clean_name};
use warren_model::{Affiliation, ClientsConfig};
use warren_room::confusables::{is_visible, skeletons};

use super::{Accounts, Error, Result, address, parse_new_name};

/// Separates a warning from the message of an outcome.
pub const WARNING_LABEL: &str = " Warning: ";
/// What a JID makes of the Turkish `İ`: an `i` with a combining dot, which nobody can type.
const DOTTED_I: &str = "i\u{307}";

/// Keeps the name as its owner spells it, with joiners and in several scripts.
pub(super) fn parse_display_name(text: &str) -> Result<String> {
    let name = clean_name(text);
    if text.trim().chars().count() > MAX_NAME_CHARS || !is_visible(&name) {
        return Err(Error::Invalid(format!("write a name of 1 to {MAX_NAME_CHARS} visible characters")));
    }
    Ok(name)
}

/// The longest run of a name's first words that is a valid nick. A nick cannot mix writing directions (RFC 3454).
pub fn derive_nick(name: &str) -> Option<String> {
    let ends = name.match_indices(char::is_whitespace).map(|(at, _)| at).chain([name.len()]);
    let mut nicks = ends.rev().filter_map(|end| Some(ResourcePart::new(&name[..end]).ok()?.as_str().trim().to_owned()));
    nicks.find(|nick| is_visible(nick))
}

/// Turns `Ann Lee` or `ann.lee@example.org` into `ann.lee`.
pub fn suggest_username(name: &str) -> Option<String> {
    let local = name.split('@').next().unwrap_or_default().replace(['\'', '’'], "");
    let words = local.split(|c: char| c.is_whitespace() || "\"“”&/:<>,;().".contains(c));
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    Some(NodePart::new(&words.join(".")).ok()?.as_str().replace(DOTTED_I, "i"))
}

/// Parses the name that a person has typed for a new account. A login provider's names and those of equal sites must stay
/// as they are, so they skip this check.
pub(super) fn parse_chosen_name(text: &str, config: &ClientsConfig) -> Result<String> {
    let name = parse_new_name(text, config)?;
    if name.contains(DOTTED_I) {
        let plain = name.replace(DOTTED_I, "i");
        return Err(Error::Invalid(format!("{text:?} cannot be typed in lower case: use {plain}")));
    }
    Ok(name)
}

impl Accounts {
    /// Refuses a new username that imitates another with letters of a different script. `user1` and `userl` may coexist.
    pub(super) fn check_distinct(&self, name: &str) -> Result<()> {
        let own = skeletons(name);
        let is_lookalike = |other: &&str| {
            *other != name
                && !(name.is_ascii() && other.is_ascii())
                && skeletons(other).iter().any(|it| own.contains(it))
        };
        let people = self.0.progress.borrow().people.clone().unwrap_or_default();
        match people.people().map(|(user, _)| user).find(is_lookalike) {
            Some(other) => Err(Error::Conflict(format!("{name} looks like the account {other}: choose another name"))),
            None => Ok(()),
        }
    }

    /// A warning about the memberships that a new account takes over, starting with [`WARNING_LABEL`], or nothing.
    pub async fn inherited_rights(&self, name: Option<&str>) -> String {
        let user =
            name.zip(self.current_settings().ok()).and_then(|(name, settings)| address(name, &settings.clients).ok());
        let Some(user) = user else { return String::new() };
        let key = user.clone();
        // A failure has been logged, and the account or the link exists anyway.
        let entries = self.read(move |db| Ok(db.undeclared_affiliations(&key)?)).await.unwrap_or_default();
        match entries.iter().filter(|(_, value)| *value >= Affiliation::Member).count() {
            0 => String::new(),
            count => format!(
                "{WARNING_LABEL}This username is already a member of {count} room{}. If that was meant for a different \
                 person, choose another username, or run `account delete {user}` and `account release {user}`.",
                if count == 1 { "" } else { "s" }
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_kept_and_only_the_nick_is_derived() {
        for (name, nick) in [("علی\u{200c}رضا", "علیرضا"), ("Sara (سارة)", "Sara"), ("Ann Lee", "Ann Lee")]
        {
            assert_eq!(parse_display_name(&format!(" {name} ")).as_deref(), Ok(name));
            assert_eq!(derive_nick(name).as_deref(), Some(nick));
        }
        assert!(parse_display_name("\u{200b}").is_err() && parse_display_name(&"a".repeat(65)).is_err());
    }

    #[test]
    fn username_is_suggested_for_the_forms_in_a_staff_list() {
        for line in ["Ann Lee", "ann.lee@example.org", "Ann\tLee", "\"Ann Lee\"", "Ann, Lee"] {
            assert_eq!(suggest_username(line).as_deref(), Some("ann.lee"), "{line}");
        }
        assert_eq!(suggest_username("Seán O'Neil").as_deref(), Some("seán.oneil"));
    }

    #[test]
    fn turkish_capital_i_gives_no_combining_dot() {
        for name in ["İpek", "I\u{307}pek", "İPEK@example.org"] {
            assert_eq!(suggest_username(name).as_deref(), Some("ipek"), "{name}");
        }
        let refusal = parse_chosen_name("İpek", &ClientsConfig::new("example.org")).unwrap_err();
        assert!(refusal.to_string().ends_with("use ipek"), "{refusal}");
    }
}
