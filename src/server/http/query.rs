//! Parses the query of a request strictly: a misspelt parameter is an error that names it, rather than being ignored.

use axum::extract::Request;
use percent_encoding::percent_decode_str;

use super::request_error::RequestError;

/// The start of the paths that name a log.
pub(super) const NAMED_PREFIX: &str = "/v1/logs/";

/// The parameter that all of those paths have.
pub(super) const LOG_ID: &str = "log_id";

/// The parameters of a filter. They are any bytes, and `+` is a space in them, as HTML forms and most libraries write it.
const FREE_TEXT: [&str; 3] = ["key", "header", "grep"];

/// The only parameter that may be repeated.
const REPEATABLE: &str = "header";

/// The parameters: names and decoded values.
#[derive(Debug, Default)]
pub(super) struct Query(Vec<(&'static str, Vec<u8>)>);

impl Query {
    /// Parses a query that may have each of the `known` parameters once.
    ///
    /// Outside of a filter a `+` stands for itself, since times may contain one.
    pub(super) fn of(
        request: &Request,
        known: &'static [&'static str],
    ) -> Result<Query, RequestError> {
        let Some(query) = request.uri().query() else { return Ok(Query::default()) };
        let mut found = Vec::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = percent_decode_str(name).decode_utf8_lossy();
            let id = request.uri().path().starts_with(NAMED_PREFIX).then_some(&LOG_ID);
            let Some(name) = known.iter().chain(id).find(|known| **known == name) else {
                return Err(RequestError::UnknownParameter { name: name.into_owned(), known });
            };
            if *name != REPEATABLE && found.iter().any(|(other, _)| other == name) {
                return Err(bad_parameter(name, "is given twice"));
            }
            let value = value.replace('+', if FREE_TEXT.contains(name) { " " } else { "+" });
            found.push((*name, percent_decode_str(&value).collect()));
        }
        Ok(Query(found))
    }

    /// The value of a parameter, parsed by `parse`; `None` if the query doesn't have it.
    pub(super) fn get<T>(
        &self,
        name: &'static str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, RequestError> {
        let Some(value) = self.bytes(name).next() else { return Ok(None) };
        let text = str::from_utf8(value).map_err(|_| bad_parameter(name, "is not UTF-8"))?;
        parse(text).map(Some).map_err(|reason| RequestError::BadParameter { name, reason })
    }

    /// Whether a parameter is there and `true`.
    pub(super) fn flag(&self, name: &'static str) -> Result<bool, RequestError> {
        let truth = |text: &str| {
            text.parse::<bool>().map_err(|_| format!("`{text}` is neither true nor false"))
        };
        Ok(self.get(name, truth)?.unwrap_or(false))
    }

    /// All values of a parameter.
    pub(super) fn bytes(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        self.0.iter().filter(move |(known, _)| *known == name).map(|(_, value)| &**value)
    }
}

pub(super) fn bad_parameter(name: &'static str, reason: &str) -> RequestError {
    RequestError::BadParameter { name, reason: reason.to_owned() }
}

/// Decodes a segment of a path, which is the value of the parameter `name`.
pub(super) fn decode_segment(name: &'static str, segment: &str) -> Result<String, RequestError> {
    let text = percent_decode_str(segment).decode_utf8();
    Ok(text.map_err(|_| bad_parameter(name, "is not UTF-8"))?.into_owned())
}

/// Parses a number that consists of digits only.
pub(super) fn number(text: &str) -> Result<u64, String> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let number = digits.then(|| text.parse().ok()).flatten();
    number.ok_or_else(|| format!("`{text}` is not a number from 0 to {}", u64::MAX))
}

/// Parses a number of at least 1.
pub(super) fn positive(text: &str) -> Result<u64, String> {
    match number(text)? {
        0 => Err("must be at least 1".to_owned()),
        number => Ok(number),
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    const KNOWN: &[&str] = &["offset", "limit"];

    fn query(uri: &str) -> Result<Query, String> {
        let request = Request::get(uri).body(Body::empty()).expect("a request");
        Query::of(&request, KNOWN).map_err(|error| error.to_string())
    }

    #[test]
    fn values_are_decoded_and_plus_is_itself() {
        let query = query("/?limit=%35&&offset=@2026-11-24T02:00:00%2B01:00+").expect("a query");
        assert!(matches!(query.get("limit", positive), Ok(Some(5))));
        let offset = query.get("offset", |text| Ok(text.to_owned()));
        assert_eq!(offset.ok().flatten().as_deref(), Some("@2026-11-24T02:00:00+01:00+"));
        assert!(matches!(Query::default().get("limit", positive), Ok(None)));
    }

    #[test]
    fn an_invalid_parameter_is_named() {
        for (uri, said) in [
            ("/?ofset=1", "no parameter `ofset`"),
            ("/?Limit=1", "no parameter `Limit`"),
            ("/?limit=1&limit=1", "`limit`: is given twice"),
        ] {
            let error = query(uri).expect_err(uri);
            assert!(error.contains(said), "{uri}: {error}");
        }
        for bad in [
            "/?limit",
            "/?limit=",
            "/?limit=0",
            "/?limit=-1",
            "/?limit=+1",
            "/?limit=1e3",
            "/?limit=%FF",
        ] {
            assert!(query(bad).expect(bad).get("limit", positive).is_err(), "{bad}");
        }
    }
}
