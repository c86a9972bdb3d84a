//! Which tokens are accepted.

use std::path::PathBuf;
use std::time::Duration;

/// The longest token that is parsed.
pub(crate) const MAX_TOKEN_BYTES: usize = 8 * 1024;

/// The maximum leeway for clock skew between this machine and an issuer.
pub(crate) const MAX_LEEWAY: Duration = Duration::from_secs(30);

/// The default leeway for clock skew.
pub const DEFAULT_LEEWAY: Duration = MAX_LEEWAY;

/// Which tokens are accepted.
#[derive(Clone, Debug)]
pub struct TokenConfig {
    /// Files with keys: PEM public keys, JWKS files, secrets for HS256.
    pub key_files: Vec<PathBuf>,
    /// The audience that the `aud` of a token has to name. Without it, a token that names any is rejected.
    pub audience: Option<String>,
    /// The issuer that the `iss` of a token has to name. Without it, any issuer will do.
    pub issuer: Option<String>,
    /// How long after `exp`, and how long before `nbf`, a token is still accepted: at most 30 s.
    pub leeway: Duration,
}

impl Default for TokenConfig {
    fn default() -> TokenConfig {
        TokenConfig { key_files: Vec::new(), audience: None, issuer: None, leeway: DEFAULT_LEEWAY }
    }
}
