//! CEL rules that repeat the validator's checks, so that a value that is always refused fails at `kubectl apply`.
//!
//! Most of them are listed in `admission.yaml`. Objects that violate a rule may already be stored, so every rule ratchets.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, JSONSchemaPropsOrArray, ValidationRule,
};
use serde::Deserialize;

use crate::bounded::cel_bytes;
use crate::workload::{CLIENT_ENV, DATABASE_CA_ENV, ENV, SERVER_CA_ENV};

/// The rules of each kind.
static LISTED: LazyLock<BTreeMap<String, Vec<Listed>>> =
    LazyLock::new(|| serde_saphyr::from_str(include_str!("admission.yaml")).expect("a test generates the CRDs"));

#[derive(Deserialize)]
struct Listed {
    fields: Vec<String>,
    rule: String,
    message: String,
}

struct Rule {
    /// CEL, in which `BYTES(field)` stands for the value of a size as a double.
    expression: String,
    message: String,
}

impl Rule {
    /// The API server ratchets a rule only while its whole field is unchanged. On an object, that would block edits
    /// beside the refused value, so an object gets one rule for its creation and one for updates. A single rule would
    /// need `oldSelf.value()`, whose size the cost estimate cannot bound.
    fn validations(&self, field: &JSONSchemaProps) -> Vec<ValidationRule> {
        let validation =
            |rule| ValidationRule { rule, message: Some(self.message.clone()), ..ValidationRule::default() };
        let rule = expand_bytes(&self.expression);
        if field.properties.is_none() {
            return vec![validation(rule)];
        }
        vec![
            ValidationRule { optional_old_self: Some(true), ..validation(format!("oldSelf.hasValue() || ({rule})")) },
            validation(format!("({rule}) || !({})", rule.replace("self", "oldSelf"))),
        ]
    }
}

/// Adds the rules to the field of `kind` at `path`, and to all fields below it. Returns their expressions.
pub(crate) fn add_rules(kind: &str, path: &str, schema: &mut JSONSchemaProps) -> Vec<String> {
    let listed = LISTED[kind].iter().filter(|listed| listed.fields.iter().any(|field| field == path));
    let rules = listed
        .map(|listed| Rule { expression: listed.rule.clone(), message: listed.message.clone() })
        .chain(environment_rules(kind, path));
    let validations: Vec<_> = rules.flat_map(|rule| rule.validations(schema)).collect();
    let mut added = Vec::new();
    for validation in validations {
        added.push(validation.rule.clone());
        schema.x_kubernetes_validations.get_or_insert_default().push(validation);
    }
    for (name, field) in schema.properties.iter_mut().flatten() {
        added.extend(add_rules(kind, &format!("{path}.{name}"), field));
    }
    if let Some(JSONSchemaPropsOrArray::Schema(item)) = &mut schema.items {
        added.extend(add_rules(kind, &format!("{path}[]"), item));
    }
    added
}

fn expand_bytes(expression: &str) -> String {
    let Some((before, call)) = expression.split_once("BYTES(") else { return expression.to_owned() };
    let (field, after) = call.split_once(')').expect("a test generates the CRDs");
    format!("{before}{}{}", cel_bytes(field), expand_bytes(after))
}

/// The rules against environment variables that the operator sets.
fn environment_rules(kind: &str, path: &str) -> Vec<Rule> {
    let list = |names: &[&str]| format!("['{}']", names.join("', '"));
    let reserved_with = |field: &str, names: &[&str]| Rule {
        expression: format!(
            "!self.?{}.hasValue() || !has(self.podTemplate) || !self.podTemplate.env.exists(e, e.name in {})",
            field.replace('.', ".?"),
            list(names)
        ),
        message: format!("with {field}, the operator sets {}: delete the entry in podTemplate.env", names.join(", ")),
    };
    match (kind, path) {
        ("MucService", "spec.podTemplate.env[].name") => vec![Rule {
            expression: format!("!(self in {})", list(&ENV)),
            message: "the operator sets this variable: delete it, and use the field of the MucService".to_owned(),
        }],
        ("MucService", "spec") => vec![
            reserved_with("clients", &CLIENT_ENV),
            reserved_with("store.postgres.caSecretRef", &DATABASE_CA_ENV),
            reserved_with("transport.s2s.caSecretRef", &[SERVER_CA_ENV]),
        ],
        _ => Vec::new(),
    }
}
