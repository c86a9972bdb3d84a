//! What a rejected caller is told, in every protocol.

use thiserror::Error;

use super::users::LoginError;
use crate::error::StableCode;

/// Any valid object is shorter. An invalid one may be very long, and a response may repeat it for each partition.
const MAX_OBJECT_BYTES: usize = 300;

/// The kind of credentials that a caller has sent. The hint depends only on this, so it reveals no reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CredentialKind {
    Missing,
    Password,
    Token,
    Certificate,
    /// Credentials that were valid when a stream began.
    Outdated,
}

/// The rejection of a request.
#[derive(Clone, Debug, Error)]
pub(crate) enum AccessError {
    #[error("not authenticated")]
    Unauthenticated(CredentialKind),
    #[error("permission denied: this request needs {needed}")]
    Denied {
        /// What would allow the request, such as "the permission `consume` on `orders`".
        needed: String,
    },
    /// Only stored rules or users could allow the request, and the node's copy of them may be out of date.
    #[error("this node can't confirm that its stored rules and users are current")]
    Untrusted,
}

/// The name of an object for a denial.
pub(super) fn quoted(object: &str) -> String {
    format!("`{}`", &object[..object.floor_char_boundary(MAX_OBJECT_BYTES)])
}

impl AccessError {
    pub(crate) const fn of_ended_session(reason: LoginError) -> AccessError {
        match reason {
            LoginError::Untrusted => AccessError::Untrusted,
            _ => AccessError::Unauthenticated(CredentialKind::Outdated),
        }
    }

    pub(crate) const fn code(&self) -> StableCode {
        match self {
            AccessError::Unauthenticated(_) => StableCode::Unauthenticated,
            AccessError::Denied { .. } => StableCode::PermissionDenied,
            AccessError::Untrusted => StableCode::AccessUnconfirmed,
        }
    }

    pub(crate) fn hint(&self) -> &'static str {
        match self {
            AccessError::Unauthenticated(sent) => sent.hint(),
            _ => self.code().row().hint,
        }
    }
}

impl CredentialKind {
    pub(crate) const fn hint(self) -> &'static str {
        match self {
            CredentialKind::Missing => {
                "send a password, as `Authorization: Basic …`, or a token, as `Authorization: Bearer …`, \
                 or use a client certificate"
            }
            CredentialKind::Password => {
                "check the user's name and the password; the server's log has the reason"
            }
            CredentialKind::Token => {
                "check that the token is for this server and hasn't expired; the server's log has the reason"
            }
            CredentialKind::Certificate => {
                "check the name and the expiry of the client certificate; the server's log has the reason"
            }
            CredentialKind::Outdated => {
                "the credentials have expired or were revoked: try again with current ones"
            }
        }
    }
}
