//! The content of a notice in two forms: English sentences, and facts that a client can word in its user's language and
//! time zone. docs/reference/client-extensions.md lists the facts.

use warren_model::UnixMs;
use warren_xmpp::El;

use super::MAX_NAMED_SITES;

/// The body of a notice, and the same information as facts.
#[derive(Default)]
pub(crate) struct Wording {
    pub(super) body: String,
    pub(super) facts: Vec<El>,
}

impl Wording {
    pub(crate) fn new(sentence: &str, fact: Fact) -> Self {
        Self::default().and(sentence, fact)
    }

    /// Appends a sentence and its fact.
    pub(crate) fn and(mut self, sentence: &str, fact: Fact) -> Self {
        if !self.body.is_empty() {
            self.body.push(' ');
        }
        self.body.push_str(sentence);
        self.with(fact)
    }

    /// Appends a fact that has no sentence of its own.
    pub(crate) fn with(mut self, fact: impl Into<Option<Fact>>) -> Self {
        self.facts.extend(fact.into().map(|fact| fact.0));
        self
    }
}

/// A body without facts.
impl<T: AsRef<str> + ?Sized> From<&T> for Wording {
    fn from(body: &T) -> Self {
        Self { body: body.as_ref().to_owned(), facts: Vec::new() }
    }
}

/// A constant body, and the type of its only fact.
#[derive(Clone, Copy)]
pub(crate) struct FixedWording {
    pub(crate) fact: &'static str,
    pub(crate) body: &'static str,
}

impl From<FixedWording> for Wording {
    fn from(fixed: FixedWording) -> Self {
        Self::new(fixed.body, Fact::new(fixed.fact))
    }
}

/// A `<fact/>` element.
pub(crate) struct Fact(El);

impl Fact {
    pub(crate) fn new(type_: &str) -> Self {
        Self(El::new("fact").attr("type", type_))
    }

    /// A cause in free text, which clients cannot translate.
    pub(crate) fn reason(text: &str) -> Self {
        Self(Self::new("reason").0.attr("text", text))
    }

    /// `name` is a nick, or the bare JID of a user who is not in the room.
    pub(crate) fn user(self, name: &str) -> Self {
        Self(self.0.attr("user", name))
    }

    pub(crate) fn site(self, domain: &str) -> Self {
        self.sites(&[domain])
    }

    pub(crate) fn sites(self, domains: &[&str]) -> Self {
        let (named, others) = domains.split_at(domains.len().min(MAX_NAMED_SITES));
        let more = (!others.is_empty()).then(|| others.len().to_string());
        Self(self.0.attr("sites", named.join(" ")).attr_opt("more", more))
    }

    /// A count of 0 means that the number is unknown, and is omitted.
    pub(crate) fn messages(self, count: u64) -> Self {
        Self(self.0.attr_opt("messages", (count > 0).then(|| count.to_string())))
    }

    pub(crate) fn start(self, at: UnixMs) -> Self {
        Self(self.0.attr("start", at.to_string()))
    }

    pub(crate) fn end(self, at: UnixMs) -> Self {
        Self(self.0.attr("end", at.to_string()))
    }
}
