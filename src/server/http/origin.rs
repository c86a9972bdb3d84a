//! Checks `Origin` and `Host`, to prevent cross-site request forgery (CSRF) and DNS rebinding.
//!
//! A browser sends some requests to any address that a page names, even on the user's own machine. It names the page's
//! origin in the header `Origin`. With DNS rebinding, a foreign page can have its own host name resolve to this server,
//! and then passes for a page of this server. But it can't change the host name that the browser sends in `Host`.

use std::net::{IpAddr, SocketAddr};

use axum::extract::Request;
use hyper::header::{HOST, HeaderValue, ORIGIN};
use hyper::http::uri::{Authority, Uri};

use super::request_error::RequestError;
use crate::server::ServerConfig;
use crate::server::addresses::host_name;

/// Among [`ServerConfig::http_names`], this turns the check of `Host` off.
const ANY_HOST: &str = "*";

/// The domains in which nobody can register a public name.
const PRIVATE_DOMAINS: [&str; 3] = ["svc", "local", "internal"];

/// The paths of health checks and metrics. Load balancers and scrapers send any name that they know the server by.
const PROBE_PATHS: [&str; 4] = ["/livez", "/startupz", "/readyz", "/metrics"];

/// The names that requests may have in `Host`.
#[derive(Clone, Debug)]
enum Hosts {
    /// A foreign page has no credentials, or the check is off.
    Any,
    /// Addresses, `localhost` and the configured names.
    Loopback,
    /// Also the server's own and advertised names, which are these, and all names that no public site can have.
    Network(Vec<String>),
}

/// The host names of this server, and the pages that may use it.
#[derive(Clone, Debug)]
pub(super) struct Origins {
    names: Vec<String>,
    /// Origins of other pages that may send requests and read the responses, as browsers write them.
    pages: Vec<String>,
    /// The host name that the server listens on. It is valid in `Host`, but doesn't allow pages from that host: other
    /// ports are other servers.
    host: String,
    /// Whether the server uses TLS. Pages that were loaded without TLS are then rejected unless they are in `pages`,
    /// since anybody on the network could have changed them.
    is_secure: bool,
    hosts: Hosts,
}

impl Origins {
    /// Creates the checks for a listener at `address`.
    pub(super) fn new(config: &ServerConfig, address: Option<SocketAddr>) -> Origins {
        let is_off = config.http_names.iter().any(|name| name == ANY_HOST);
        let hosts = if is_off || config.protection.demands_identity() {
            Hosts::Any
        } else if address.is_some_and(|address| address.ip().to_canonical().is_loopback()) {
            Hosts::Loopback
        } else {
            let advertised = config.advertised.iter().map(|it| without_port(it).to_owned());
            Hosts::Network(advertised.chain(host_name()).collect())
        };
        let entries = config.http_names.iter().filter(|name| *name != ANY_HOST).cloned();
        let (pages, names) = entries.partition(|entry| entry.contains("://"));
        Origins {
            names,
            pages,
            host: config.http_host.clone(),
            is_secure: config.protection.tls.is_some(),
            hosts,
        }
    }

    /// The same checks without that of `Host`.
    pub(super) fn for_any_host(self) -> Origins {
        Origins { hosts: Hosts::Any, ..self }
    }

    /// Rejects cross-site requests.
    pub(super) fn check(&self, request: &Request) -> Result<(), RequestError> {
        let host = || request.headers().get(HOST).map(HeaderValue::as_bytes);
        let target = request.uri().authority().map(|it| it.as_str().as_bytes()).or_else(host);
        // Browsers always name the host. A client that doesn't is no browser.
        if !matches!(self.hosts, Hosts::Any)
            && let Some(target) = target
            && !str::from_utf8(target).is_ok_and(|target| self.is_own_host(without_port(target)))
            && !PROBE_PATHS.contains(&request.uri().path())
        {
            return Err(RequestError::ForeignHost { host: text(target) });
        }
        for origin in request.headers().get_all(ORIGIN) {
            if !self.is_allowed(origin, target) {
                return Err(RequestError::ForeignOrigin { origin: text(origin.as_bytes()) });
            }
        }
        Ok(())
    }

    /// Whether any pages of other servers may send requests.
    pub(super) const fn has_pages(&self) -> bool {
        !self.names.is_empty() || !self.pages.is_empty()
    }

    /// The origin of a request, if it is an allowed page of another server.
    pub(super) fn page<'a>(&self, request: &'a Request) -> Option<&'a HeaderValue> {
        let origin = request.headers().get(ORIGIN)?;
        self.is_named(origin).then_some(origin)
    }

    /// Whether a page comes from this server, or is allowed by name. Pages of other servers on this machine are
    /// foreign.
    fn is_allowed(&self, origin: &HeaderValue, target: Option<&[u8]>) -> bool {
        let is_of_this_server = || {
            let (scheme, origin) = self.parse(origin)?;
            let default_port = if scheme == "https" { 443 } else { 80 };
            let port = |authority: &Authority| authority.port_u16().unwrap_or(default_port);
            let target = Authority::try_from(target?).ok()?;
            let is_same = target.host().eq_ignore_ascii_case(origin.host());
            Some(is_same && port(&target) == port(&origin))
        };
        self.is_named(origin) || is_of_this_server().unwrap_or(false)
    }

    /// Whether a page is one of `pages`, or comes from one of `names`, such as that of a proxy.
    fn is_named(&self, origin: &HeaderValue) -> bool {
        let is_of_a_name = || {
            let (_, origin) = self.parse(origin)?;
            let has_a_name = origin.port().is_none() && !is_localhost_or_an_address(origin.host());
            Some(has_a_name && self.names(origin.host()))
        };
        self.pages.iter().any(|page| page.as_bytes() == origin.as_bytes())
            || is_of_a_name().unwrap_or(false)
    }

    /// The scheme and the host of an origin. `None` if it isn't valid, or lacks the required TLS.
    fn parse(&self, origin: &HeaderValue) -> Option<(String, Authority)> {
        let uri = origin.to_str().ok()?.parse::<Uri>().ok()?;
        let scheme = uri.scheme_str()?;
        if self.is_secure && scheme != "https" {
            return None;
        }
        Some((scheme.to_owned(), uri.authority()?.clone()))
    }

    fn is_own_host(&self, host: &str) -> bool {
        let is_listener = !host.is_empty() && self.host.eq_ignore_ascii_case(host);
        if is_listener || is_localhost_or_an_address(host) || self.names(host) {
            return true;
        }
        let Hosts::Network(own) = &self.hosts else { return false };
        // A fully qualified name may end with a dot.
        let host = host.strip_suffix('.').unwrap_or(host);
        let is_private =
            |domain: &str| PRIVATE_DOMAINS.iter().any(|it| it.eq_ignore_ascii_case(domain));
        host.rsplit_once('.').is_none_or(|(_, domain)| is_private(domain))
            || own.iter().any(|name| name.trim_end_matches('.').eq_ignore_ascii_case(host))
    }

    fn names(&self, host: &str) -> bool {
        self.names.iter().any(|name| name.eq_ignore_ascii_case(host))
    }
}

fn without_port(authority: &str) -> &str {
    let before_digits = authority.trim_end_matches(|digit: char| digit.is_ascii_digit());
    before_digits.strip_suffix(':').unwrap_or(authority)
}

fn is_localhost_or_an_address(host: &str) -> bool {
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok()
}

fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value).into_owned()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    fn origins(address: &str) -> Origins {
        let http_names = vec!["log.example".to_owned(), "localhost".to_owned()];
        let http_host = "myhost".to_owned();
        let advertised = vec!["log.other:8400".to_owned()];
        let config =
            ServerConfig { http_names, http_host, advertised, ..ServerConfig::for_records_of(1) };
        Origins::new(&config, Some(address.parse().expect("an address")))
    }

    fn check(address: &str, host: &str, origin: Option<&str>) -> Result<(), RequestError> {
        check_by(&origins(address), host, origin)
    }

    fn check_by(origins: &Origins, host: &str, origin: Option<&str>) -> Result<(), RequestError> {
        let mut request = Request::builder().uri("/");
        if !host.is_empty() {
            request = request.header(HOST, host);
        }
        if let Some(origin) = origin {
            request = request.header(ORIGIN, origin);
        }
        origins.check(&request.body(Body::empty()).expect("a request"))
    }

    const LOOPBACK: &str = "127.0.0.1:8080";
    const PUBLIC: &str = "0.0.0.0:8080";

    #[test]
    fn on_a_loopback_address_requests_have_to_name_the_server() {
        for host in [
            "127.0.0.1:8080",
            "127.0.0.1",
            "[::1]:8080",
            "[::1]",
            "localhost:8080",
            "LOCALHOST",
            "log.example:80",
            "MyHost:8080",
            "",
        ] {
            check(LOOPBACK, host, None).expect(host);
        }
        for host in [
            "evil.example:8080",
            "localhost.evil.example",
            "127.0.0.1.evil.example",
            "localhost1",
            "localhost:80.evil.example",
            "evil.example:localhost",
            ":8080",
            "?",
        ] {
            let rejected = check(LOOPBACK, host, None).expect_err(host);
            assert!(matches!(rejected, RequestError::ForeignHost { .. }), "{rejected}");
            check("[::1]:8080", host, None).expect_err(host);
        }
    }

    #[test]
    fn on_other_addresses_the_server_also_knows_its_own_and_private_names() {
        for host in [
            "LOG.other:8080",
            "proglog:8080",
            "proglog.shop.svc",
            "proglog.shop.svc.cluster.local.:8080",
            "host.docker.INTERNAL",
        ] {
            check(PUBLIC, host, None).expect(host);
            check(LOOPBACK, host, None).expect_err(host);
        }
        for address in [PUBLIC, "10.0.0.5:8080"] {
            // This machine's name may have no dot, and would then pass anyway.
            let Hosts::Network(names) = origins(address).hosts else { panic!("{address}") };
            assert!(names.contains(&host_name().expect("a name")), "{address}: {names:?}");
        }
        for host in [
            "evil.example:8080",
            "evil.example.",
            "a.svc.evil.example",
            "evil.nonlocal",
            "a.log.other",
        ] {
            check(PUBLIC, host, None).expect_err(host);
        }
    }

    #[test]
    fn only_pages_of_the_server_may_send() {
        for (host, origin) in [
            ("127.0.0.1:8080", "http://127.0.0.1:8080"),
            ("localhost", "http://localhost:80"),
            ("log.other:443", "https://LOG.other"),
            ("10.0.0.1:8080", "https://log.example"),
        ] {
            check(PUBLIC, host, Some(origin)).expect(origin);
        }
        for (host, origin) in [
            ("127.0.0.1:8080", "http://evil.example"),
            ("127.0.0.1:8080", "http://127.0.0.1:3000"),
            ("127.0.0.1:8080", "http://localhost:8080"),
            ("127.0.0.1:8080", "http://localhost"),
            ("127.0.0.1:8080", "http://log.example:3000"),
            ("127.0.0.1:8080", "null"),
            ("127.0.0.1:8080", ""),
            ("log.other:80", "https://log.other"),
            ("myhost:8080", "http://myhost"),
            ("", "http://127.0.0.1:8080"),
        ] {
            let rejected = check(PUBLIC, host, Some(origin)).expect_err(origin);
            assert!(matches!(rejected, RequestError::ForeignOrigin { .. }), "{rejected}");
        }
    }

    #[test]
    fn a_page_that_is_named_may_send_from_anywhere() {
        let pages = vec!["http://localhost:3000".to_owned(), "https://app.example".to_owned()];
        let named = Origins { pages, is_secure: true, ..origins(LOOPBACK) };
        for origin in ["http://localhost:3000", "https://app.example"] {
            check_by(&named, "127.0.0.1:8080", Some(origin)).expect(origin);
            check_by(&named, "evil.example:8080", Some(origin))
                .expect_err("it names another server");
        }
        for origin in [
            "http://localhost:3001",
            "http://app.example",
            "https://app.example:8443",
            "https://app.example.evil.example",
            "https://other.app.example",
            "null",
        ] {
            check_by(&named, "127.0.0.1:8080", Some(origin)).expect_err(origin);
        }
    }

    #[test]
    fn a_server_with_tls_rejects_pages_without_it() {
        let secure = Origins { is_secure: true, ..origins(PUBLIC) };
        check_by(&secure, "log.other", Some("https://log.other")).expect("its own");
        for (host, origin) in [
            ("log.other", "http://log.other"),
            ("log.other:8443", "http://log.other:8443"),
            ("10.0.0.1:8443", "http://log.example"),
        ] {
            check_by(&secure, host, Some(origin)).expect_err(origin);
        }
    }

    #[test]
    fn the_name_in_the_uri_counts_before_that_in_the_header() {
        let request = Request::builder().uri("http://evil.example/").header(HOST, "127.0.0.1");
        let request = request.body(Body::empty()).expect("a request");
        let rejected = origins(LOOPBACK).check(&request).expect_err("it names another server");
        assert!(matches!(&rejected, RequestError::ForeignHost { host } if host == "evil.example"));
    }
}
