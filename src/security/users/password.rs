//! A password that a person has typed or saved, for a new user or for a client.

use std::path::Path;

use super::error::PasswordError;
use crate::security::secret::{Secret, read_secret};
use crate::text_file::decode;

pub(crate) const MAX_PASSWORD_BYTES: usize = 1024;

/// A password in UTF-8 that every protocol can carry. As in Kafka, it isn't normalized, and its spaces count.
#[derive(Debug, PartialEq)]
pub(crate) struct Password(Secret);

impl Password {
    pub(crate) fn new(text: &str) -> Result<Password, PasswordError> {
        let reason = match text {
            "" => "the password is empty".to_owned(),
            _ if text.len() > MAX_PASSWORD_BYTES => {
                format!("the password has more than {MAX_PASSWORD_BYTES} bytes")
            }
            _ if text.contains(['\0', '\n', '\r']) => {
                "the password has several lines, or a zero byte".to_owned()
            }
            _ => return Ok(Password(text.as_bytes().to_vec().into())),
        };
        Err(PasswordError::Invalid(reason))
    }

    /// Takes the only line of a text, as any editor saves it.
    pub(crate) fn of_line(text: &Secret) -> Result<Password, PasswordError> {
        let not_text = |_| PasswordError::Invalid("the password isn't text in UTF-8".to_owned());
        Password::new(decode(text.expose()).map_err(not_text)?.trim_end_matches(['\r', '\n']))
    }

    /// Reads the only line of a secret file.
    pub(crate) fn read(path: &Path) -> Result<Password, PasswordError> {
        Password::of_line(&read_secret(path)?)
            .map_err(|error| PasswordError::Invalid(format!("{}: {error}", path.display())))
    }

    pub(crate) fn expose(&self) -> &[u8] {
        self.0.expose()
    }
}
