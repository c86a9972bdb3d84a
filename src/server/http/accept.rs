//! Content negotiation: chooses the media type of a response by the `Accept` header.

use std::cmp::Reverse;

use hyper::HeaderMap;
use hyper::header::ACCEPT;

use super::request_error::RequestError;

pub(super) const JSON: &str = "application/json";
pub(super) const NDJSON: &str = "application/x-ndjson";
pub(super) const EVENTS: &str = "text/event-stream";
pub(super) const BYTES: &str = "application/octet-stream";
pub(super) const HTML: &str = "text/html";

/// The formats of a list of records.
pub(super) const LISTS: &[&str] = &[NDJSON, JSON, EVENTS];

/// Chooses the type that the client prefers. At equal quality, a type that it names beats one that only a wildcard
/// covers. The first of equals wins, and so does the first of all without a header.
pub(super) fn choose(
    headers: &HeaderMap,
    offered: &'static [&'static str],
) -> Result<&'static str, RequestError> {
    let ranges: Vec<Range<'_>> = ranges(headers).collect();
    let is_silent =
        headers.get_all(ACCEPT).iter().all(|field| field.as_bytes().trim_ascii().is_empty());
    let ranked = offered.iter().filter_map(|&media_type| {
        let rank = if is_silent { Rank::default() } else { rank(media_type, &ranges)? };
        Some((media_type, rank))
    });
    let best = ranked.min_by_key(|(_, rank)| Reverse(*rank));
    best.map(|(media_type, _)| media_type).ok_or(RequestError::NotAcceptable { offered })
}

/// Whether the client is a browser that shows the response to a person: its header names web pages. So does the default
/// header of Java's own client, but it also names GIF images, which no browser does.
pub(super) fn is_browser(headers: &HeaderMap) -> bool {
    let names = |media_type| {
        ranges(headers).any(|range| range.closeness(media_type) == 3 && range.quality > 0)
    };
    names(HTML) && !names("image/gif")
}

fn ranges(headers: &HeaderMap) -> impl Iterator<Item = Range<'_>> {
    let fields = headers.get_all(ACCEPT).iter().filter_map(|field| field.to_str().ok());
    fields.flat_map(|field| field.split(',')).filter_map(Range::parse)
}

/// One media range of an `Accept` header.
struct Range<'a> {
    media_type: &'a str,
    /// How much the client prefers this range, in thousandths.
    quality: u32,
}

impl<'a> Range<'a> {
    fn parse(text: &'a str) -> Option<Range<'a>> {
        let mut parts = text.split(';').map(str::trim);
        let media_type = parts.next().filter(|media_type| media_type.contains('/'))?;
        let quality = parts
            .filter_map(|part| part.split_once('='))
            .find(|(name, _)| name.trim().eq_ignore_ascii_case("q"));
        let quality: f32 = match quality {
            Some((_, quality)) => quality.trim().parse().ok()?,
            None => 1.0,
        };
        // The cast turns NaN into 0.
        let quality = (quality.clamp(0.0, 1.0) * 1000.0) as u32;
        Some(Range { media_type, quality })
    }

    /// How closely this matches a type: 0 not at all, 1 as `*/*`, 2 as `text/*`, 3 exactly.
    fn closeness(&self, media_type: &str) -> u32 {
        let kind = media_type.split('/').next().unwrap_or_default();
        match self.media_type.strip_suffix("/*") {
            _ if self.media_type.eq_ignore_ascii_case(media_type) => 3,
            Some("*") => 1,
            Some(own) if own.eq_ignore_ascii_case(kind) => 2,
            _ => 0,
        }
    }
}

/// How much a client wants a type. The quality counts first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    quality: u32,
    closeness: u32,
}

/// The rank of a type, from the range that matches it most closely. `None` if the client doesn't take the type.
fn rank(media_type: &str, ranges: &[Range<'_>]) -> Option<Rank> {
    let fitting = ranges.iter().map(|range| (range.closeness(media_type), range.quality));
    let (closeness, quality) = fitting.max()?;
    (closeness > 0 && quality > 0).then_some(Rank { quality, closeness })
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    fn chosen(accept: &[&'static str]) -> Option<&'static str> {
        let mut headers = HeaderMap::new();
        for field in accept {
            headers.append(ACCEPT, HeaderValue::from_static(field));
        }
        choose(&headers, &[NDJSON, JSON, EVENTS]).ok()
    }

    #[test]
    fn the_client_chooses_and_the_first_is_the_default() {
        for (accept, expected) in [
            (&[][..], NDJSON),
            (&[""], NDJSON),
            (&["*/*"], NDJSON),
            (&["application/json"], JSON),
            (&["Application/JSON ; charset=utf-8"], JSON),
            (&["text/*"], EVENTS),
            (&["text/html, application/json;q=0.9, */*;q=0.8"], JSON),
            (&["text/html", "*/*;q=0.1"], NDJSON),
            (&["application/*, application/x-ndjson;q=0"], JSON),
            (&["application/json;q=0.5, text/event-stream;Q=0.7"], EVENTS),
            (&["application/json, text/plain, */*"], JSON),
            (&["*/*, text/event-stream"], EVENTS),
            (&["application/*, application/json"], JSON),
            (&["application/json;q=0.9, */*"], NDJSON),
            (&["application/json, application/x-ndjson"], NDJSON),
        ] {
            assert_eq!(chosen(accept), Some(expected), "{accept:?}");
        }
    }

    #[test]
    fn nothing_is_chosen_from_what_the_client_does_not_take() {
        for accept in ["text/html", "*/*;q=0", "nonsense", "application/json;q=0", "image/*"] {
            assert_eq!(chosen(&[accept]), None, "{accept}");
        }
    }
}
