//! Tests of mutual authentication, certificate reloading and the connection limit over real sockets.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

mod authority;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use authority::Authority;
use futures::StreamExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use warren_tls::{ClientSide, Files, ServerSide};

const HOST: &str = "rooms-control.chat.svc";

/// Starts an echo server and returns its address.
async fn echo(security: ServerSide) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let mut incoming = Box::pin(security.incoming(listener, "test"));
        while let Some(io) = incoming.next().await {
            let mut io = io.unwrap();
            tokio::spawn(async move {
                let mut byte = [0];
                while io.read_exact(&mut byte).await.is_ok() && io.write_all(&byte).await.is_ok() {
                    io.flush().await.unwrap();
                }
            });
        }
    });
    addr
}

async fn call(addr: SocketAddr, side: &ClientSide) -> io::Result<u8> {
    let mut io = side.connect(addr).await?;
    io.write_all(b"x").await?;
    io.flush().await?;
    let mut byte = [0];
    tokio::time::timeout(Duration::from_secs(5), io.read_exact(&mut byte)).await.map_err(io::Error::other)??;
    // A TLS server responds to plaintext with an alert, so the echoed byte must be checked.
    if &byte == b"x" { Ok(byte[0]) } else { Err(io::Error::other("the echo does not match")) }
}

/// Advances the clock until both sides read their files again. The clock then runs again, because a paused one would
/// jump to the timeout of a handshake.
async fn skip_reload_interval() {
    tokio::time::pause();
    tokio::time::advance(Duration::from_millis(5500)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn plaintext_is_allowed_only_on_loopback() {
    for (addr, ok) in [("127.0.0.1:1", true), ("[::1]:1", true), ("10.0.0.1:1", false), ("0.0.0.0:1", false)] {
        let addr = addr.parse().unwrap();
        assert_eq!((ServerSide::plaintext(addr).is_ok(), ClientSide::plaintext(addr).is_ok()), (ok, ok), "{addr}");
    }
    let addr = echo(ServerSide::plaintext("127.0.0.1:1".parse().unwrap()).unwrap()).await;
    let side = ClientSide::plaintext(addr).unwrap();
    assert_eq!(call(addr, &side).await.unwrap(), b'x');
    let error = call("192.0.2.1:1".parse().unwrap(), &side).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::PermissionDenied, "{error}");
}

#[tokio::test]
async fn mutual_tls_authenticates_both_sides_and_reloads_certificates() {
    let (trusted_ca, other_ca) = (Authority::new(), Authority::new());
    let dirs: Vec<_> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    let node = trusted_ca.write(dirs[0].path(), HOST);
    let addr = echo(ServerSide::mutual(node.clone()).unwrap()).await;
    let caller = trusted_ca.write(dirs[1].path(), "caller");
    let mutual = |files: &Files, host: &str| ClientSide::mutual(files.clone(), host).unwrap();

    assert_eq!(call(addr, &mutual(&caller, HOST)).await.unwrap(), b'x');
    assert!(call(addr, &mutual(&caller, "other.chat.svc")).await.is_err(), "another host");
    assert!(call(addr, &ClientSide::plaintext(addr).unwrap()).await.is_err(), "no TLS");
    let mut untrusted = other_ca.write(dirs[2].path(), "caller");
    assert!(call(addr, &mutual(&untrusted, HOST)).await.is_err(), "untrusted server");
    untrusted.ca = caller.ca.clone();
    assert!(call(addr, &mutual(&untrusted, HOST)).await.is_err(), "untrusted client");
    let pem = [&caller.cert, &caller.key, &caller.ca].map(|path| std::fs::read(path).unwrap());
    assert!(call(addr, &ClientSide::from_pem(&pem[0], &pem[1], &pem[2], HOST).unwrap()).await.is_ok());
    let error = ClientSide::from_pem(b"", &pem[1], &pem[2], HOST).err().unwrap();
    assert!(error.to_string().contains("no certificate"), "{error}");
    let error = ServerSide::mutual(Files { key: dirs[0].path().join("none"), ..node.clone() }).err().unwrap();
    assert!(error.to_string().contains("none"), "{error}");

    // Both sides load new files without a restart. Invalid files leave the previous certificates in use.
    let long_lived = mutual(&caller, HOST);
    std::fs::write(&node.cert, "broken").unwrap();
    skip_reload_interval().await;
    assert!(call(addr, &long_lived).await.is_ok());
    other_ca.write(dirs[0].path(), HOST);
    other_ca.write(dirs[1].path(), "caller");
    untrusted = other_ca.write(dirs[2].path(), "caller");
    skip_reload_interval().await;
    assert!(call(addr, &mutual(&untrusted, HOST)).await.is_ok());
    assert!(call(addr, &long_lived).await.is_ok(), "the existing client loads the new files");
    assert!(call(addr, &ClientSide::from_pem(&pem[0], &pem[1], &pem[2], HOST).unwrap()).await.is_err());
}

#[tokio::test]
async fn close_handle_aborts_a_pending_read() {
    let addr = echo(ServerSide::plaintext("127.0.0.1:1".parse().unwrap()).unwrap()).await;
    let mut io = ClientSide::plaintext(addr).unwrap().connect(addr).await.unwrap();
    let handle = io.close_handle();
    let waiting = tokio::spawn(async move { io.read_u8().await });
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!waiting.is_finished());
    handle.close();
    let error = tokio::time::timeout(Duration::from_secs(5), waiting).await.unwrap().unwrap().unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionAborted);
}

#[tokio::test]
async fn silent_connections_do_not_block_new_clients() {
    let ca = Authority::new();
    let dirs = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let addr = echo(ServerSide::mutual(ca.write(dirs.0.path(), HOST)).unwrap()).await;
    let caller = ClientSide::mutual(ca.write(dirs.1.path(), "caller"), HOST).unwrap();
    let mut authenticated = caller.connect(addr).await.unwrap();

    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(TcpStream::connect(addr).await.unwrap());
    }
    assert_eq!(call(addr, &caller).await.unwrap(), b'x');
    // Only 128 handshakes may be pending, so the oldest of the connections that sent nothing were evicted.
    let mut evicted = 0;
    for socket in &mut silent {
        let read = tokio::time::timeout(Duration::from_millis(5), socket.read_u8()).await;
        evicted += usize::from(read.is_ok());
    }
    assert!((170..=175).contains(&evicted), "{evicted} of 300 were evicted");
    // An authenticated connection is never evicted.
    authenticated.write_all(b"x").await.unwrap();
    assert_eq!(authenticated.read_u8().await.unwrap(), b'x');
}
