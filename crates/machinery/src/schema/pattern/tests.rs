//! Tests of the syntax, the matcher and the limits of patterns.

use proptest::prelude::*;

use super::*;
use crate::field::Path;
use crate::json;
use crate::json::Map;
use crate::schema::{parse_structural, read_stored, validate};

#[test]
fn patterns_mean_the_same_as_in_go() {
    let cases = [
        (r"^[\w-.]+$", "a-.", "a/"),
        (r"^[\d-z]+$", "1-z", "a"),
        (r"^[+--]+$", "+,-", "."),
        (r"^[a-c--]+$", "b-", "d"),
        (r"^[]^[&&]+$", "]^[&", "a"),
        (r"^[[:alpha:]][_:]$", "a:", "1:"),
        (r"^[^\x00-\x{1f}\pN]$", "a", "1"),
        (r"^{a}b{,2}c{2}d{1,}$", "{a}b{,2}ccd", "{a}bbccd"),
        (r"^\<\101\0\>$", "<A\0>", "A\0"),
        (r"^\p{^Greek}\Q.\E$", "a.", "α."),
    ];
    for (source, matching, other) in cases {
        let pattern = Pattern::new(source).expect(source);
        assert!(pattern.is_match(matching) && !pattern.is_match(other), "{source}");
    }
    for source in ["[a", "[]", "[a-", "[z-a]", r"\1", "a\\"] {
        assert!(Pattern::new(source).is_err(), "{source}");
    }
}

#[test]
fn repetitions_share_a_unicode_class() {
    let (pattern, cost) = Pattern::with_cost(r"^[\p{L}\p{N} ]{1,63}$").expect("a valid pattern");
    assert!(cost.bytes < 16 << 10, "{cost:?}");
    assert!(pattern.is_match("Größe 七") && pattern.is_match(&"é".repeat(63)));
    assert!(!pattern.is_match("a_b") && !pattern.is_match(&"é".repeat(64)));
    assert!(Pattern::new(r"^\p{L}{1,1000}$").is_ok());
}

#[test]
fn oversized_patterns_are_rejected() {
    for source in ["((a{1000}){1000}){1000}".to_owned(), r"\pL".repeat(100_000), r"(?i)[\Wa]".repeat(1000)] {
        let error = Pattern::new(&source).expect_err("an oversized pattern");
        assert!(error.contains("too large"), "{error}");
    }
}

#[test]
fn matching_stops_at_either_limit() {
    let (pattern, text) = (Pattern::new("[ab]{1,1000}c").expect("a valid pattern"), "a".repeat(1000));
    assert_eq!(pattern.try_match(&text, &mut 10_000), Err(TooExpensive));
    assert_eq!(work::limited(500_000, || pattern.try_match(&text, &mut { usize::MAX })), (Err(TooExpensive), 0));
    assert_eq!(pattern.try_match(&text, &mut 10_000_000), Ok(false));
}

#[test]
fn accounts_limit_and_release_compiled_patterns() {
    let pool = PatternPool::new(1 << 20, 200_000);
    let patterns = || (0..100).map(|n| Pattern::new(&format!(r"^\pL{{1,20}}{n}$")).expect("valid")).collect::<Vec<_>>();
    let fill = |patterns: &[Pattern]| {
        let before = pool.used();
        let matches = |(n, pattern): (usize, &Pattern)| pattern.is_match(&format!("é{n}")) && !pattern.is_match("é");
        assert!(pool.account().scope(|| patterns.iter().enumerate().all(matches)));
        pool.used() - before
    };
    let all: Vec<_> = (0..10).map(|_| patterns()).collect();
    for patterns in &all {
        let kept = fill(patterns);
        assert!((1..=200_000).contains(&kept), "every account gets a share: {kept}");
    }
    assert!(pool.used() <= 1 << 20);
    drop(all);
    assert_eq!(pool.used(), 0);
}

#[test]
fn patterns_of_a_crd_share_a_budget() {
    let schema = |count: usize, pattern: &str| {
        let field = |n| (format!("f{n}"), json!({"type": "string", "pattern": (format!("{pattern}x{n}"))}));
        json!({"type": "object", "properties": ((0..count).map(field).collect::<Map>())})
    };
    let check = |schema: &json::Value| crate::schema::check_pattern_budget([schema]).err().unwrap_or_default();
    assert_eq!(check(&schema(300, r"^[\p{L}\p{N}]{1,20}")), "");
    assert!(check(&schema(20, "(a{1000}){60}")).contains("8 MiB"));
    assert!(check(&schema(250, r"(?i)\p{Greek}")).contains("too long to compile"));
}

#[test]
fn stored_schema_with_an_oversized_pattern_rejects_only_its_field() {
    let source = json!({"type": "object", "properties": {"a": {"type": "string", "pattern": "(a{1000}){1000}"}}});
    assert!(parse_structural(&source, &Path::root()).is_err());
    let errors = |object: json::Value| validate(&read_stored(&source), object.as_object().expect("an object"));
    assert_eq!(errors(json!({})), []);
    assert!(errors(json!({"a": "a"}))[0].to_string().contains("cost budget"));
}

fn any_pattern() -> impl Strategy<Value = String> {
    const ATOMS: &[&str] =
        &["a", "b", "é", "ab", ".", "[ab]", "[^a]", r"\d", "^", "$", r"\b", "(?m:^)", "(?m:$)", "(?i:A)", ""];
    const REPEATS: &[&str] = &["*", "+", "?", "*?", "+?", "??", "{2}", "{0,2}", "{1,3}?", "{2,}"];
    prop::sample::select(ATOMS).prop_map(str::to_owned).prop_recursive(4, 16, 2, |inner| {
        prop_oneof![
            (inner.clone(), inner.clone()).prop_map(|(left, right)| left + &right),
            (inner.clone(), inner.clone()).prop_map(|(left, right)| format!("(?:{left}|{right})")),
            (inner, prop::sample::select(REPEATS)).prop_map(|(inner, repeat)| format!("({inner}){repeat}")),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn matches_agree_with_the_regex_crate(source in any_pattern(), texts in prop::collection::vec("[abé1 \n]{0,8}", 8)) {
        let pattern = Pattern::new(&source).expect("a valid pattern");
        let reference = regex::Regex::new(&syntax::from_go(&source)).expect("a valid pattern");
        for text in &texts {
            let expected: Vec<_> = reference.find_iter(text).map(|found| found.range()).collect();
            prop_assert_eq!(pattern.is_match(text), !expected.is_empty(), "{:?}", text);
            prop_assert_eq!(pattern.find_all(text).collect::<Vec<_>>(), expected, "{:?}", text);
        }
    }
}
