//! The list of accounts, and the page of one account.

use askama::Template;
use axum::extract::Query;
use axum::http::StatusCode;
use axum::response::Response;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use warren_accounts::is_admin;
use warren_admin::{Account, AccountRequest, Reply, Request};

use super::{Admin, DAY_SECONDS, Feedback, PAGE_ROWS, show};
use crate::request::Form;
use crate::response::Refusal;

pub(super) const PATH: &str = "/admin";

/// An account as an administrator sees it.
struct Person<'a> {
    account: Account,
    viewer: &'a Admin,
}

impl<'a> Person<'a> {
    async fn list(viewer: &'a Admin, request: AccountRequest) -> Result<Vec<Self>, Refusal> {
        let select = |reply| if let Reply::Account(account) = reply { Some(account) } else { None };
        let accounts = viewer.call(Request::Accounts(request), select).await?;
        Ok(accounts.into_iter().map(|account| Self { account, viewer }).collect())
    }

    async fn get(viewer: &'a Admin, user: &str) -> Result<Self, Refusal> {
        Self::list(viewer, AccountRequest::Get { user: user.to_owned() }).await?.pop().ok_or_else(Refusal::not_found)
    }

    fn username(&self) -> &str {
        self.account.user.node().map_or("", |name| name.as_str())
    }

    fn name(&self) -> &str {
        self.account.display_name.as_deref().unwrap_or_else(|| self.username())
    }

    fn initial(&self) -> String {
        self.name().chars().take(1).flat_map(char::to_uppercase).collect()
    }

    fn url(&self) -> String {
        format!("/admin/person?user={}", utf8_percent_encode(self.username(), NON_ALPHANUMERIC))
    }

    fn is_viewer(&self) -> bool {
        self.account.user == self.viewer.account().jid
    }

    fn is_admin(&self) -> bool {
        is_admin(&self.account.user, &self.account.groups, self.viewer.site().settings())
    }

    fn is_declared_admin(&self) -> bool {
        self.viewer.site().settings().service.staff.admins.contains(&self.account.user)
    }

    fn is_in_admin_group(&self) -> bool {
        self.account.groups.contains(self.viewer.group())
    }

    /// The groups other than that of the administrators.
    fn groups(&self) -> String {
        let names = self.account.groups.iter().map(String::as_str).filter(|name| *name != self.viewer.group());
        names.collect::<Vec<_>>().join(", ")
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ListQuery {
    search: String,
    after: String,
}

#[derive(Template)]
#[template(path = "admin/people.html")]
struct ListPage<'a> {
    query: ListQuery,
    people: Vec<Person<'a>>,
    /// The name after which the next page starts.
    next: Option<String>,
}

pub(super) async fn list(admin: Admin, Query(query): Query<ListQuery>) -> Result<Response, Refusal> {
    let text = query.search.trim().to_owned();
    let request = AccountRequest::Search { text, after: query.after.clone(), max: PAGE_ROWS + 1 };
    let mut people = Person::list(&admin, request).await?;
    let next = (people.len() > PAGE_ROWS).then(|| people[PAGE_ROWS - 1].username().to_owned());
    people.truncate(PAGE_ROWS);
    show(&admin, PATH, &Feedback::default(), &ListPage { query, people, next })
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct PersonQuery {
    user: String,
}

#[derive(Template)]
#[template(path = "admin/person.html")]
struct PersonPage<'a> {
    person: Person<'a>,
}

pub(super) async fn page(admin: Admin, Query(query): Query<PersonQuery>) -> Result<Response, Refusal> {
    let person = Person::get(&admin, &query.user).await?;
    show(&admin, PATH, &Feedback::default(), &PersonPage { person })
}

#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "lowercase")]
pub(super) enum Action {
    Groups { groups: String, admin: Option<String> },
    Reset,
    Disable,
    Enable,
}

pub(super) async fn submit(
    admin: Admin,
    Query(query): Query<PersonQuery>,
    Form(action): Form<Action>,
) -> Result<Response, Refusal> {
    let feedback = apply(&admin, &Person::get(&admin, &query.user).await?, action).await;
    let person = Person::get(&admin, &query.user).await?;
    show(&admin, PATH, &feedback, &PersonPage { person })
}

async fn apply(admin: &Admin, person: &Person<'_>, action: Action) -> Feedback {
    let user = person.username().to_owned();
    let name = person.name();
    let lockout = || Refusal::new(StatusCode::BAD_REQUEST, "you cannot end your own access: ask another administrator");
    let (request, confirmation) = match action {
        Action::Groups { groups, admin: checkbox } => {
            let groups = admin.parse_groups(&groups, checkbox.is_some());
            if person.is_viewer() && !is_admin(&person.account.user, &groups, admin.site().settings()) {
                return lockout().into();
            }
            (AccountRequest::SetGroups { user, groups }, "The changes are saved.".to_owned())
        }
        Action::Reset => (
            AccountRequest::Reset { user, lifetime_seconds: DAY_SECONDS },
            format!("Send this link only to {name}. It works once, within a day."),
        ),
        Action::Disable if person.is_viewer() => return lockout().into(),
        Action::Disable => (AccountRequest::Disable { user }, format!("{name} is logged out, and cannot log in.")),
        Action::Enable => (AccountRequest::Enable { user }, "The account is enabled.".to_owned()),
    };
    Feedback::new(admin.change(request).await, confirmation)
}
