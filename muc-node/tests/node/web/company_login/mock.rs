//! An OpenID provider on loopback that behaves as a [`Profile`] says.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use data_encoding::{BASE64, BASE64URL_NOPAD};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header, get_current_timestamp};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use url::form_urlencoded;

use super::profiles::{Document, Offline, Place, Profile, Revocation};

pub const CLIENT_SECRET: &str = "secret-of-the-client";
/// The start of every access token and refresh token.
pub const TOKEN_PREFIX: &str = "issued-token-";

pub type Fields = HashMap<String, String>;

#[derive(Clone)]
pub struct User {
    pub name: String,
    /// The domain of the user's email address.
    pub domain: &'static str,
    pub groups: Vec<String>,
}

/// What a user has allowed the client at one login.
#[derive(Clone)]
struct Grant {
    subject: String,
    request: Fields,
    is_offline: bool,
}

impl Grant {
    fn has_scope(&self, scope: &str) -> bool {
        self.request["scope"].split(' ').any(|granted| granted == scope)
    }
}

#[derive(Clone, Copy)]
pub struct Failure {
    pub status: u16,
    pub error: &'static str,
    pub retry_after: Option<&'static str>,
}

#[derive(Default)]
pub struct State {
    /// The users, by subject.
    pub users: HashMap<String, User>,
    /// While this is set, it is the response to every refresh.
    pub refresh_failure: Option<Failure>,
    /// While this is set, it is the response of the UserInfo endpoint.
    pub user_info_failure: Option<Failure>,
    /// The number of refresh requests.
    pub refreshes: usize,
    /// The number of logins at which the user was asked for consent.
    pub consents: usize,
    /// The valid refresh tokens.
    refresh_tokens: HashMap<String, Grant>,
    access_tokens: HashMap<String, Grant>,
    codes: HashMap<String, Grant>,
    consenting_subjects: HashSet<String>,
    last_id: usize,
}

impl State {
    pub fn count_refresh_tokens(&self) -> usize {
        self.refresh_tokens.len()
    }

    fn new_token(&mut self) -> String {
        self.last_id += 1;
        format!("{TOKEN_PREFIX}{}", self.last_id)
    }
}

pub struct Mock {
    pub profile: Profile,
    pub addr: SocketAddr,
    pub issuer: String,
    /// The self-signed certificate, as PEM.
    pub certificate: String,
    key: EncodingKey,
    state: Mutex<State>,
}

impl Mock {
    /// Serves HTTPS until the test ends.
    pub async fn start(profile: Profile) -> Arc<Self> {
        Self::with_certificate(profile, IsCa::NoCa).await
    }

    /// Uses a certificate that is its own CA, as `openssl req -x509` makes it.
    pub async fn with_ca_certificate(profile: Profile) -> Arc<Self> {
        Self::with_certificate(profile, IsCa::Ca(BasicConstraints::Unconstrained)).await
    }

    async fn with_certificate(profile: Profile, is_ca: IsCa) -> Arc<Self> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.is_ca = is_ca;
        let certificate = params.self_signed(&key).unwrap();
        let tls = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into());
        let acceptor = TlsAcceptor::from(Arc::new(tls.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let mock = Arc::new(Self {
            profile,
            addr,
            issuer: format!("https://localhost:{}{}", addr.port(), profile.issuer_path),
            certificate: certificate.pem(),
            key: EncodingKey::from_ec_der(&key.serialize_der()),
            state: Mutex::default(),
        });
        let served = mock.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let mock = served.clone();
                let handshake = acceptor.accept(socket);
                tokio::spawn(async move {
                    let Ok(stream) = handshake.await else { return };
                    let service = service_fn(move |request| mock.clone().respond(request));
                    drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
                });
            }
        });
        mock
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Creates or replaces a user whose email address is in the site's domain.
    pub fn set_user(&self, subject: &str, name: &str, groups: &[&str]) {
        let groups = groups.iter().map(|group| (*group).to_owned()).collect();
        self.state().users.insert(subject.to_owned(), User { name: name.to_owned(), domain: "example.test", groups });
    }

    /// Logs `subject` in for an authorization request, and returns the query of the redirect back to the client.
    pub fn authorize(&self, request: &Fields, subject: &str) -> String {
        assert_eq!(request["code_challenge_method"], "S256");
        if !request["scope"].split(' ').all(|scope| self.profile.scopes.contains(&scope)) {
            return format!("state={}&error=invalid_scope", request["state"]);
        }
        let has = |name: &str, value: &str| request.get(name).is_some_and(|given| given == value);
        let mut state = self.state();
        let asks_consent = state.consenting_subjects.insert(subject.to_owned()) || has("prompt", "consent");
        state.consents += usize::from(asks_consent);
        let mut grant = Grant { subject: subject.to_owned(), request: request.clone(), is_offline: false };
        grant.is_offline = match self.profile.offline {
            Offline::Scope => grant.has_scope("offline_access"),
            Offline::AccessTypeAndConsent => has("access_type", "offline") && asks_consent,
            Offline::Always => true,
        };
        let code = state.new_token();
        state.codes.insert(code.clone(), grant);
        format!("state={}&code={code}", request["state"])
    }

    async fn respond(
        self: Arc<Self>,
        request: hyper::Request<Incoming>,
    ) -> hyper::Result<hyper::Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let form: Fields = form_urlencoded::parse(&body.collect().await?.to_bytes()).into_owned().collect();
        let authorization = head.headers.get("authorization").map_or("", |value| value.to_str().unwrap());
        let is_client = authorization == format!("Basic {}", BASE64.encode(format!("chat:{CLIENT_SECRET}").as_bytes()));
        let result = match head.uri.path() {
            "/token" | "/revoke" if !is_client => Err(failure(401, self.profile.wrong_secret)),
            "/token" if form["grant_type"] == "refresh_token" => self.refresh(&form["refresh_token"]),
            "/token" => self.redeem(&form),
            "/revoke" => Ok(self.revoke(&form["token"])),
            "/userinfo" => self.user_info(authorization.trim_start_matches("Bearer ")),
            "/keys" => Ok(json!({"keys": [Jwk::from_encoding_key(&self.key, Algorithm::ES256).unwrap()]})),
            path if path.contains("//") => Err(failure(404, "not_found")),
            _ => Ok(self.metadata()),
        };
        let mut response = hyper::Response::builder().header("content-type", self.profile.content_type);
        let body = match result {
            Ok(body) => body,
            Err(Failure { status, error, retry_after }) => {
                response = response.status(status);
                if let Some(value) = retry_after {
                    response = response.header("retry-after", value);
                }
                json!({"error": error})
            }
        };
        Ok(response.body(Full::new(Bytes::from(body.to_string()))).unwrap())
    }

    fn metadata(&self) -> Value {
        let origin = format!("https://localhost:{}", self.addr.port());
        let mut metadata = json!({
            "issuer": self.issuer,
            "authorization_endpoint": format!("{origin}/authorize"),
            "token_endpoint": format!("{origin}/token"),
            "userinfo_endpoint": format!("{origin}/userinfo"),
            "jwks_uri": format!("{origin}/keys"),
            "scopes_supported": self.profile.scopes,
            "claims_supported": self.profile.listed_claims,
        });
        if self.profile.revocation != Revocation::Unsupported {
            metadata["revocation_endpoint"] = format!("{origin}/revoke").into();
        }
        (self.profile.dialect)(Document::Metadata, &mut metadata);
        metadata
    }

    fn redeem(&self, form: &Fields) -> Result<Value, Failure> {
        let mut state = self.state();
        let challenge = BASE64URL_NOPAD.encode(&Sha256::digest(form["code_verifier"].as_bytes()));
        let grant = state.codes.remove(&form["code"]).filter(|grant| grant.request["code_challenge"] == challenge);
        let grant = grant.ok_or(failure(400, "invalid_grant"))?;
        Ok(self.issue(&mut state, &grant, grant.is_offline))
    }

    fn refresh(&self, token: &str) -> Result<Value, Failure> {
        let mut state = self.state();
        state.refreshes += 1;
        if let Some(failure) = state.refresh_failure {
            return Err(failure);
        }
        let grant = state.refresh_tokens.get(token).filter(|grant| state.users.contains_key(&grant.subject));
        let grant = grant.cloned().ok_or(failure(400, self.profile.revoked_token))?;
        if self.profile.rotates_tokens {
            state.refresh_tokens.remove(token);
        }
        Ok(self.issue(&mut state, &grant, self.profile.rotates_tokens))
    }

    fn revoke(&self, token: &str) -> Value {
        let mut state = self.state();
        if let Some(revoked) = state.refresh_tokens.remove(token)
            && self.profile.revocation == Revocation::AllTokensOfUser
        {
            state.refresh_tokens.retain(|_, grant| grant.subject != revoked.subject);
            state.consenting_subjects.remove(&revoked.subject);
        }
        json!({})
    }

    fn user_info(&self, token: &str) -> Result<Value, Failure> {
        let state = self.state();
        if let Some(failure) = state.user_info_failure {
            return Err(failure);
        }
        let grant = state.access_tokens.get(token).filter(|grant| state.users.contains_key(&grant.subject));
        let mut claims = self.claims(&state, grant.ok_or(failure(401, "invalid_token"))?, Place::UserInfo);
        (self.profile.dialect)(Document::UserInfo, &mut claims);
        Ok(claims)
    }

    fn issue(&self, state: &mut State, grant: &Grant, has_refresh_token: bool) -> Value {
        let mut claims = self.claims(state, grant, Place::IdToken);
        claims["iss"] = self.issuer.as_str().into();
        claims["aud"] = "chat".into();
        claims["exp"] = (get_current_timestamp() + 3600).into();
        claims["nonce"] = grant.request["nonce"].as_str().into();
        // Without `max_age`, the provider reuses an earlier authentication.
        let age = if grant.request.contains_key("max_age") { 0 } else { 3600 };
        claims["auth_time"] = (get_current_timestamp() - age).into();
        (self.profile.dialect)(Document::IdToken, &mut claims);
        let id_token = jsonwebtoken::encode(&Header::new(Algorithm::ES256), &claims, &self.key).unwrap();
        let access_token = state.new_token();
        let mut tokens = json!({"access_token": access_token, "token_type": "Bearer", "id_token": id_token});
        state.access_tokens.insert(access_token, grant.clone());
        if has_refresh_token {
            let refresh_token = state.new_token();
            tokens["refresh_token"] = refresh_token.as_str().into();
            state.refresh_tokens.insert(refresh_token, grant.clone());
        }
        (self.profile.dialect)(Document::Tokens, &mut tokens);
        tokens
    }

    fn claims(&self, state: &State, grant: &Grant, place: Place) -> Value {
        let User { name, domain, groups } = &state.users[&grant.subject];
        let mut claims = json!({"sub": grant.subject});
        for &(claim, scope, places) in self.profile.claims {
            if !grant.has_scope(scope) || !places.contains(&place) {
                continue;
            }
            match claim {
                "groups" if groups.len() > self.profile.max_groups => {
                    claims["_claim_names"] = json!({"groups": "src1"});
                }
                "groups" if groups.is_empty() => {}
                "groups" => claims[claim] = json!(groups),
                "preferred_username" if !self.profile.username_has_domain => claims[claim] = json!(name),
                "preferred_username" | "email" => claims[claim] = json!(format!("{name}@{domain}")),
                "email_verified" => claims[claim] = json!(true),
                "hd" => claims[claim] = json!(domain),
                other => panic!("users have no claim {other}"),
            }
        }
        claims
    }
}

pub fn failure(status: u16, error: &'static str) -> Failure {
    Failure { status, error, retry_after: None }
}
