//! Translates old module names in a log filter, so that a filter written for an earlier release still works.

/// Maps each log target that has been renamed to the targets that now emit its events. A submodule that moved with its
/// parent needs no entry.
const RENAMED: &[(&str, &[&str])] = &[
    ("warren_muc_node::accounts", &["warren_accounts"]),
    ("warren_muc_node::accounts::node", &["warren_muc_node::account_host"]),
    ("warren_muc_node::apply", &["warren_muc_node::control::apply"]),
    ("warren_muc_node::direct", &["warren_muc_node::client_channel"]),
    ("warren_muc_node::driver::tend", &["warren_muc_node::driver::link"]),
    ("warren_muc_node::listener", &["warren_muc_node::control::listener"]),
    ("warren_muc_node::logging", &["warren_muc_node::admin::logging"]),
    ("warren_muc_node::member", &["warren_muc_node::cluster::member"]),
    ("warren_muc_node::reload", &["warren_muc_node::cmd::serve::reload"]),
    ("warren_muc_node::s2s", &["warren_muc_node::link::s2s"]),
    ("warren_muc_node::serve", &["warren_muc_node::cmd::serve"]),
    ("warren_muc_node::stop", &["warren_muc_node::cmd::serve::shutdown"]),
    ("warren_muc_node::web", &["warren_web"]),
    ("warren_node::apply", &["warren_node::config"]),
    ("warren_node::outgoing", &["warren_node::delivery", "warren_node::link"]),
    ("warren_node::own", &["warren_node::cluster::ownership"]),
    ("warren_node::owners", &["warren_node::cluster::step"]),
    ("warren_node::peer_limits", &["warren_node::admission::peers"]),
    ("warren_node::rooms", &["warren_node::service::room_list"]),
    ("warren_node::start", &["warren_node::stored"]),
    ("warren_pod", &["warren_node"]),
    ("warren_pod::apply", &["warren_node::config"]),
    ("warren_pod::hear", &["warren_node::delivery"]),
    ("warren_pod::missed", &["warren_node::delivery"]),
    ("warren_pod::own", &["warren_node::cluster::ownership", "warren_node::link"]),
    ("warren_pod::start", &["warren_node::stored"]),
];

/// A log filter that names only current modules.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Translated {
    /// The filter's directives.
    pub directives: Vec<String>,
    /// One deprecation warning for each directive that was replaced.
    pub warnings: Vec<String>,
}

/// Replaces the outdated targets in a filter of comma-separated directives.
pub(super) fn translate(filter: &str) -> Translated {
    let mut translated = Translated::default();
    let mut inherited = Vec::new();
    for directive in filter.split(',') {
        let (target, rest) = directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()));
        let target = target.trim();
        inherited.extend(moved_out_of(target).into_iter().map(|moved| (target.len(), format!("{moved}{rest}"))));
        let Some(targets) = current_targets(target) else {
            translated.directives.push(directive.to_owned());
            continue;
        };
        translated.directives.extend(targets.iter().map(|current| format!("{current}{rest}")));
        let targets = targets.join(" and ");
        translated.warnings.push(format!("the log target {target} is deprecated; use {targets} (--log, WARREN_LOG)"));
    }
    // Of two directives for one target, the later one wins. That must be the one whose old target is more specific.
    inherited.sort_by_key(|(specificity, _)| *specificity);
    translated.directives.splice(..0, inherited.into_iter().map(|(_, directive)| directive));
    translated
}

/// The current names of the former submodules of `target` that it no longer covers, such as those that became crates.
fn moved_out_of(target: &str) -> Vec<&'static str> {
    let parents = current_targets(target).unwrap_or_else(|| vec![target.to_owned()]);
    let submodules =
        RENAMED.iter().filter(|(old, _)| old.strip_prefix(target).is_some_and(|rest| rest.starts_with("::")));
    let current = submodules.flat_map(|(_, current)| current.iter().copied());
    current.filter(|moved| !parents.iter().any(|parent| moved.starts_with(parent))).collect()
}

/// The current names of `target`, from the longest matching prefix in `RENAMED`. `None` if it was not renamed.
fn current_targets(target: &str) -> Option<Vec<String>> {
    let covering = RENAMED.iter().filter_map(|(old, current)| {
        let submodule = target.strip_prefix(old).filter(|rest| rest.is_empty() || rest.starts_with("::"))?;
        Some((submodule, current))
    });
    let (submodule, current) = covering.min_by_key(|(submodule, _)| submodule.len())?;
    Some(current.iter().map(|parent| format!("{parent}{submodule}")).collect())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn outdated_targets_are_replaced_with_a_warning() {
        for (filter, expected) in [
            ("info,warren_muc_node::s2s=debug", "info,warren_muc_node::link::s2s=debug"),
            ("warren_muc_node::s2s::dial", "warren_muc_node::link::s2s::dial"),
            ("warren_muc_node::member[a{b=1}]=off", "warren_muc_node::cluster::member[a{b=1}]=off"),
            ("warren_node::owners=warn", "warren_node::cluster::step=warn"),
            ("warren_muc_node::web::webhook=debug", "warren_web::webhook=debug"),
            ("warren_pod=trace", "warren_node=trace"),
            ("warren_pod::own=off", "warren_node::cluster::ownership=off,warren_node::link=off"),
        ] {
            let translated = translate(filter);
            assert_eq!(translated.directives.join(","), expected);
            assert_eq!(translated.warnings.len(), 1, "{filter}");
        }
    }

    #[test]
    fn a_target_still_covers_the_submodules_that_became_crates() {
        let translated = translate("warren_muc_node=debug");
        assert!(translated.directives.contains(&"warren_accounts=debug".to_owned()), "{translated:?}");
        assert_eq!(translated.warnings, Vec::<String>::new());

        let directives = translate("warren_muc_node::accounts=off,warren_muc_node=debug").directives;
        assert!(directives.contains(&"warren_muc_node::account_host=off".to_owned()), "{directives:?}");
        let effective = directives.iter().rfind(|directive| directive.starts_with("warren_accounts="));
        assert_eq!(effective.unwrap(), "warren_accounts=off");
    }

    #[test]
    fn current_targets_are_unchanged() {
        for filter in ["", "info", "warn,warren_muc_node::link=debug", "warren_muc_node::store,[a{b=1,c=2}]=debug"] {
            let translated = translate(filter);
            assert_eq!((translated.directives.join(",").as_str(), translated.warnings), (filter, Vec::new()));
        }
    }

    #[test]
    fn every_replacement_is_an_existing_module() {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        for target in RENAMED.iter().flat_map(|(_, current)| *current) {
            let path = match target.split_once("::").unwrap_or((target, "")) {
                ("warren_muc_node", module) => format!("src/{module}"),
                (name, module) => format!("crates/{}/src/{module}", name.trim_start_matches("warren_")),
            };
            let path = package.join(path.replace("::", "/"));
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{target}");
        }
    }
}
