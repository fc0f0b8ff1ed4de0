//! A team's requests for its room, with curl and the token of its generated Secret.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use warren_cluster::Cluster;

use super::{
    OTHER_TEAM, SITES, TEAM,
    browser::Browser,
    cluster,
    company::Company,
    room_of,
    story::{Story, soon},
};

const UNAUTHORIZED: u16 = 401;
const RESOURCES: [&str; 3] = ["alerts", "timeline", "on-call"];

#[derive(Debug, Deserialize)]
pub struct Alert {
    pub name: String,
    pub state: String,
    pub critical: bool,
    #[serde(default)]
    pub paged: Vec<String>,
}

impl Alert {
    pub fn is_about(&self, site: &str) -> bool {
        site_in(&self.name) == Some(site)
    }
}

/// The site that the name of an alert calls silent.
fn site_in(name: &str) -> Option<&'static str> {
    SITES.into_iter().find(|site| name.strip_suffix(" is silent").is_some_and(|subject| subject.contains(site)))
}

#[derive(Deserialize)]
struct Event {
    kind: String,
    author: Option<String>,
    text: String,
    alerts: Vec<String>,
    people: Vec<String>,
}

impl Event {
    /// The text of an alert's first event is "CLASS from SITE: NAME: SUMMARY".
    fn alert_name(&self) -> Option<&str> {
        self.text.split(": ").nth(1).filter(|_| self.kind == "alert")
    }
}

pub struct Api {
    url: String,
    token: String,
    browser: Browser,
}

impl Api {
    /// Returns when the site accepts the token.
    pub async fn open(company: &Company, cluster: &Cluster, team: &str) -> Result<Self> {
        soon("the room's API", async || {
            let url = cluster::read_secret(cluster, team, "api", "url").await?;
            let token = cluster::read_secret(cluster, team, "api", "token").await?;
            let api = Self { url, token, browser: company.anonymous_browser()? };
            api.on_call().await?;
            Ok(api)
        })
        .await
    }

    pub async fn alerts(&self) -> Result<Vec<Alert>> {
        self.get("alerts", "alerts").await
    }

    pub async fn critical_alerts(&self) -> Result<Vec<Alert>> {
        Ok(self.alerts().await?.into_iter().filter(|alert| alert.critical).collect())
    }

    pub async fn on_call(&self) -> Result<Option<String>> {
        self.get("on-call", "user").await
    }

    pub async fn check_on_call(&self, expected: Option<&str>) -> Result<()> {
        let person = self.on_call().await?;
        ensure!(person.as_deref() == expected, "{person:?} is on call instead of {expected:?}");
        Ok(())
    }

    pub async fn set_on_call(&self, person: Option<&str>) -> Result<()> {
        let options = match person {
            Some(person) => vec!["--request", "PUT", "--data", person],
            None => vec!["--request", "DELETE"],
        };
        self.request("on-call", &options).await.map(drop)
    }

    /// Each event but the notices, as its kind, its alerts' names, and its people or its text.
    pub async fn timeline(&self) -> Result<Vec<String>> {
        let events: Vec<Event> = self.get("timeline", "events").await?;
        let names: BTreeMap<_, _> = events.iter().filter_map(|it| it.alerts.first().zip(it.alert_name())).collect();
        let describe = |event: &Event| {
            let mut words = vec![event.kind.as_str()];
            words.extend(event.alerts.iter().map(|id| names.get(id).copied().unwrap_or(id)));
            match event.kind.as_str() {
                "message" => words.push(&event.text),
                "acknowledged" => words.extend(event.author.as_deref()),
                _ => words.extend(event.people.iter().map(String::as_str)),
            }
            words.join(" ")
        };
        Ok(events.iter().filter(|event| event.kind != "notice").map(describe).collect())
    }

    /// The subjects of all alerts that the sites have ever opened by themselves: a silent site, or else the whole name.
    pub async fn alerts_about_sites(&self) -> Result<Vec<String>> {
        let events: Vec<Event> = self.get("timeline", "events").await?;
        // The names of Alertmanager's alerts have no spaces.
        let names = events.iter().filter_map(Event::alert_name).filter(|name| name.contains(' '));
        Ok(names.map(|name| site_in(name).unwrap_or(name).to_owned()).collect())
    }

    /// Fails unless `token` can neither read this room nor change who is on call.
    pub async fn check_refusal(&self, token: &str) -> Result<()> {
        let header = format!("Authorization: Bearer {token}");
        for (resource, method) in RESOURCES.map(|name| (name, "GET")).into_iter().chain([("on-call", "DELETE")]) {
            let url = format!("{}/{resource}", self.url);
            let (status, body) = self.browser.exchange(&url, &["--header", &header, "--request", method]).await?;
            ensure!(status == UNAUTHORIZED, "{method} {url}: {status} {body}");
        }
        Ok(())
    }

    async fn get<T: DeserializeOwned>(&self, resource: &str, field: &str) -> Result<T> {
        let body: Value = serde_json::from_str(&self.request(resource, &[]).await?)?;
        let value = body.get(field).with_context(|| format!("no {field} in {body}"))?;
        T::deserialize(value).with_context(|| format!("in {body}"))
    }

    async fn request(&self, resource: &str, options: &[&str]) -> Result<String> {
        let header = format!("Authorization: Bearer {}", self.token);
        self.browser.request(&format!("{}/{resource}", self.url), &[&["--header", &header], options].concat()).await
    }
}

pub async fn limits_of_token(story: &mut Story) -> Result<()> {
    let west = story.site("west")?;
    let neighbour = Api::open(&story.company, &west.cluster, OTHER_TEAM).await?;
    neighbour.check_refusal(&west.api.token).await?;
    west.api.check_refusal(&neighbour.token).await?;

    let secret = format!("secret/{}-api", room_of(OTHER_TEAM));
    west.cluster.kubectl().run(&["delete", &secret, "-n", OTHER_TEAM]).await?;
    // Until its refusal, the token must not be used to end the duty.
    soon("the refusal of the deleted token", async || {
        ensure!(neighbour.on_call().await.is_err(), "it is accepted");
        Ok(())
    })
    .await?;
    let renewed = Api::open(&story.company, &west.cluster, OTHER_TEAM).await?;
    renewed.check_refusal(&neighbour.token).await?;
    west.api.on_call().await.with_context(|| format!("the token of {TEAM} has ended too")).map(drop)
}
