//! The scheduler's guarantees, on random platforms from a fixed seed.

use allotment_core::placement::Strategy::{MinimalDistance, SameRegion};
use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;

use super::*;

const SEEDS: &[&str] = &["s0", "s1", "s2", "s3", "s4", "s5"];
const REGIONS: &[&str] = &["eu-west-1", "eu-north-1", "us-east-1"];
const OWNERS: &[&str] = &["garden-a", "garden-b", "garden-c", GROUP];

/// A binding's namespace, creation second, `taintSeed` and Seeds.
type BindingCase = (&'static str, u8, bool, Vec<&'static str>);

#[derive(Clone, Debug)]
struct Case {
    /// Each Seed, with its number of Shoots.
    seeds: Vec<(Value, usize)>,
    bindings: Vec<BindingCase>,
    by_distance: bool,
    namespace: &'static str,
    spec: Value,
}

fn any_seed() -> impl Strategy<Value = (Value, usize)> {
    (select(REGIONS), weighted(0.9), weighted(0.2), any::<bool>(), 1..6, 0..3_usize).prop_map(
        |(region, ready, tainted, restricted, capacity, load)| {
            let spec = json!({"provider": {"region": region}, "taints": only_if(tainted, json!({"key": "k"})),
                "accessRestrictions": only_if(restricted, json!({"name": "r"}))});
            let status = json!({"allocatable": {"shoots": capacity},
                "conditions": only_if(ready, json!({"type": "Ready", "status": "True"}))});
            (json!({"spec": spec, "status": status}), load)
        },
    )
}

fn any_binding() -> impl Strategy<Value = BindingCase> {
    (select(OWNERS), 0..3_u8, weighted(0.4), subsequence(SEEDS, 1..5))
}

fn any_case() -> impl Strategy<Value = Case> {
    let namespaces = select(vec!["garden-a", "garden-c", "team"]);
    (vec(any_seed(), 1..SEEDS.len()), vec(any_binding(), 0..4), namespaces, select(REGIONS), any::<[bool; 3]>())
        .prop_map(|(seeds, bindings, namespace, region, [by_distance, testing, tolerant])| {
            let spec = json!({"region": region, "purpose": testing.then_some("testing"),
                "tolerations": only_if(tolerant, json!({"key": "k"}))});
            Case { seeds, bindings, by_distance, namespace, spec }
        })
}

fn only_if(condition: bool, item: Value) -> Vec<Value> {
    condition.then_some(item).into_iter().collect()
}

impl Case {
    /// Stores the Seeds and bindings in the order of `steps`.
    fn build(&self, steps: impl Iterator<Item = usize>) -> Snapshot {
        let mut snapshot = platform();
        snapshot.config.strategy = if self.by_distance { MinimalDistance } else { SameRegion };
        for step in steps {
            if let Some((patch, load)) = self.seeds.get(step) {
                add_seed(&mut snapshot, SEEDS[step], patch);
                for number in 0..*load {
                    store(
                        &mut snapshot,
                        &shoot("team", &format!("{step}-{number}"), &json!({"seedName": SEEDS[step]})),
                    );
                }
            }
            if let Some((namespace, second, taints, seeds)) = self.bindings.get(step) {
                add_binding(&mut snapshot, namespace, &format!("b{step}"), *second, *taints, seeds);
            }
        }
        snapshot
    }

    fn snapshot(&self) -> Snapshot {
        self.build(0..SEEDS.len())
    }

    fn shoot(&self) -> ShootEntry {
        shoot(self.namespace, "new", &self.spec)
    }

    fn feasible(&self) -> Vec<String> {
        feasible(&self.snapshot(), &self.shoot())
    }

    fn is_within(&self, other: &Case) -> bool {
        let others = other.feasible();
        self.feasible().iter().all(|seed| others.contains(seed))
    }

    fn has_source(&self, namespace: &str) -> bool {
        namespace == self.namespace || (self.namespace, namespace) == ("garden-a", GROUP)
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(256) })]

    #[test]
    fn same_inputs_yield_the_same_seed_in_any_order(case in any_case()) {
        let (forward, backward) = (case.snapshot(), case.build((0..SEEDS.len()).rev()));
        prop_assert_eq!(place(&forward, &case.shoot()), place(&backward, &case.shoot()));
    }

    #[test]
    fn preferences_never_hide_a_feasible_seed(case in any_case()) {
        match place(&case.snapshot(), &case.shoot()) {
            Ok(seed) => prop_assert!(case.feasible().contains(&seed.to_owned())),
            Err(_) => prop_assert!(case.feasible().is_empty()),
        }
        let by_distance = Case { by_distance: true, ..case.clone() };
        prop_assert!(case.is_within(&by_distance));
    }

    #[test]
    fn another_seed_takes_no_seed_away(case in any_case(), seed in any_seed()) {
        let mut larger = case.clone();
        larger.seeds.push(seed);
        prop_assert!(case.is_within(&larger));
    }

    #[test]
    fn taints_restrictions_and_foreign_bindings_open_no_seed(case in any_case(), binding in any_binding()) {
        let (mut tainted, mut restricted, mut bound) = (case.clone(), case.clone(), case.clone());
        tainted.seeds[0].0["spec"]["taints"] = json!([{"key": "k"}]);
        restricted.spec["accessRestrictions"] = json!([{"name": "r"}]);
        bound.bindings.extend(Some(binding).filter(|(namespace, ..)| !case.has_source(namespace)));
        prop_assert!(tainted.is_within(&case) && restricted.is_within(&case) && bound.is_within(&case));
    }

    #[test]
    fn feasible_seeds_satisfy_the_bindings(case in any_case()) {
        for seed in case.feasible() {
            let selecting = || case.bindings.iter().filter(|(.., seeds)| seeds.contains(&seed.as_str()));
            for (source, ..) in case.bindings.iter().filter(|(namespace, ..)| case.has_source(namespace)) {
                prop_assert!(selecting().any(|(namespace, ..)| namespace == source));
            }
            let holder = selecting().filter(|(_, _, taints, _)| *taints).min_by_key(|(_, second, ..)| *second);
            prop_assert!(holder.is_none_or(|(namespace, ..)| case.has_source(namespace)));
        }
    }
}
