//! The URL of a backup in a bucket: `s3://NAME/PREFIX`.

use std::fmt;

const SCHEME: &str = "s3://";

/// S3 takes keys of up to 1,024 bytes, and the names below the prefix need up to 87.
const MAX_PREFIX_BYTES: usize = 900;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BucketUrl {
    pub(super) name: String,
    /// Without a slash at either end. It may be empty.
    pub(super) prefix: String,
}

impl BucketUrl {
    /// Whether a text is meant to be such a URL.
    pub(crate) fn is_meant(text: &str) -> bool {
        text.get(..SCHEME.len()).is_some_and(|scheme| scheme.eq_ignore_ascii_case(SCHEME))
    }

    /// Parses a URL. The error never repeats the text, which may have a key in it.
    pub(crate) fn parse(text: &str) -> Result<BucketUrl, &'static str> {
        if !BucketUrl::is_meant(text) {
            return Err(
                "a bucket's URL has the form s3://NAME/PREFIX; the server's address goes into AWS_ENDPOINT_URL",
            );
        }
        let rest = text[SCHEME.len()..].trim_end_matches('/');
        if rest.contains(['@', '?', ':']) {
            return Err(
                "a bucket's URL has no keys, port or parameters: set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY \
                        and AWS_ENDPOINT_URL instead",
            );
        }
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-=".contains(&byte);
        let is_valid =
            |part: &str| !matches!(part, "" | "." | "..") && part.bytes().all(is_allowed);
        if !rest.split('/').all(is_valid) {
            return Err(
                "a bucket's name and each part of its prefix consist of one or more of A-Z a-z 0-9 . _ - =",
            );
        }
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if prefix.len() > MAX_PREFIX_BYTES {
            return Err("a bucket's prefix has at most 900 bytes");
        }
        Ok(BucketUrl { name: name.to_owned(), prefix: prefix.to_owned() })
    }
}

impl fmt::Display for BucketUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.prefix.is_empty() { "" } else { "/" };
        write!(f, "{SCHEME}{}{slash}{}", self.name, self.prefix)
    }
}
