//! The flags of the HTTP and HTTPS listeners, and their connection to the rest of the node.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use futures::future::BoxFuture;
use jid::BareJid;
use tokio_rustls::rustls::ServerConfig;
use warren_model::files::FileId;
use warren_node::admin::{Post, PostOutcome};
use warren_tls::BoxedIo;
use warren_web::{Config, DemoAccount, Host, LoginProblems, SiteCa, TokenKey, WebClient};

use crate::admin::actions;
use crate::admin::api::Context;
use crate::c2s::{C2s, C2sArgs, ListenAddr};

/// The flags of the HTTP and HTTPS listeners.
#[derive(Clone, Debug, Args)]
pub struct WebArgs {
    /// Address and port for the web client, WebSocket connections and webhooks over plain HTTP, or "off". Put a proxy
    /// that ends TLS in front of it. Used only if the MucService has spec.clients
    #[arg(long, env = "WARREN_HTTP", value_name = "ADDR", default_value = "127.0.0.1:5280")]
    http: ListenAddr,
    /// Address and port for the same over HTTPS, with the certificate of --c2s-cert, or "off"
    #[arg(long, env = "WARREN_HTTPS", value_name = "ADDR", default_value = "off")]
    https: ListenAddr,
    /// Directory of the web client. Default: the one that is installed with the program
    #[arg(long, env = "WARREN_WEB_CLIENT", value_name = "DIR")]
    web_client: Option<PathBuf>,
    /// File with at least 32 random bytes, the same on all nodes, that encrypt the refresh tokens of the company login.
    /// Default: a key in the database
    #[arg(long, env = "WARREN_TOKEN_KEY", value_name = "FILE")]
    token_key: Option<PathBuf>,
    /// Only `dev` sets this.
    #[arg(skip)]
    pub demo_accounts: &'static [DemoAccount],
}

impl WebArgs {
    /// Checks the flags, so that a mistake stops the node before it opens its store.
    ///
    /// # Errors
    /// If HTTPS has no certificate, or `--token-key` is unusable.
    pub(crate) fn validate(&self, c2s: &C2sArgs) -> anyhow::Result<()> {
        let has_certificate = c2s.certificate_files().is_some();
        ensure!(self.https.0.is_none() || has_certificate, "--https needs a certificate: add --c2s-cert and --c2s-key");
        self.config().map(drop)
    }

    /// # Errors
    /// If `--token-key` is unusable.
    pub(crate) fn config(&self) -> anyhow::Result<Config> {
        Ok(Config {
            http: self.http.0,
            https: self.https.0,
            web_client: WebClient::new(self.web_client.as_deref()),
            token_key: self.token_key.as_deref().map(TokenKey::read).transpose()?,
            demo_accounts: self.demo_accounts,
        })
    }
}

pub(crate) struct WebHost {
    pub c2s: C2s,
    pub api: Arc<Context>,
}

impl Host for WebHost {
    fn is_ready(&self) -> bool {
        self.api.health().unready_reasons().is_empty()
    }

    fn tls_config(&self) -> Option<Arc<ServerConfig>> {
        self.c2s.tls_config()
    }

    fn certificate_lifetime(&self) -> Duration {
        self.c2s.certificate_lifetime()
    }

    fn site_ca(&self) -> Option<Arc<SiteCa>> {
        self.c2s.site_ca()
    }

    fn serve_websocket(&self, io: BoxedIo, from: IpAddr, secure: bool) {
        self.c2s.serve_websocket(io, from, secure);
    }

    fn post<'a>(&'a self, room: &'a BareJid, post: Post) -> BoxFuture<'a, Result<PostOutcome, warren_admin::Error>> {
        Box::pin(actions::post(&self.api, room, post))
    }

    fn report_refused_post(&self, room: &BareJid, webhook: &str, cause: &str) {
        self.api.health().observations().web().refused_posts().record(room, webhook, cause, warren_os::clock::boot());
    }

    fn fetch_file<'a>(&'a self, room: &'a BareJid, id: FileId) -> BoxFuture<'a, Result<(), warren_admin::Error>> {
        Box::pin(actions::fetch_file(&self.api, room, id))
    }

    fn may_read<'a>(
        &'a self,
        room: &'a BareJid,
        user: &'a BareJid,
    ) -> BoxFuture<'a, Result<bool, warren_admin::Error>> {
        Box::pin(actions::may_read(&self.api, room, user))
    }

    fn acknowledge<'a>(
        &'a self,
        room: &'a BareJid,
        user: &'a BareJid,
        scope: String,
    ) -> BoxFuture<'a, Result<bool, warren_admin::Error>> {
        Box::pin(actions::acknowledge(&self.api, room, user, scope))
    }

    fn is_budget_spent(&self, peer: &str) -> bool {
        self.api.health().observations().is_budget_spent(peer)
    }

    fn set_started(&self) {
        self.api.health().set_web_starting(false);
    }

    fn set_listener_error(&self, protocol: &'static str, error: Option<String>) {
        self.api.health().observations().web().set_listener_error(protocol, error);
    }

    fn set_login_problems(&self, problems: LoginProblems) {
        self.api.health().observations().web().set_login_problems(problems);
    }

    fn set_push_failures(&self, failures: BTreeMap<String, String>) {
        self.api.health().observations().web().set_push_failures(failures);
    }

    fn clear_errors(&self) {
        self.api.health().observations().web().clear();
    }
}
