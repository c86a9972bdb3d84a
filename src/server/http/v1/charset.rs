//! Checks that JSON and lines are in UTF-8. Text in another encoding is rejected, never misread.

use bytes::Bytes;

use super::super::request_error::RequestError;
use crate::text::byte_order_mark::without_mark;

const EXPECTED: &str = "it in UTF-8: `iconv -t UTF-8` converts a file, and PowerShell writes one with `Out-File -Encoding utf8`";

/// Checks the parameters of a Content-Type. They may name UTF-8 or ASCII, or no charset at all.
pub(super) fn check(parameters: &str) -> Result<(), RequestError> {
    let parameters = parameters.split(';').filter_map(|parameter| parameter.split_once('='));
    for (_, charset) in parameters.filter(|(name, _)| name.trim().eq_ignore_ascii_case("charset")) {
        let charset = charset.trim().trim_matches(['"', '\'']).trim();
        let plain = charset.to_ascii_lowercase().replace(['-', '_'], "");
        if !matches!(plain.as_str(), "" | "utf8" | "ascii" | "usascii") {
            return Err(not_utf8(format!("its charset is `{charset}`, but it must be UTF-8")));
        }
    }
    Ok(())
}

/// Removes the byte order mark, which some programs write at the start of a file in UTF-8. Rejects UTF-16.
pub(super) fn without_byte_order_mark(body: &Bytes) -> Result<Bytes, RequestError> {
    let text = without_mark(body)
        .map_err(|_| not_utf8("it is in UTF-16, but it must be UTF-8".to_owned()))?;
    Ok(body.slice_ref(text))
}

fn not_utf8(reason: String) -> RequestError {
    RequestError::UnsupportedMediaType { reason, expected: EXPECTED }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_has_many_spellings() {
        for parameters in [
            "",
            "charset=utf-8",
            " Charset = \"UTF-8\"",
            "charset=utf8; boundary=x",
            "charset='utf_8'",
            "charset=US-ASCII",
            "charset=",
            "charset",
            "version=1",
        ] {
            assert!(check(parameters).is_ok(), "{parameters}");
        }
        for parameters in ["charset=latin1", "a=b;charset=utf-16", "charset=utf-8;charset=koi8-r"] {
            assert!(check(parameters).is_err(), "{parameters}");
        }
    }

    #[test]
    fn a_byte_order_mark_is_removed_and_utf16_is_rejected() {
        let read = |body: &'static [u8]| without_byte_order_mark(&Bytes::from_static(body));
        assert_eq!(read(b"\xEF\xBB\xBF{}").ok().as_deref(), Some(&b"{}"[..]));
        assert_eq!(read(b"{}").ok().as_deref(), Some(&b"{}"[..]));
        assert_eq!(read(b"").ok().as_deref(), Some(&b""[..]));
        for body in [&b"\xFF\xFE{\0}\0"[..], b"\xFE\xFF\0{\0}", b"{\0}\0", b"\0{\0}"] {
            let error = without_byte_order_mark(&Bytes::copy_from_slice(body)).expect_err("UTF-16");
            assert!(error.to_string().contains("UTF-16"), "{error}");
        }
    }
}
