//! Content negotiation for requests and responses (`k8s.io/apiserver/pkg/endpoints/handlers/negotiation`).

use crate::status::ApiError;

/// The media type of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Media {
    Json,
    Yaml,
}

impl Media {
    pub(crate) fn content_type(self) -> &'static str {
        match self {
            Media::Json => "application/json",
            Media::Yaml => "application/yaml",
        }
    }
}

/// The representation of objects in a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// The full object.
    Full,
    /// A table (`meta.k8s.io`, Table).
    Table,
    /// PartialObjectMetadata or PartialObjectMetadataList.
    Partial { list: bool },
}

/// The negotiated response format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Accept {
    pub(crate) media: Media,
    pub(crate) form: Form,
    /// The version of `meta.k8s.io`: `v1`, or `v1beta1` for older clients.
    pub(crate) meta_version: &'static str,
    pub(crate) pretty: bool,
}

impl Default for Accept {
    fn default() -> Self {
        Accept { media: Media::Json, form: Form::Full, meta_version: "v1", pretty: false }
    }
}

/// Maximum media ranges read from an `Accept` header. Real clients send a handful. Sorting is quadratic and can run for
/// unauthenticated requests, and a header of maximum size holds about 20,000 ranges.
const MAX_CLAUSES: usize = 64;

/// One media range of an `Accept` header.
#[derive(Debug)]
pub(crate) struct Clause<'a> {
    pub(crate) media: &'a str,
    params: Vec<(&'a str, &'a str)>,
    quality: f64,
}

impl Clause<'_> {
    /// Returns a parameter's value. The last occurrence wins.
    pub(crate) fn param(&self, name: &str) -> Option<&str> {
        self.params.iter().rev().find(|(candidate, _)| *candidate == name).map(|(_, value)| *value)
    }

    pub(crate) fn matches(&self, media: &str) -> bool {
        let matches_type = |range: &str| range.strip_suffix('*').is_some_and(|prefix| media.starts_with(prefix));
        self.media == media || self.media == "*/*" || (self.media.ends_with("/*") && matches_type(self.media))
    }

    /// Returns whether this clause sorts before `other`. This is not a strict order: each may precede the other.
    fn precedes(&self, other: &Clause<'_>) -> bool {
        let (kind, subtype) = self.media.split_once('/').unwrap_or_default();
        let (other_kind, other_subtype) = other.media.split_once('/').unwrap_or_default();
        self.quality > other.quality || (kind != "*" && other_kind == "*") || (subtype != "*" && other_subtype == "*")
    }
}

/// Returns whether the client accepts `media`. A missing header accepts everything.
pub(crate) fn accepts(header: Option<&str>, media: &str) -> bool {
    let Some(header) = header.filter(|text| !text.trim().is_empty()) else { return true };
    clauses(header).iter().any(|clause| clause.matches(media))
}

/// Parses the first [`MAX_CLAUSES`] media ranges of an `Accept` header, and sorts them like Kubernetes
/// (`github.com/munnerz/goautoneg`).
pub(crate) fn clauses(header: &str) -> Vec<Clause<'_>> {
    let mut clauses: Vec<Clause<'_>> = header.split(',').filter_map(clause).take(MAX_CLAUSES).collect();
    // The comparison is inconsistent, so use insertion sort to get the same order as Go.
    for next in 1..clauses.len() {
        let mut index = next;
        while index > 0 && clauses[index].precedes(&clauses[index - 1]) {
            clauses.swap(index, index - 1);
            index -= 1;
        }
    }
    clauses
}

fn clause(text: &str) -> Option<Clause<'_>> {
    let mut parts = text.trim_matches(' ').split(';');
    let media = match parts.next().unwrap_or_default().trim_matches(' ') {
        "*" => "*/*",
        media => media,
    };
    let (_, subtype) = media.split_once('/')?;
    if subtype.is_empty() || subtype.contains('/') {
        return None;
    }
    let mut clause = Clause { media, params: Vec::new(), quality: 1.0 };
    for (name, value) in parts.filter_map(|part| part.split_once('=')) {
        if value.is_empty() || value.contains('=') {
            continue;
        }
        match name.trim_matches(' ') {
            "q" => clause.quality = value.parse().unwrap_or_default(),
            name => clause.params.push((name, value.trim_matches(' '))),
        }
    }
    Some(clause)
}

/// The media types listed in 406 and 415 errors.
const MEDIA_TYPES: &str = "application/json, application/yaml, application/vnd.kubernetes.protobuf";
/// The media types listed in errors for watches.
const STREAM_TYPES: &str = "application/json;stream=watch, application/vnd.kubernetes.protobuf;stream=watch";
const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

/// The type of content that an endpoint returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentKind {
    /// API objects, which can be converted to Tables or PartialObjectMetadata.
    Objects,
    /// A document that has only one representation.
    Document,
}

/// Negotiates the response format, or fails with 406 (`negotiation.NegotiateOutputMediaType`).
pub(crate) fn accept(header: Option<&str>, content: ContentKind) -> Result<Accept, ApiError> {
    let Some(header) = header.filter(|text| !text.is_empty()) else { return Ok(Accept::default()) };
    for clause in clauses(header) {
        for media in [Media::Json, Media::Yaml] {
            if clause.matches(media.content_type())
                && let Some((form, meta_version)) = form(&clause, media, content)
            {
                let pretty = clause.param("pretty").is_some_and(|value| value == "1");
                return Ok(Accept { media, form, meta_version, pretty });
            }
        }
    }
    if clauses(header).iter().any(|clause| clause.media == PROTOBUF) {
        let message = "this server does not respond in protobuf; accept application/json or application/yaml";
        return Err(ApiError::new(406, "NotAcceptable", message));
    }
    Err(not_acceptable(MEDIA_TYPES))
}

/// Rejects a media type that cannot be streamed.
pub(crate) fn check_streams(accept: Accept) -> Result<(), ApiError> {
    if accept.media == Media::Json { Ok(()) } else { Err(not_acceptable(STREAM_TYPES)) }
}

fn not_acceptable(accepted: &str) -> ApiError {
    ApiError::new(406, "NotAcceptable", format!("only the following media types are accepted: {accepted}"))
}

/// Returns the representation that a clause requests, or `None` if it is unsupported.
fn form(clause: &Clause<'_>, media: Media, content: ContentKind) -> Option<(Form, &'static str)> {
    let streams = clause.param("stream").is_none_or(|value| value == "watch" && media == Media::Json);
    let version_matches = clause.param("sv").is_none_or(|value| value == "v1" && content == ContentKind::Objects);
    if !streams || !version_matches {
        return None;
    }
    let kind = clause.param("as");
    let group = clause.param("g");
    let version = clause.param("v");
    if kind.is_none() && group.is_none() && version.is_none() {
        return Some((Form::Full, "v1"));
    }
    if group != Some("meta.k8s.io") || content == ContentKind::Document {
        return None;
    }
    let version = match version {
        Some("v1") => "v1",
        Some("v1beta1") => "v1beta1",
        _ => return None,
    };
    match kind {
        Some("Table") => Some((Form::Table, version)),
        Some("PartialObjectMetadata") => Some((Form::Partial { list: false }, version)),
        Some("PartialObjectMetadataList") => Some((Form::Partial { list: true }, version)),
        _ => None,
    }
}

/// The media types of most routes.
pub(crate) const ONE_BODY: &[&str] = &[MEDIA_TYPES];
/// The media types of routes that support watch.
pub(crate) const BODY_OR_STREAM: &[&str] = &[MEDIA_TYPES, STREAM_TYPES];

/// Applies the router's Accept check, which precedes negotiation (`github.com/emicklei/go-restful`). It does not
/// understand ranges such as `application/*`.
pub(crate) fn check_produced(header: Option<&str>, produced: &[&str]) -> Result<(), ApiError> {
    let Some(header) = header.filter(|text| !text.is_empty()) else { return Ok(()) };
    let produced = produced.join(", ");
    let exact = |clause: &str| {
        let media = clause.split(';').next().unwrap_or_default().trim_matches(' ');
        media == "*/*" || produced.split(", ").any(|candidate| candidate == media)
    };
    if header.split(',').any(exact) {
        return Ok(());
    }
    let message = format!("406: Not Acceptable\n\nAvailable representations: {produced}");
    Err(ApiError::new(406, "NotAcceptable", message).with_details())
}

/// The media type of a request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BodyMedia {
    Json,
    Yaml,
    Protobuf,
}

/// Returns the lowercase media type of a `Content-Type` header, without parameters.
pub(crate) fn media_type(header: Option<&str>) -> String {
    header.unwrap_or_default().split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// Returns the media type of a request body, which defaults to JSON. Fails with 415 if it is unsupported.
pub(crate) fn body_media(header: Option<&str>) -> Result<BodyMedia, ApiError> {
    // Most clients send exactly this, which needs no normalization.
    if header == Some("application/json") {
        return Ok(BodyMedia::Json);
    }
    match media_type(header).as_str() {
        "" | "application/json" => Ok(BodyMedia::Json),
        "application/yaml" => Ok(BodyMedia::Yaml),
        PROTOBUF => Ok(BodyMedia::Protobuf),
        _ => Err(unsupported_media(MEDIA_TYPES)),
    }
}

/// Builds a 415 error that lists the accepted types.
pub(crate) fn unsupported_media(accepted: &str) -> ApiError {
    let message =
        format!("the body of the request was in an unknown format - accepted media types include: {accepted}");
    ApiError::new(415, "UnsupportedMediaType", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(header: &str, expect: (Media, Form)) {
        let accept = accept(Some(header), ContentKind::Objects).expect(header);
        assert_eq!((accept.media, accept.form), expect, "{header}");
    }

    #[test]
    fn first_acceptable_clause_wins() {
        check("application/json", (Media::Json, Form::Full));
        check("*/*", (Media::Json, Form::Full));
        check("application/*, application/yaml;q=0.1", (Media::Yaml, Form::Full));
        check("application/vnd.kubernetes.protobuf,application/json", (Media::Json, Form::Full));
        check("application/json;q=0.5, application/yaml", (Media::Yaml, Form::Full));
        check("*/*, application/yaml", (Media::Yaml, Form::Full));
        check("application/json;q=x, application/yaml;q=0.1", (Media::Yaml, Form::Full));
        check("application/json;stream=other, application/yaml", (Media::Yaml, Form::Full));
        check("application/json;as=Table;v=v1;g=meta.k8s.io,application/json", (Media::Json, Form::Table));
        check("application/json;as=Table;v=v9;g=meta.k8s.io,application/json", (Media::Json, Form::Full));
        check(
            "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1",
            (Media::Json, Form::Partial { list: true }),
        );
    }

    #[test]
    fn limits_the_number_of_clauses() {
        // The worst case for the sort: each `a/b` moves past every `*`.
        let hostile = format!("{}{}", "*,".repeat(15 * 1024), "a/b,".repeat(7 * 1024));
        let found = clauses(&hostile);
        assert_eq!(found.len(), MAX_CLAUSES);
        assert!(found.iter().all(|clause| clause.media == "*/*"), "only the first clauses are read");
        check(&hostile, (Media::Json, Form::Full));
        assert!(!accepts(Some(&"a/b,".repeat(15 * 1024)), "application/json"));
        let noise = "x,".repeat(15 * 1024);
        check(&format!("{noise}application/yaml"), (Media::Yaml, Form::Full));
    }

    #[test]
    fn rejects_unsupported_media_types() {
        for header in ["image/png", "text/*", "json", "application/json;as=Nope;v=v1;g=meta.k8s.io", PROTOBUF] {
            assert_eq!(accept(Some(header), ContentKind::Objects).expect_err(header).code, 406);
        }
        let protobuf = accept(Some(PROTOBUF), ContentKind::Objects).expect_err("unsupported");
        assert!(protobuf.message.contains("does not respond in protobuf"), "{}", protobuf.message);
        let table = "application/json;as=Table;v=v1;g=meta.k8s.io";
        for header in [table, "application/yaml;stream=watch", "application/json;sv=v1"] {
            assert_eq!(accept(Some(header), ContentKind::Document).expect_err(header).code, 406);
        }
        let yaml = accept(Some("application/yaml, application/json"), ContentKind::Objects).expect("YAML comes first");
        assert!(check_streams(yaml).is_err(), "the first match wins, even if it cannot be streamed");
        for (header, fits) in [("application/*", false), ("text/plain, */*;q=0.1", true), (PROTOBUF, true), ("", true)]
        {
            assert_eq!(check_produced(Some(header), ONE_BODY).is_ok(), fits, "{header}");
        }
        assert_eq!(body_media(Some("application/json; charset=utf-8")), Ok(BodyMedia::Json));
        assert_eq!(body_media(Some("garbage;;")).expect_err("unknown").code, 415);
    }
}
