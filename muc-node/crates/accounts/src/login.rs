//! Checks passwords: the SASL mechanisms SCRAM-SHA-256, SCRAM-SHA-1, PLAIN and ANONYMOUS, and the browser's login form.
//!
//! An account that does not exist goes through the same steps as one that does, with a salt that is derived from its
//! name. Replies are also padded in time, so neither their content nor their timing reveals which accounts exist.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use jid::BareJid;
use tokio::time::{Instant, sleep_until};
use warren_crds::password::{PBKDF2_ITERATIONS, SALT_BYTES};
use warren_gateway::account::sasl::{self, Challenge, ClientFirst, Plain};
use warren_gateway::{Login, SaslStep};
use warren_model::{ClientSettings, Guests, Secret};
use warren_os::clock;
use warren_store::accounts::{AccountKind, AccountRow, CredentialKind, CredentialRow};
use warren_xmpp::error::SaslCondition;

use super::credentials::{is_valid, token_hash};
use super::online::ANONYMOUS;
use super::scram::{self, Hash};
use super::throttle::Attempt;
use super::{Account, Accounts, Error, Result, address, check_active, guests, parse_name, random};

/// The shortest time that a SCRAM challenge takes. It exceeds the time to read an account.
const CHALLENGE_DELAY: Duration = Duration::from_millis(5);
/// The shortest time that a failure takes. It exceeds the time to hash and compare a password.
const FAILURE_DELAY: Duration = Duration::from_millis(200);
/// The precision of an app password's time of last use.
const USE_RECORD_INTERVAL: Duration = Duration::from_hours(1);

/// The account that a client claims to own.
pub(super) struct Claim {
    settings: Arc<ClientSettings>,
    name: String,
    from: IpAddr,
    /// `None` if the account does not exist.
    row: Option<AccountRow>,
    credentials: Vec<CredentialRow>,
    salt: Vec<u8>,
    iterations: u64,
}

fn attempt<'a>(name: &'a str, from: IpAddr, settings: &ClientSettings) -> Attempt<'a> {
    Attempt { name, from, failures_per_minute: settings.clients.limits.login_failures_per_minute }
}

impl Accounts {
    /// The SASL mechanisms to offer, in order of preference. `secure` is whether a password may be sent in the clear.
    pub fn mechanisms(&self, secure: bool) -> Vec<&'static str> {
        let is_open = self.current_settings().is_ok_and(|settings| settings.clients.guests == Guests::Open);
        let optional = [secure.then_some("PLAIN"), is_open.then_some("ANONYMOUS")];
        ["SCRAM-SHA-256", "SCRAM-SHA-1"].into_iter().chain(optional.into_iter().flatten()).collect()
    }

    /// Starts a SASL exchange with one of the [`Self::mechanisms`].
    pub fn exchange(&self, mechanism: &str, from: IpAddr) -> Exchange {
        let state = match mechanism {
            "SCRAM-SHA-256" => Some(State::ScramFirst(Hash::Sha256)),
            "SCRAM-SHA-1" => Some(State::ScramFirst(Hash::Sha1)),
            "PLAIN" => Some(State::Plain),
            "ANONYMOUS" => Some(State::Anonymous),
            _ => None,
        };
        Exchange { accounts: self.clone(), from, state }
    }

    /// Checks the password of a local account. It accepts no app password or token, so that those cannot be turned into
    /// a browser session.
    pub async fn password_login(&self, username: &str, password: &str, from: IpAddr) -> Result<Account> {
        let earliest_failure = Instant::now() + FAILURE_DELAY;
        let result = async {
            let mut claim = self.claim(username, from).await?;
            claim.credentials.retain(|credential| credential.kind == CredentialKind::Password);
            let matched = self.find_password(&claim, password).await?;
            let (row, credential) = self.judge(&claim, matched)?;
            let account = Account::new(row, &claim.settings.clients);
            account.map(|account| Account { password_id: Some(credential.id), ..account })
        };
        let result = result.await;
        if result.is_err() {
            sleep_until(earliest_failure).await;
        }
        result
    }

    /// The SCRAM salt and iteration count of a generated account, which are also shown for one that does not exist.
    pub(super) async fn derived_salt(&self, name: &str) -> Result<(Vec<u8>, u64)> {
        Ok(salt_of(name, &Secret(self.site_key().await?)))
    }

    pub(super) async fn claim(&self, username: &str, from: IpAddr) -> Result<Claim> {
        let settings = self.settings().await?;
        let name = parse_name(username, &settings.clients).map_err(|_| Error::NotAuthorized)?;
        self.load_exemptions(from).await?;
        self.throttle().check(attempt(&name, from, &settings), clock::boot())?;
        let derived = self.derived_salt(&name).await?;
        let key = name.clone();
        let (row, mut credentials) = self.read(move |db| Ok((db.account(&key)?, db.credentials(&key)?))).await?;
        let now = clock::wall();
        credentials.retain(|credential| is_valid(credential, now));
        let (salt, iterations) = row.as_ref().map_or(derived, |row| (row.salt.clone(), row.iterations));
        Ok(Claim { settings, name, from, row, credentials, salt, iterations })
    }

    pub(super) async fn find_password<'a>(
        &self,
        claim: &'a Claim,
        password: &str,
    ) -> Result<Option<&'a CredentialRow>> {
        // A session token is random, so a fast hash protects it. Many browsers can then reconnect at once.
        let hash = token_hash(password);
        if let Some(session) = claim.credentials.iter().find(|session| session.token_hash.as_ref() == Some(&hash)) {
            return Ok(Some(session));
        }
        let Ok(password) = stringprep::saslprep(password).map(String::from) else { return Ok(None) };
        let (salt, iterations) = (claim.salt.clone(), claim.iterations);
        let (accounts, name, from, settings) = (self.clone(), claim.name.clone(), claim.from, claim.settings.clone());
        let keys = self.0.hashers.run(move |()| {
            // One address can queue thousands of attempts before its first one fails. They must not delay other logins.
            let admitted = accounts.throttle().check(attempt(&name, from, &settings), clock::boot());
            admitted.map(|()| scram::derive(&password, &salt, iterations))
        });
        let keys = keys.await??;
        Ok(claim.credentials.iter().find(|stored| verify_slices_are_equal(&stored.scram_keys, &keys).is_ok()))
    }

    /// Decides the attempt. Only a client that knows a password learns that the account is disabled.
    fn judge<'a>(
        &self,
        claim: &'a Claim,
        matched: Option<&'a CredentialRow>,
    ) -> Result<(&'a AccountRow, &'a CredentialRow)> {
        let Claim { settings, name, from, .. } = claim;
        self.throttle().record(attempt(name, *from, settings), matched.is_some(), clock::boot())?;
        let (Some(row), Some(credential)) = (&claim.row, matched) else {
            // The name is logged only if the account exists, because users sometimes type a password in its place.
            tracing::info!(account = claim.row.as_ref().map(|row| &row.name), %from, "a login failed");
            return Err(Error::NotAuthorized);
        };
        self.0.logged_in.notify_one();
        check_active(row, &settings.clients, clock::wall())?;
        Ok((row, credential))
    }

    async fn log_in(&self, claim: &Claim, matched: Option<&CredentialRow>) -> Result<Login> {
        let (row, credential) = self.judge(claim, matched)?;
        let (account, id) = (address(&row.name, &claim.settings.clients)?, credential.id);
        self.watch(&account, id, claim.settings.clients.login_timeout).await?;
        self.relist(&account).await;
        let now = clock::wall();
        if credential.kind == CredentialKind::AppPassword
            && credential.last_used_at.is_none_or(|at| now.since(at) >= USE_RECORD_INTERVAL)
        {
            // A store that is full must not prevent logins. The failure is logged.
            drop(self.write(move |tx| Ok(tx.record_use(id, now)?)).await);
        }
        Ok(Login { account, credential: id, guest: row.kind == AccountKind::Guest, room: row.room.clone() })
    }
}

/// See [`Accounts::derived_salt`].
pub(super) fn salt_of(name: &str, site_key: &Secret) -> (Vec<u8>, u64) {
    let key = hmac::Key::new(hmac::HMAC_SHA256, &site_key.0);
    let salt = hmac::sign(&key, format!("SCRAM salt of {name}").as_bytes());
    (salt.as_ref()[..SALT_BYTES].to_vec(), PBKDF2_ITERATIONS.get().into())
}

/// The server's side of one SASL exchange.
pub struct Exchange {
    accounts: Accounts,
    from: IpAddr,
    /// `None` after the exchange has ended.
    state: Option<State>,
}

enum State {
    Anonymous,
    Plain,
    ScramFirst(Hash),
    ScramFinal(Hash, Box<(Claim, Challenge)>),
}

impl Exchange {
    /// Handles the client's next message. `None` means that the client sent no initial response.
    pub async fn respond_to(&mut self, message: Option<&[u8]>) -> SaslStep {
        let started = Instant::now();
        let step = self.advance(message).await.unwrap_or_else(|error| {
            let condition = match &error {
                Error::Disabled(_) => SaslCondition::AccountDisabled,
                Error::Expired(_) => SaslCondition::CredentialsExpired,
                Error::Throttled(_) | Error::Unavailable(_) => SaslCondition::TemporaryAuthFailure,
                _ => SaslCondition::NotAuthorized,
            };
            SaslStep::Failure { condition, text: error.to_string() }
        });
        match &step {
            SaslStep::Challenge(_) => sleep_until(started + CHALLENGE_DELAY).await,
            SaslStep::Failure { .. } => sleep_until(started + FAILURE_DELAY).await,
            SaslStep::Success { .. } => {}
        }
        step
    }

    async fn advance(&mut self, message: Option<&[u8]>) -> Result<SaslStep> {
        let failure = |condition, text: &str| Ok(SaslStep::Failure { condition, text: text.to_owned() });
        let malformed = || failure(SaslCondition::MalformedRequest, "the SASL message is malformed");
        let wrong_identity = || failure(SaslCondition::InvalidAuthzid, "a user cannot act as another user");
        let accounts = &self.accounts;
        let (login, data) = match (self.state.take(), message) {
            (None, _) => return failure(SaslCondition::InvalidMechanism, "choose one of the offered mechanisms"),
            (Some(State::Anonymous), _) => {
                let settings = accounts.current_settings()?;
                guests::check_open(&settings.clients)?;
                accounts.throttle().admit_guest(self.from, clock::boot())?;
                let account = address(&guests::new_name()?, &settings.clients)?;
                (Login { account, credential: ANONYMOUS, guest: true, room: None }, Vec::new())
            }
            (state, None) => {
                self.state = state;
                return Ok(SaslStep::Challenge(Vec::new()));
            }
            (Some(State::Plain), Some(message)) => {
                let Some(plain) = Plain::parse(message) else { return malformed() };
                let claim = accounts.claim(plain.username, self.from).await?;
                if !is_own_identity(plain.authzid, &claim) {
                    return wrong_identity();
                }
                let matched = accounts.find_password(&claim, plain.password).await?;
                (accounts.log_in(&claim, matched).await?, Vec::new())
            }
            (Some(State::ScramFirst(hash)), Some(message)) => {
                let Some(first) = ClientFirst::parse(message) else { return malformed() };
                let claim = accounts.claim(&first.username, self.from).await?;
                if !is_own_identity(&first.authzid, &claim) {
                    return wrong_identity();
                }
                let challenge = first.challenge(&random::<18>()?, &claim.salt, claim.iterations);
                let step = SaslStep::Challenge(challenge.message.clone().into_bytes());
                self.state = Some(State::ScramFinal(hash, Box::new((claim, challenge))));
                return Ok(step);
            }
            (Some(State::ScramFinal(hash, pending)), Some(message)) => {
                let (claim, challenge) = *pending;
                let Some(proof) = challenge.parse_response(message) else { return malformed() };
                let (matched, data) = (claim.credentials.iter())
                    .find_map(|stored| {
                        let signature = scram::verify(hash, &stored.scram_keys, &proof)?;
                        Some((stored, sasl::server_final(signature.as_ref())))
                    })
                    .unzip();
                (accounts.log_in(&claim, matched).await?, data.unwrap_or_default())
            }
        };
        Ok(SaslStep::Success { login, data })
    }
}

fn is_own_identity(authzid: &str, claim: &Claim) -> bool {
    authzid.is_empty()
        || BareJid::new(authzid).is_ok_and(|jid| Ok(jid) == address(&claim.name, &claim.settings.clients))
}
