//! The value of `--http-origin`: a web page's scheme, host and port, as a browser writes them in `Origin`.

/// Parses an origin and writes it as browsers do: in lower case, without a slash at the end, and without the default
/// port.
pub(super) fn parse_origin(text: &str) -> Result<String, String> {
    let plain = text.trim().to_ascii_lowercase();
    let Some((scheme, rest)) = plain.split_once("://") else {
        return Err(match plain.as_str() {
            "*" => "every page could read and write the log: name each one, such as https://app.example.com".into(),
            "null" => "`null` stands for many pages, even strange ones: serve the page from a host, and name that".into(),
            _ => format!("`{text}` has no scheme: use https://{plain} or http://{plain}"),
        });
    };
    if rest.contains([',', ' ']) {
        return Err(format!("`{text}` is more than one: use --http-origin once for each"));
    }
    let host = rest.strip_suffix('/').unwrap_or(rest);
    if let Some((host, _)) = host.split_once(['/', '?', '#']) {
        return Err(format!("`{text}` is more than an origin: use {scheme}://{host}"));
    }
    if !is_scheme(scheme) || !is_host_and_port(host) {
        return Err(format!(
            "`{text}` is not an origin: use a scheme, a host and maybe a port, such as https://app.example.com:8443"
        ));
    }
    let implied = match scheme {
        "https" => ":443",
        "http" => ":80",
        _ => "",
    };
    Ok(format!("{scheme}://{}", host.strip_suffix(implied).unwrap_or(host)))
}

/// Whether this can be a scheme. Browser extensions have schemes of their own, so all are accepted.
fn is_scheme(scheme: &str) -> bool {
    let is_of_a_scheme = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte);
    scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.bytes().all(is_of_a_scheme)
}

/// Whether this is a host, with a port or without.
pub(super) fn is_host_and_port(text: &str) -> bool {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    };
    let is_of_a_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => !host.is_empty() && host.bytes().all(is_of_a_name),
    };
    is_host && port.is_none_or(|port| port.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_written_as_browsers_do() {
        for (text, origin) in [
            ("https://app.example.com", "https://app.example.com"),
            ("HTTPS://App.Example.com:443/", "https://app.example.com"),
            ("http://localhost:3000", "http://localhost:3000"),
            ("http://127.0.0.1:80", "http://127.0.0.1"),
            ("http://[::1]:3000", "http://[::1]:3000"),
            ("chrome-extension://abcdef", "chrome-extension://abcdef"),
        ] {
            assert_eq!(parse_origin(text).as_deref(), Ok(origin), "{text}");
        }
    }

    #[test]
    fn what_is_no_origin_is_rejected_with_what_to_write() {
        for (text, said) in [
            ("app.example.com", "use https://app.example.com"),
            ("localhost:3000", "http://localhost:3000"),
            ("https://app.example.com/shop", "use https://app.example.com"),
            ("https://app.example.com?a", "use https://app.example.com"),
            ("*", "name each one"),
            ("null", "serve the page"),
            ("https://*.example.com", "is not an origin"),
            ("https://me@app.example.com", "is not an origin"),
            ("https://app.example.com:https", "is not an origin"),
            ("https://a,https://b", "more than one"),
            ("https://", "is not an origin"),
            ("://a", "is not an origin"),
            ("", "no scheme"),
        ] {
            let error = parse_origin(text).expect_err(text);
            assert!(error.contains(said), "{text}: {error}");
        }
    }
}
