//! Tests of the switch, and of the portable forms that do more than decline.

use std::io::ErrorKind;

/// Fails if a run that asks for the portable forms would test those for Linux.
#[test]
fn the_environment_chooses_the_forms_of_a_debug_build() {
    let is_asked = std::env::var("PROGLOG_PORTABLE").is_ok_and(|value| value == "1");
    let file = tempfile::tempfile().expect("a file");
    let allocated = super::allocate(&file, 4096).map_err(|error| error.kind());
    let has_futex = super::futex_wake(&0.into(), 1).is_ok();
    assert_eq!(has_futex, !(is_asked && cfg!(debug_assertions)));
    assert!(has_futex || allocated == Err(ErrorKind::Unsupported), "{allocated:?}");
}

#[test]
fn linux_accepts_a_writeback_of_a_file_and_of_nothing_else() {
    let file = tempfile::tempfile().expect("a file");
    super::linux::start_writeback(&file, 1 << 33..1 << 34).expect("started");
    let (_, pipe) = std::io::pipe().expect("a pipe");
    let pipe = std::os::fd::OwnedFd::from(pipe).into();
    let error = super::linux::start_writeback(&pipe, 0..1).expect_err("a pipe has no disk");
    assert_eq!(error.kind(), ErrorKind::NotSeekable);
}

#[test]
fn a_portable_sync_reports_its_failure() {
    super::portable::sync_data(&tempfile::tempfile().expect("a file")).expect("synced");
    let (_, pipe) = std::io::pipe().expect("a pipe");
    let pipe = std::os::fd::OwnedFd::from(pipe).into();
    super::portable::sync_data(&pipe).expect_err("a pipe can't be synced");
}

#[cfg(feature = "program")]
#[tokio::test]
async fn both_forms_see_a_hang_up_and_consume_nothing() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    for has_hung_up in [super::linux::has_hung_up, super::portable::has_hung_up] {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let mut client = TcpStream::connect(address).await.expect("connected");
        let (mut socket, _) = listener.accept().await.expect("accepted");
        assert!(!has_hung_up(&socket));

        client.write_u8(7).await.expect("sent");
        socket.peek(&mut [0]).await.expect("a byte");
        assert!(!has_hung_up(&socket));
        assert_eq!(socket.read_u8().await.expect("a byte"), 7);

        client.shutdown().await.expect("half-closed");
        assert_eq!(socket.peek(&mut [0]).await.expect("the end"), 0);
        assert!(has_hung_up(&socket));
    }
}
