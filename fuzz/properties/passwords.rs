//! SCRAM's messages and the file of users: any bytes parse without a panic, and what is accepted means what it says.

#[cfg(feature = "program")]
use crate::security::syntax;
use crate::text_file::decode;

#[cfg(not(feature = "program"))]
#[allow(dead_code, unreachable_pub, reason = "the server isn't built")]
#[path = "../../src/security/subject.rs"]
mod subject;
#[cfg(not(feature = "program"))]
#[allow(dead_code, reason = "the server isn't built")]
#[path = "../../src/security/syntax/mod.rs"]
mod syntax;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use syntax::scram::{ClientFinal, ClientFirst, ServerFirst};
use syntax::users_file::{UsersFile, check_user_name};

/// Takes `bytes` as each message of an exchange. The signed parts have to be the message's own bytes, and to contain
/// the name and the nonce that the other side acts on.
///
/// # Panics
/// A property doesn't hold.
pub fn scram(bytes: &[u8]) {
    if let Ok(ClientFirst { header, bare, name, nonce }) = ClientFirst::parse(bytes) {
        assert_eq!([header, bare].concat().as_bytes(), bytes);
        let escaped = name.replace('=', "=3D").replace(',', "=2C");
        assert!(format!("{bare},").starts_with(&format!("n={escaped},r={nonce},")));
        assert!([",,".to_owned(), format!(",a={escaped},")].contains(&header[1..].to_owned()));
        assert!(!name.is_empty() && !nonce.is_empty() && !nonce.contains(','));
    }
    if let Ok(ServerFirst { message, nonce, salt, .. }) = ServerFirst::parse(bytes) {
        assert_eq!(message.as_bytes(), bytes);
        assert!(message.starts_with(&format!("r={nonce},s={},i=", STANDARD.encode(salt))));
    }
    if let Ok(ClientFinal { without_proof, header, nonce, proof }) = ClientFinal::parse(bytes) {
        assert_eq!(format!("{without_proof},p={}", STANDARD.encode(proof)).as_bytes(), bytes);
        let start = format!("c={},r={nonce},", STANDARD.encode(header));
        assert!(format!("{without_proof},").starts_with(&start));
    }
}

/// Takes `bytes` as a file of users. Writing the file again changes nothing, and removing a user affects no other.
///
/// # Panics
/// A property doesn't hold.
pub fn users_file(bytes: &[u8]) {
    let Ok(Ok(mut file)) = decode(bytes).map(|text| UsersFile::parse(&text)) else { return };
    let written = |file: &UsersFile| UsersFile::parse(&file.to_text()).expect("a valid file");
    assert!(written(&file) == file);
    let users = Vec::from_iter(file.users().cloned());
    for (index, user) in users.iter().enumerate() {
        assert_eq!(check_user_name(&user.name), Ok(()));
        assert!(file.remove(&user.name) && !file.remove(&user.name));
        assert!(written(&file).users().eq(&users[index + 1..]));
    }
}
