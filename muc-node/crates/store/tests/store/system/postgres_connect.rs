//! Connection strings, TLS and failover against a real server, compared with psql.
#![allow(clippy::disallowed_methods, reason = "these tests wait for a real server")]

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use warren_store::{Backend, Postgres, PostgresOptions, StoreError};
use warren_test_postgres::{Durability, Server};

/// Runs a shell script in `dir`.
fn sh(dir: &Path, script: &str) {
    let output = Command::new("sh").args(["-ec", script]).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Makes the server reread its configuration and certificates.
fn reload(server: &Server) {
    let loaded_at = || server.sql("postgres", "SELECT pg_conf_load_time()").unwrap();
    let before = loaded_at();
    server.sql("postgres", "SELECT pg_reload_conf()").unwrap();
    let deadline = Instant::now() + Duration::from_mins(1);
    while loaded_at() == before {
        assert!(Instant::now() < deadline, "the server did not reload");
        sleep(Duration::from_millis(20));
    }
}

/// Asserts that psql and Warren both connect with `dsn`, or both fail, as `connects` specifies. Returns Warren's error
/// text, which is empty on success.
fn check(dsn: &str, connects: bool) -> String {
    let psql = Command::new("psql").args(["-Xw", "-d", dsn, "-c", "SELECT 1"]).output().unwrap();
    assert_eq!(psql.status.success(), connects, "psql, {dsn}: {}", String::from_utf8_lossy(&psql.stderr));
    // Transient failures are retried until this timeout, so keep it short where a failure is expected.
    let connect = Duration::from_millis(if connects { 20_000 } else { 1 });
    let error = Postgres::open(dsn, PostgresOptions { connect_timeout: connect, ..PostgresOptions::default() }).err();
    assert_eq!(error.is_none(), connects, "{dsn}: {error:?}");
    error.map_or_default(|error| error.to_string())
}

#[test]
fn connection_strings_and_certificates_work_as_in_psql() {
    let server = Server::start(Durability::Memory).unwrap();
    let dir = server.tls().unwrap().root.parent().unwrap();
    let (at, port) = (dir.display(), server.addr().port());
    let url = |credentials: &str, query: &str| {
        format!("postgres://{credentials}@localhost:{port}/postgres?connect_timeout=20&{query}")
    };
    let full = |root: &str| url("warren", &format!("sslmode=verify-full&sslrootcert={at}/{root}"));

    // Create certificates as the PostgreSQL manual describes. OpenSSL before 3.2 writes the CA-signed ones as X.509 v1.
    sh(
        dir,
        "openssl req -new -x509 -nodes -subj /CN=localhost -keyout self.key -out self.crt
         echo basicConstraints=CA:true > ca.ext
         for name in ca middle localhost certuser; do
             openssl req -new -nodes -subj /CN=$name -key self.key -out $name.csr
         done
         openssl genrsa -out ca.key; openssl genrsa -out middle.key
         openssl x509 -req -in ca.csr -extfile ca.ext -signkey ca.key -out ca.crt
         openssl req -new -subj /CN=middle -key middle.key -out middle.csr
         openssl x509 -req -in middle.csr -extfile ca.ext -CA ca.crt -CAkey ca.key -out middle.crt
         openssl x509 -req -in localhost.csr -CA middle.crt -CAkey middle.key -out leaf.crt
         openssl x509 -req -in certuser.csr -CA ca.crt -CAkey ca.key -out client.crt
         echo 'localhost:*:*:pwuser:Ab?tail' > pgpass; chmod 600 pgpass self.key; chmod 644 ca.crt
         cat self.crt > server.crt; cat self.key > server.key",
    );
    let roles = "CREATE ROLE pwuser SUPERUSER LOGIN PASSWORD 'Ab?tail'; CREATE ROLE certuser SUPERUSER LOGIN; \
                 CREATE ROLE tlsuser SUPERUSER LOGIN; CREATE ROLE plainuser SUPERUSER LOGIN";
    server.sql("postgres", roles).unwrap();
    server.sql("postgres", &format!("ALTER SYSTEM SET ssl_ca_file = '{at}/ca.crt'")).unwrap();
    let rules = "local all warren trust\nhost all warren 127.0.0.1/32 trust\nhost all pwuser 127.0.0.1/32 scram-sha-256\n\
                 hostssl all certuser 127.0.0.1/32 cert\nhostssl all tlsuser 127.0.0.1/32 trust\n\
                 hostnossl all plainuser 127.0.0.1/32 trust\n";
    fs::write(dir.join("data/pg_hba.conf"), rules).unwrap();
    reload(&server);

    check(&url("pwuser:Ab?tail", "target_session_attrs=primary&gssencmode=disable&client_encoding=UTF8"), true);
    check(&url("pwuser:Ab?tail", "channel_binding=require"), true);
    check(&url("pwuser", &format!("passfile={at}/pgpass")), true);
    let error = check(&url("pwuser:Ab?wrong", ""), false);
    assert!(error.contains("password authentication failed") && !error.contains("pwuser"), "{error}");
    let error = check(&url("pwuser", ""), false);
    assert!(error.contains("PGPASSWORD"), "{error}");
    check(&url("tlsuser", "sslmode=allow"), true);
    check(&url("plainuser", "sslmode=prefer"), true);
    check(&url("plainuser", "sslmode=require"), false);
    check(&format!("host={at} port={port} user=warren dbname=postgres sslmode=require"), true);
    check(&format!("hostaddr=127.0.0.1 port={port} user=warren dbname=postgres sslmode=require"), true);
    check(&url("certuser", &format!("sslcert={at}/client.crt&sslkey={at}/self.key")), true);
    check(&full("self.crt"), true);
    check(&full("ca.crt"), false);

    sh(dir, "cat leaf.crt middle.crt > server.crt");
    reload(&server);
    check(&url("warren", "sslmode=require"), true);
    check(&full("ca.crt"), true);
    check(&(full("ca.crt") + "&ssl_max_protocol_version=TLSv1.2"), true);
    let error = check(&full("self.crt"), false);
    assert!(error.contains("set sslrootcert"), "{error}");
    let error = check(&full("ca.crt").replace("@localhost", "@127.0.0.1"), false);
    assert!(error.contains("the certificate is for"), "{error}");
    check(&url("warren", "sslmode=verify-full"), false);
}

#[test]
fn a_host_that_hangs_is_skipped_and_later_connections_start_with_the_working_one() {
    let server = Server::shared();
    // The kernel completes the TCP handshake, but nothing ever responds.
    let hung = TcpListener::bind("127.0.0.1:0").unwrap();
    let hosts = format!("{},{}", hung.local_addr().unwrap(), server.addr());
    let url = server.database_url().unwrap().replace(&server.addr().to_string(), &hosts);

    let store = Postgres::open(&url, PostgresOptions::default()).unwrap();
    store.reader().unwrap().objects().unwrap();

    hung.set_nonblocking(true).unwrap();
    assert_eq!(hung.incoming().map_while(Result::ok).count(), 1);
}

#[test]
fn read_only_host_is_skipped_or_awaited() {
    let standby = Server::start(Durability::Memory).unwrap();
    let primary = Server::shared();
    for server in [&standby, primary] {
        server.sql("postgres", "CREATE DATABASE replicated").unwrap();
    }
    standby.sql("postgres", "ALTER DATABASE replicated SET default_transaction_read_only = on").unwrap();
    let both = format!("postgres://warren@{},{}/replicated?sslmode=disable", standby.addr(), primary.addr());
    Postgres::open(&both, PostgresOptions::default()).unwrap();
    let error = Postgres::open(&standby.dsn("replicated"), PostgresOptions::default()).unwrap_err();
    assert!(
        matches!(&error, StoreError::Unreachable { transient: true, why, .. } if why.contains("writes")),
        "{error}"
    );
}
