//! What a client sends with each call to authenticate: a bearer token, or a user's name and password.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use thiserror::Error;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::locks::Mutex;
use crate::security::syntax::users_file::check_user_name;
use crate::security::{FileError, Password, PasswordError, read_secret};
use crate::telemetry;
use crate::text_file::decode;

/// How long the contents of a file with a token or a password are cached.
const MAX_AGE: Duration = Duration::from_secs(1);

/// What authenticates the client: a bearer token, or a user's name and password. Cheap to clone. No message and no
/// `Debug` output shows it.
#[derive(Clone)]
pub struct Token(Arc<TokenSource>);

enum TokenSource {
    Fixed(AsciiMetadataValue),
    File { read: Box<ReadFile>, last: Mutex<FileToken> },
}

/// Reads a file again, and returns the header's value or the reason why there is none.
type ReadFile = dyn Fn() -> Result<AsciiMetadataValue, String> + Send + Sync + RefUnwindSafe;

/// The token that a file held when it was last read.
struct FileToken {
    value: AsciiMetadataValue,
    read_at: Instant,
}

/// Why a token can't be used.
#[derive(Debug, Error)]
pub enum BadToken {
    /// The file can't be read, or others can read it.
    #[error(transparent)]
    File(#[from] FileError),
    /// The text is empty, or has characters that no token has.
    #[error("not a token: a token is one word of letters, digits, `-`, `_` and `.`")]
    NoToken,
}

impl Token {
    /// Uses this token. White space around it is ignored.
    ///
    /// # Errors
    /// [`BadToken::NoToken`].
    pub fn fixed(token: &str) -> Result<Token, BadToken> {
        Ok(Token(Arc::new(TokenSource::Fixed(value(token)?))))
    }

    /// Uses the token in a file, which must be readable only by its owner. The file is reloaded while the client runs,
    /// so that the token can be rotated.
    ///
    /// # Errors
    /// [`BadToken`].
    pub fn file(path: &Path) -> Result<Token, BadToken> {
        let path = path.to_owned();
        Token::reloading(move || read(&path))
    }

    /// Logs in as a user of the server's `--users-file`.
    ///
    /// # Errors
    /// [`PasswordError::Invalid`].
    pub fn password(user: &str, password: &str) -> Result<Token, PasswordError> {
        Ok(Token(Arc::new(TokenSource::Fixed(basic(user, &Password::new(password)?)?))))
    }

    /// Like [`Token::password`], with the only line of a file as the password. The file must be readable only by its
    /// owner, and is reloaded while the client runs.
    ///
    /// # Errors
    /// [`PasswordError`].
    pub fn password_file(user: &str, path: &Path) -> Result<Token, PasswordError> {
        let user = user.to_owned();
        let path = path.to_owned();
        Token::reloading(move || basic(&user, &Password::read(&path)?))
    }

    fn reloading<E: fmt::Display>(
        read: impl Fn() -> Result<AsciiMetadataValue, E> + Send + Sync + RefUnwindSafe + 'static,
    ) -> Result<Token, E> {
        let last = Mutex::new(FileToken { value: read()?, read_at: Instant::now() });
        let read = Box::new(move || read().map_err(|error| error.to_string()));
        Ok(Token(Arc::new(TokenSource::File { read, last })))
    }

    /// Returns the value of the `authorization` header for a call that is made now.
    pub(crate) fn current(&self) -> AsciiMetadataValue {
        match &*self.0 {
            TokenSource::Fixed(value) => value.clone(),
            TokenSource::File { read, last } => {
                let mut last = last.lock();
                if last.read_at.elapsed() >= MAX_AGE {
                    last.read_at = Instant::now();
                    match read() {
                        Ok(value) => last.value = value,
                        Err(error) => {
                            tracing::warn!(%error, "the file can't be used; the old token or password is sent")
                        }
                    }
                }
                last.value.clone()
            }
        }
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

fn read(path: &Path) -> Result<AsciiMetadataValue, BadToken> {
    let secret = read_secret(path)?;
    let text = decode(secret.expose())
        .map_err(|reason| FileError::NotText { path: path.into(), reason: reason.to_string() })?;
    value(&text)
}

fn value(token: &str) -> Result<AsciiMetadataValue, BadToken> {
    let token = token.trim();
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    if token.is_empty() || !token.bytes().all(is_word) {
        return Err(BadToken::NoToken);
    }
    let value = AsciiMetadataValue::try_from(format!("Bearer {token}"));
    let mut value = value.map_err(|_| BadToken::NoToken)?;
    value.set_sensitive(true);
    Ok(value)
}

/// The header's value for Basic authentication (RFC 7617).
fn basic(user: &str, password: &Password) -> Result<AsciiMetadataValue, PasswordError> {
    check_user_name(user).map_err(PasswordError::Invalid)?;
    let encoded = STANDARD.encode([user.as_bytes(), b":", password.expose()].concat());
    let mut value: AsciiMetadataValue =
        format!("Basic {encoded}").parse().expect("base64 is ASCII");
    value.set_sensitive(true);
    Ok(value)
}

/// Adds the token and the caller's trace to the headers of each call, if there are any.
#[derive(Clone, Debug)]
pub(crate) struct CallHeaders(pub(super) Option<Token>);

impl Interceptor for CallHeaders {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("authorization", token.current());
        }
        telemetry::pass_on(request.metadata_mut().as_mut());
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_token_is_one_word() {
        assert_eq!(Token::fixed(" a.b-c_9\n").expect("a token").current(), "Bearer a.b-c_9");
        for bad in ["", " ", "a b", "a\nb", "Bearer a", "ä"] {
            assert!(Token::fixed(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_password_is_sent_as_rfc_7617_says() {
        let token = Token::password("test", "123\u{a3}").expect("a password");
        assert_eq!(token.current(), "Basic dGVzdDoxMjPCow==");
        assert!(token.current().is_sensitive());
        assert!(Token::password("a:b", "c").is_err() && Token::password("a", "").is_err());
    }

    #[test]
    fn a_file_that_others_can_read_is_rejected_and_no_output_shows_the_token() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("token");
        fs::write(&path, "a.b.c\n").expect("written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).expect("changed");
        assert!(matches!(Token::file(&path), Err(BadToken::File(_))));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("changed");
        let token = Token::file(&path).expect("a token");
        assert_eq!(token.current(), "Bearer a.b.c");
        assert!(!format!("{token:?} {:?}", token.current()).contains("a.b.c"));
        let utf16 = "\u{feff}a.b.c\r\n".encode_utf16().flat_map(u16::to_le_bytes);
        fs::write(&path, utf16.collect::<Vec<u8>>()).expect("written");
        assert_eq!(Token::file(&path).expect("a token").current(), "Bearer a.b.c");
    }
}
