//! Two sites, one border: Prosody at `wonderland.lit`, ejabberd at `denmark.lit`. Some tests have a third site.

use std::{path::Path, time::Duration};

use anyhow::{Context, Result};

use super::{
    ca::Ca,
    dir::RunDir,
    dns::Dns,
    ejabberd::{self, Ejabberd},
    link::Link,
    ports::Port,
    prosody::{self, Prosody},
    proxy::{Counters, Line, Mode, Proxy},
    user::User,
};

/// The password of every account.
pub const PASSWORD: &str = "secret";

/// The secret of every component.
pub const SECRET: &str = "secret";

/// How long a login may take on a busy machine.
const LOGIN: Duration = Duration::from_secs(20);

/// One of the sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Site {
    /// Prosody, with users at `wonderland.lit` and the component `rooms.wonderland.lit`.
    Wonderland,
    /// ejabberd, with users at `denmark.lit` and the component `talk.denmark.lit`.
    Denmark,
    /// Another Prosody, with users at `verona.lit` and the component `conference.verona.lit`. See [`WorldBuilder::verona`].
    Verona,
}

impl Site {
    /// Those that are always there.
    pub const BOTH: [Self; 2] = [Self::Wonderland, Self::Denmark];

    /// The domain of its users.
    pub fn domain(self) -> &'static str {
        match self {
            Self::Wonderland => "wonderland.lit",
            Self::Denmark => "denmark.lit",
            Self::Verona => "verona.lit",
        }
    }

    /// The domain of its first component.
    pub fn rooms(self) -> &'static str {
        match self {
            Self::Wonderland => "rooms.wonderland.lit",
            Self::Denmark => "talk.denmark.lit",
            Self::Verona => "conference.verona.lit",
        }
    }

    /// The other one; of three, Wonderland is in the middle.
    #[must_use]
    pub fn other(self) -> Self {
        match self {
            Self::Wonderland => Self::Denmark,
            Self::Denmark | Self::Verona => Self::Wonderland,
        }
    }
}

/// What an external component needs to connect.
#[derive(Clone, Debug)]
pub struct ComponentAccess {
    /// Its domain.
    pub domain: String,
    /// Where the server listens for components.
    pub addr: std::net::SocketAddr,
    /// The shared secret.
    pub secret: String,
}

/// Servers that federate through proxies, and everything they need. See [`World::start`].
///
/// Each site has a DNS of its own, which shows it the other sites' domains behind proxies that nobody else
/// uses: one for each target domain. So the border between two of them is exactly those
/// proxies, and a third party can be let in (with a DNS and proxies of its own) without being cut off with them.
#[derive(Debug)]
pub struct World {
    /// Prosody.
    pub prosody: Prosody,
    /// ejabberd.
    pub ejabberd: Ejabberd,
    verona: Option<Prosody>,
    ca: Option<Ca>,
    /// By [`Site`], as `rooms`.
    dns: Vec<Dns>,
    /// Where each site's rooms take streams, if they are servers of their own.
    rooms: Vec<Option<Port>>,
    links: Vec<Crossing>,
    // The last field: the servers must be gone before their directory.
    dir: RunDir,
}

#[derive(Debug)]
struct Crossing {
    from: Site,
    to: Site,
    domain: String,
    proxy: Proxy,
}

/// See [`World::builder`].
#[derive(Debug)]
pub struct WorldBuilder {
    tls: bool,
    sites: Vec<Site>,
    standalone: Vec<Site>,
    domains: Vec<(Site, String)>,
    prosody: Vec<Change<prosody::Config>>,
    ejabberd: Vec<Change<ejabberd::Config>>,
}

struct Change<C>(Box<dyn FnOnce(C) -> C + Send>);

impl<C> std::fmt::Debug for Change<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Change")
    }
}

impl World {
    /// Starts it as it comes: TLS and EXTERNAL between the servers, one component domain at each.
    ///
    /// # Errors
    /// When a package is missing or a server does not come up; says which, and why.
    pub async fn start() -> Result<Self> {
        Self::builder().start().await
    }

    /// Starts it with changes.
    pub fn builder() -> WorldBuilder {
        let domains = Site::BOTH.map(|site| (site, site.rooms().to_owned())).to_vec();
        let sites = Site::BOTH.to_vec();
        WorldBuilder { tls: true, sites, standalone: Vec::new(), domains, prosody: Vec::new(), ejabberd: Vec::new() }
    }

    /// All sites that there are.
    pub fn sites(&self) -> &'static [Site] {
        if self.verona.is_some() { &[Site::Wonderland, Site::Denmark, Site::Verona] } else { &Site::BOTH }
    }

    /// The Prosody of a site that has one.
    fn prosody_of(&self, site: Site) -> &Prosody {
        match site {
            Site::Wonderland => &self.prosody,
            Site::Denmark => unreachable!("it has ejabberd"),
            Site::Verona => self.verona.as_ref().expect("there is Verona only if the builder was told so"),
        }
    }

    /// Makes an account at a site and logs it in, with presence. The name must be new.
    ///
    /// # Errors
    /// When the account exists or the login does not succeed within 20 s.
    pub async fn user(&self, site: Site, name: &str) -> Result<User> {
        self.account(site, name).await?;
        self.login(site, name).await
    }

    /// Makes an account whose password is [`PASSWORD`]. Returns its bare JID.
    ///
    /// # Errors
    /// When the account exists (ejabberd) or cannot be made.
    pub async fn account(&self, site: Site, name: &str) -> Result<String> {
        let jid = format!("{name}@{}", site.domain());
        match site {
            Site::Denmark => self.ejabberd.add_account(&jid, PASSWORD).await?,
            site => self.prosody_of(site).add_account(&jid, PASSWORD)?,
        }
        Ok(jid)
    }

    /// Logs in an account that exists, with presence. `name` may hold a resource: `romeo/orchard`.
    ///
    /// # Errors
    /// When the login does not succeed within 20 s.
    pub async fn login(&self, site: Site, name: &str) -> Result<User> {
        let jid = match name.split_once('/') {
            Some((name, resource)) => format!("{name}@{}/{resource}", site.domain()),
            None => format!("{name}@{}", site.domain()),
        };
        let mut user = User::login(self.c2s(site), &jid, PASSWORD, LOGIN).await?;
        user.available(LOGIN).await?;
        Ok(user)
    }

    /// Where a site's clients connect.
    pub fn c2s(&self, site: Site) -> std::net::SocketAddr {
        match site {
            Site::Denmark => self.ejabberd.c2s(),
            site => self.prosody_of(site).c2s(),
        }
    }

    /// What Warren, or anybody, needs to connect as a component of a site. `domain` is [`Site::rooms`] or one of
    /// [`WorldBuilder::component`].
    ///
    /// # Errors
    /// When ejabberd has no such component.
    pub fn access(&self, site: Site, domain: &str) -> Result<ComponentAccess> {
        let addr = match site {
            Site::Denmark => self.ejabberd.component(domain)?,
            site => self.prosody_of(site).component(),
        };
        Ok(ComponentAccess { domain: domain.to_owned(), addr, secret: SECRET.to_owned() })
    }

    /// Connects a fake component as a site's first component domain.
    ///
    /// # Errors
    /// As [`Link::connect`].
    pub async fn component(&self, site: Site) -> Result<Link> {
        self.component_as(site, site.rooms()).await
    }

    /// Connects a fake component as `domain`.
    ///
    /// # Errors
    /// As [`Link::connect`].
    pub async fn component_as(&self, site: Site, domain: &str) -> Result<Link> {
        let access = self.access(site, domain)?;
        Link::connect(access.addr, &access.domain, &access.secret).await
    }

    /// Everything between the servers.
    pub fn border(&self) -> Border<'_> {
        self.links_where(|_| true)
    }

    /// Everything between two sites of three.
    pub fn between(&self, one: Site, other: Site) -> Border<'_> {
        self.links_where(|link| [(one, other), (other, one)].contains(&(link.from, link.to)))
    }

    fn links_where(&self, wanted: impl Fn(&Crossing) -> bool) -> Border<'_> {
        Border(self.links.iter().filter(|link| wanted(link)).map(|link| &link.proxy).collect())
    }

    /// Makes the border one slow line: so many bits a second each way, for all that pass it, and a latency.
    pub fn slow(&self, bits_per_second: u32, each_way: Duration) {
        let [there, back] = [(); 2].map(|()| Line::new(bits_per_second / 8));
        for link in &self.links {
            match link.from {
                Site::Wonderland => link.proxy.lines(there.clone(), back.clone()),
                Site::Denmark | Site::Verona => link.proxy.lines(back.clone(), there.clone()),
            }
        }
        self.border().latency(each_way);
    }

    /// The streams that one site opens: they carry all stanzas *from* it. The way back of their answers is
    /// `outgoing(site.other())`.
    pub fn outgoing(&self, site: Site) -> Border<'_> {
        self.links_where(|link| link.from == site)
    }

    /// The proxy for what a site sends to one domain of another.
    ///
    /// # Errors
    /// When there is no such domain.
    pub fn link(&self, from: Site, to_domain: &str) -> Result<&Proxy> {
        let link = self.links.iter().find(|link| link.from == from && link.domain == to_domain);
        link.map(|link| &link.proxy).with_context(|| format!("{from:?} has no link to {to_domain}"))
    }

    /// The DNS that a site's server asks. It knows the other sites' domains only.
    pub fn dns(&self, site: Site) -> &Dns {
        &self.dns[site as usize]
    }

    /// Where a site's server takes streams of other servers, without a proxy.
    pub fn s2s(&self, site: Site) -> std::net::SocketAddr {
        match site {
            Site::Denmark => self.ejabberd.s2s(),
            site => self.prosody_of(site).s2s(),
        }
    }

    /// Where the node of a site takes streams of other servers, if its rooms are a server of their own.
    pub fn rooms(&self, site: Site) -> Option<std::net::SocketAddr> {
        self.rooms[site as usize].as_ref().map(Port::addr)
    }

    /// The CA, unless TLS is off.
    pub fn ca(&self) -> Option<&Ca> {
        self.ca.as_ref()
    }

    /// The directory of this run, with logs (`prosody.log`, `ejabberd.log`) and certificates (`certs`).
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Ends the servers in good order and removes the directory.
    ///
    /// # Errors
    /// When they cannot be waited for.
    pub async fn stop(mut self) -> Result<()> {
        let verona = async { if let Some(prosody) = &mut self.verona { prosody.stop().await } else { Ok(()) } };
        let (first, second, third) = tokio::join!(self.prosody.stop(), self.ejabberd.stop(), verona);
        first.and(second).and(third)
    }
}

impl WorldBuilder {
    /// Whether the servers use TLS and certificates between each other (default) or plain TCP and dialback.
    #[must_use]
    pub fn tls(mut self, tls: bool) -> Self {
        self.tls = tls;
        self
    }

    /// No component domains: what the sites call theirs is to be reached by server-to-server streams.
    #[must_use]
    pub fn without_components(mut self) -> Self {
        self.domains.clear();
        self
    }

    /// A third site: [`Site::Verona`].
    #[must_use]
    pub fn verona(mut self) -> Self {
        self.sites.push(Site::Verona);
        self.component(Site::Verona, Site::Verona.rooms())
    }

    /// The rooms of all sites are servers of their own, and no components.
    #[must_use]
    pub fn standalone(self) -> Self {
        self.sites.clone().into_iter().fold(self, Self::standalone_at)
    }

    /// The same for one site.
    #[must_use]
    pub fn standalone_at(mut self, site: Site) -> Self {
        self.domains.retain(|(of, _)| *of != site);
        self.standalone.push(site);
        self
    }

    /// One more component domain, below the site's domain.
    #[must_use]
    pub fn component(mut self, site: Site, domain: &str) -> Self {
        self.domains.push((site, domain.to_owned()));
        self
    }

    /// Changes the configuration of Wonderland's Prosody.
    #[must_use]
    pub fn prosody(mut self, change: impl FnOnce(prosody::Config) -> prosody::Config + Send + 'static) -> Self {
        self.prosody.push(Change(Box::new(change)));
        self
    }

    /// Changes ejabberd's configuration.
    #[must_use]
    pub fn ejabberd(mut self, change: impl FnOnce(ejabberd::Config) -> ejabberd::Config + Send + 'static) -> Self {
        self.ejabberd.push(Change(Box::new(change)));
        self
    }

    /// Starts all servers at once and waits until they answer.
    ///
    /// # Errors
    /// When a package is missing or a server does not come up; says which, and why.
    pub async fn start(self) -> Result<World> {
        let dir = RunDir::new()?;
        let mut dns = Vec::new();
        for _ in &self.sites {
            dns.push(Dns::start().await?);
        }
        let components =
            |site: Site| self.domains.iter().filter(move |(of, _)| *of == site).map(|(_, domain)| domain.as_str());
        let domains = |site: Site| std::iter::once(site.domain()).chain(components(site)).collect::<Vec<_>>();
        let ca = if self.tls { Some(Ca::new(&dir.path().join("certs"))?) } else { None };

        let prosody = |site: Site, dir: &Path| {
            let mut config = Prosody::config(dir, dns[site as usize].addr());
            if let Some(ca) = &ca {
                // Prosody finds certificates by file name, so each domain gets one of its own.
                for domain in domains(site) {
                    ca.issue(&[domain])?;
                }
                config = config.tls(ca);
            }
            config = config.host(site.domain()).module("component_multicast");
            anyhow::Ok(components(site).fold(config, |config, domain| config.component(domain, SECRET)))
        };
        let wonderland = prosody(Site::Wonderland, dir.path())?;
        let verona = self.sites.contains(&Site::Verona).then(|| prosody(Site::Verona, &dir.path().join("verona")));
        let verona = verona.transpose()?;
        let mut ejabberd = Ejabberd::config(dir.path(), dns[Site::Denmark as usize].addr());
        if let Some(ca) = &ca {
            let files: Result<Vec<_>> = domains(Site::Denmark).into_iter().map(|domain| ca.issue(&[domain])).collect();
            ejabberd = ejabberd.tls(ca, files?);
        }
        ejabberd = ejabberd.host(Site::Denmark.domain()).module(ejabberd::MULTICAST, "{}");
        ejabberd = components(Site::Denmark).fold(ejabberd, |config, domain| config.component(domain, SECRET));

        let wonderland = self.prosody.into_iter().fold(wonderland, |config, change| change.0(config));
        let ejabberd = self.ejabberd.into_iter().fold(ejabberd, |config, change| change.0(config));
        let verona = async { if let Some(config) = verona { config.start().await.map(Some) } else { Ok(None) } };
        let (prosody, ejabberd, verona) = tokio::try_join!(wonderland.start(), ejabberd.start(), verona)?;

        let port = |site: &Site| self.standalone.contains(site).then(Port::draw).transpose();
        let rooms = self.sites.iter().map(port).collect::<Result<Vec<_>>>()?;
        let mut world = World { prosody, ejabberd, verona, ca, dns, rooms, links: Vec::new(), dir };
        for &site in world.sites() {
            let server = world.s2s(site);
            let mut places: Vec<_> = domains(site).into_iter().map(|domain| (domain, server)).collect();
            if let Some(addr) = world.rooms(site) {
                places.push((site.rooms(), addr));
                // Server and rooms of one site see each other as well.
                for (domain, addr) in &places {
                    world.dns(site).srv("xmpp-server", domain, addr.port()).await?;
                }
            }
            for &from in world.sites().iter().filter(|from| **from != site) {
                for (domain, addr) in &places {
                    let proxy = Proxy::start(*addr)?;
                    world.dns(from).srv("xmpp-server", domain, proxy.port()).await?;
                    world.links.push(Crossing { from, to: site, domain: (*domain).to_owned(), proxy });
                }
            }
        }
        Ok(world)
    }
}

/// Several proxies that are switched together.
#[derive(Clone, Debug)]
pub struct Border<'w>(Vec<&'w Proxy>);

impl Border<'_> {
    /// See [`Proxy::set`].
    pub fn set(&self, mode: Mode) {
        self.0.iter().for_each(|proxy| proxy.set(mode));
    }

    /// See [`Proxy::heal`].
    pub fn heal(&self) {
        self.set(Mode::Pass);
    }

    /// See [`Proxy::reset_all`].
    pub fn reset_all(&self) {
        self.0.iter().for_each(|proxy| proxy.reset_all());
    }

    /// Sets the same latency for both directions; a round trip takes twice as long.
    pub fn latency(&self, each_way: Duration) {
        self.0.iter().for_each(|proxy| proxy.latency(each_way, each_way));
    }

    /// The sum of all.
    pub fn counters(&self) -> Counters {
        self.0.iter().fold(Counters::default(), |sum, proxy| sum.plus(proxy.counters()))
    }
}
