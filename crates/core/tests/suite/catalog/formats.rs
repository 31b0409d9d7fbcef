//! Tests the validation of Seed selectors and dates.

use allotment_core::catalog::{ValidationResult, correct, validate_cloud_profile};
use allotment_machinery::yaml::parse_stream;

use super::{at, cloud};

const NOW: &str = "2026-06-01T00:00:00Z";

fn messages(report: &ValidationResult) -> Vec<String> {
    report.errors.iter().map(ToString::to_string).collect()
}

#[test]
fn validates_seed_selector_like_kubernetes() {
    let check = |selector: &str, expect: &[&str]| {
        let report = validate_cloud_profile(&cloud(&format!("{{type: t, seedSelector: {selector}}}")), None, at(NOW));
        let messages = messages(&report);
        assert_eq!(messages.len(), expect.len(), "{selector}: {messages:?}");
        for (text, part) in messages.iter().zip(expect) {
            assert!(text.starts_with(&format!("spec.seedSelector.{part}")), "{text:?} does not start with {part:?}");
        }
    };
    check("{}", &[]);
    check("{matchLabels: {a/b: c, d: ''}, providerTypes: [aws, local], more: kept}", &[]);
    check(
        "{matchExpressions: [{key: a, operator: In, values: [b]}, {key: a, operator: NotIn, values: ['']},
          {key: a, operator: Exists}, {key: a, operator: DoesNotExist, values: []}]}",
        &[],
    );
    check(
        "{matchExpressions: [{key: a, operator: Foo}, {key: a, operator: In, values: []}, {key: a, operator: NotIn},
          {key: a, operator: Exists, values: [b]}, {key: 'a b', operator: Exists}, {key: a, operator: In, values: ['x y']}]}",
        &[
            "matchExpressions[0].operator: Invalid value: \"Foo\": not a valid selector operator",
            "matchExpressions[1].values: Required value: must be specified when `operator` is 'In' or 'NotIn'",
            "matchExpressions[2].values: Required value: must be specified when `operator` is 'In' or 'NotIn'",
            "matchExpressions[3].values: Forbidden: may not be specified when `operator` is 'Exists' or 'DoesNotExist'",
            "matchExpressions[4].key: Invalid value: \"a b\": name part must consist of",
            "matchExpressions[5].values[0]: Invalid value: \"x y\": a valid label must be",
        ],
    );
    check("{matchLabels: {'a b': c}}", &["matchLabels: Invalid value: \"a b\": name part must consist of"]);
    check("{matchLabels: {a: 'c d'}}", &["matchLabels: Invalid value: \"c d\": a valid label must be"]);
    check("{providerTypes: [aws, '']}", &["providerTypes[1]: Required value: specify a provider"]);
}

#[test]
fn invalid_date_suggests_correction() {
    for (text, expect) in [
        ("2099-08-8T23:59:59Z", "must be an RFC 3339 timestamp: use \"2099-08-08T23:59:59Z\""),
        ("2099-08-08T23:59:59,5Z", "must be an RFC 3339 timestamp: use \"2099-08-08T23:59:59.5Z\""),
        ("2099-08-08T23:59:59+24:00", "must be an RFC 3339 timestamp, such as \"2006-01-02T15:04:05Z\""),
        ("2099-08-08t23:59:59z", "T and Z must be uppercase: use \"2099-08-08T23:59:59Z\""),
        ("2099-08-08t23:59:59+01:00", "T and Z must be uppercase: use \"2099-08-08T23:59:59+01:00\""),
        ("2098-12-31T23:59:60Z", "leap seconds are not supported: use \"2098-12-31T23:59:59Z\""),
        ("2098-12-31T23:58:60.x", "must be an RFC 3339 timestamp, such as \"2006-01-02T15:04:05Z\""),
    ] {
        let profile = format!(
            "{{type: t, machineImages: [{{name: i, versions: [{{version: '1', expirationDate: '{text}'}}]}}]}}"
        );
        let path = "spec.machineImages[i].versions[1].expirationDate";
        let message = format!("{path}: Invalid value: \"{text}\": {expect}");
        assert_eq!(messages(&validate_cloud_profile(&cloud(&profile), None, at(NOW))), [message.as_str()]);
        // Autocorrection reports the same error.
        let document = parse_stream(&format!("spec: {profile}")).expect("YAML").remove(0);
        let corrections = correct(&mut { document.value });
        let is_correctable =
            expect.ends_with(&format!("use {:?}", corrections.first().map_or("", |correction| correction.corrected())));
        assert_eq!(corrections.len(), usize::from(is_correctable), "{text}");
        assert!(
            corrections.iter().all(|correction| correction.error().to_string() == message),
            "{text}: {corrections:?}"
        );
    }
}
