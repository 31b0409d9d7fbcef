//! No expression may panic, overflow the stack or run without limit.
//!
//! `cargo xtask verify --soak` sets `ALLOTMENT_SOAK` for a longer run.

use allotment_cel::{Activation, Budget, Environment, EvalError};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_testutil::rng::Rng;

use crate::expressions::{sample, table};
use crate::{definition_errors, root_schema};

/// Half the stack of a Tokio worker in a debug build, and a quarter in a release build.
const STACK: usize = if cfg!(debug_assertions) { 1 << 20 } else { 512 << 10 };

const CASES: u64 = 10_000;
const SOAK_CASES: u64 = 1_000_000;

fn on_small_stack(body: impl FnOnce() + Send + 'static) {
    std::thread::Builder::new().stack_size(STACK).spawn(body).expect("a thread").join().expect("no panic");
}

/// Compiles and evaluates an expression in which `self` is dynamic.
fn run(source: &str, value: &Value) -> Result<Value, String> {
    let (environment, mut budget) = (Environment::default().with_dynamic("self"), Budget::default());
    let program = environment.compile(source, &mut budget).map_err(|error| error.to_string())?;
    let mut activation = Activation::default();
    activation.bind(value);
    activation.evaluate(&program, &mut budget).map_err(|error| error.to_string())
}

#[track_caller]
fn assert_fails(source: &str, expected: &str) {
    let result = run(source, &json!({}));
    assert!(result.as_ref().is_err_and(|error| error.contains(expected)), "{source:.80}: {result:.200?}");
}

#[test]
fn nesting_is_limited_in_every_form() {
    on_small_stack(|| {
        let forms = [
            ("(", "1", ")"),
            ("[", "1", "]"),
            ("{1:", "1", "}"),
            ("dyn(", "1", ")"),
            ("1+", "1", ""),
            ("false?1:", "1", ""),
            ("", "self", ".?a"),
            ("", "self", "[?'a']"),
            ("", "'a'", ".trim()"),
            ("", "[1]", ".map(x,x)"),
            ("[1].all(x,", "true", ")"),
            ("[1].map(x,true,", "1", ")"),
            ("[1].exists(i,x,", "true", ")"),
        ];
        for (before, core, after) in forms {
            let nested = |depth: usize| format!("type({}{core}{}) != bytes", before.repeat(depth), after.repeat(depth));
            assert_eq!(run(&nested(245), &json!({})), Ok(json!(true)), "{before}{core}{after}");
            let spec =
                json!({"x-kubernetes-int-or-string": true, "x-kubernetes-validations": [{"rule": (nested(245))}]});
            let errors = definition_errors(&root_schema(spec));
            assert!(errors.iter().all(|error| error.contains("estimated")), "{before}{core}{after}: {errors:?}");
            assert_fails(&nested(5000), "recursion limit exceeded");
        }
        assert_fails(&"(".repeat(99_000), "recursion limit exceeded");
        assert_fails(&"!-".repeat(49_000), "recursion limit exceeded");
        assert_fails(&" ".repeat(100_001), "size exceeds limit");
        assert_eq!(run(&format!("{}true", "self.?a.hasValue()||".repeat(4000)), &json!({})), Ok(json!(true)));
    });
}

#[test]
fn values_and_types_cannot_grow_without_limit() {
    on_small_stack(|| {
        let chain = |start: &str, step: &str| format!("{start}{}", step.repeat(60));
        assert_fails(&chain("[1]", ".map(x,{x:x})"), "too complex");
        assert_fails(&chain("[1]", ".map(x,dyn([[[[[[x]]]]]]))"), "nested more than");
        assert_fails(
            &format!("{}.map(x,x)", chain("[dyn(1)]", ".map(x,dyn(optional.of([[[[x]]]])))")),
            "nested more than",
        );
        let doubled = chain("[1]", ".map(x,dyn([x,x]))");
        let expensive = [
            chain("['a']", ".map(x,x+x)"),
            chain("[[1]]", ".map(x,x+x)"),
            chain("['aaaa']", ".map(x,x.replace('',x))"),
            format!("{doubled}.all(x,x==x) || true"),
            format!("{doubled}.flatten(99)"),
            format!("'%s'.format([{doubled}])"),
            doubled,
            "lists.range(9223372036854775807)".to_owned(),
            "[lists.range(999)].all(l,l.all(a,l.all(b,l.all(c,true))))".to_owned(),
            "lists.range(99999).distinct()".to_owned(),
            "lists.range(9999).all(i,!'a'.matches('(b{99}){9}'+string(i)))".to_owned(),
        ];
        for source in expensive {
            assert_fails(&source, &EvalError::CostLimit.to_string());
        }
        assert_fails(&vec!["''.matches('(a{999}){9}')"; 3000].join("||"), "too expensive to compile");
    });
}

const EXTREMES: [&str; 16] = [
    "9223372036854775807",
    "-9223372036854775808",
    "18446744073709551615u",
    "-1",
    "0",
    "1e308",
    "(0.0/0.0)",
    "''",
    "'é'",
    "'%é-:[\\\\'",
    "b'\\xff'",
    "[]",
    "{}",
    "null",
    "self",
    "optional.none()",
];

/// Changes an expression in one place: it replaces an operand or a character, or splices in part of another one.
fn mutate(source: &str, terms: &[&str], random: &mut Rng) -> String {
    let offsets = |text: &str| text.char_indices().map(|(offset, _)| offset).chain([text.len()]).collect::<Vec<_>>();
    let (before, after) = source.split_at(*random.pick(&offsets(source)));
    match (random.pick(&[0, 0, 0, 1, 2]), after.split_once(['(', ',', '['])) {
        (0, Some((head, operand))) => {
            let end = operand.find([')', ',', ']']).unwrap_or(0);
            format!("{before}{}dyn({}){}", &after[..=head.len()], random.pick(&EXTREMES), &operand[end..])
        }
        (1, _) => {
            let other = random.pick(terms);
            format!("{before}{}", &other[*random.pick(&offsets(other))..])
        }
        _ => {
            let symbol =
                random.pick(&["", "é", "0", "99", "-", "%", ":", "\\", "'", "`", ".", "?", "{", ")", "\n", "\0"]);
            format!("{before}{symbol}{}", after.chars().skip(*random.pick(&[0, 1])).collect::<String>())
        }
    }
}

#[test]
fn mutated_expressions_never_panic() {
    on_small_stack(|| {
        let cases = if std::env::var_os("ALLOTMENT_SOAK").is_some() { SOAK_CASES } else { CASES };
        let terms: Vec<&str> = table().flat_map(|(rule, _)| rule.split(" && ")).collect();
        let sample = sample();
        let value = sample.get("value").expect("a value");
        let mut evaluated = 0;
        for seed in 1..=cases {
            let mut random = Rng::from_seed(seed);
            let mut source = (*random.pick(&terms)).to_owned();
            for _ in 0..*random.pick(&[1, 1, 2, 3]) {
                source = mutate(&source, &terms, &mut random);
            }
            let result = std::panic::catch_unwind(|| {
                let rules = json!([{"rule": (source.as_str())}]);
                definition_errors(&root_schema(
                    json!({"x-kubernetes-int-or-string": true, "x-kubernetes-validations": rules}),
                ));
                run(&source, value)
            });
            let result = result.unwrap_or_else(|_| panic!("seed {seed}: {source:?}"));
            evaluated += u64::from(!result.is_err_and(|error| error.starts_with("ERROR")));
        }
        assert!(evaluated > cases / 10, "only {evaluated} of {cases} expressions compile");
    });
}
