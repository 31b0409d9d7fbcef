//! Adds an owner's host to some of the random scripts.

use allotment_api::hosts::Freedom;
use allotment_testutil::rng::Rng;

use super::OWNERS_HOST;
use crate::lifecycle::script::{COPY, DEV, NAMES, Step};

/// Random stream of the owner's steps. It leaves the scripts without an owner as they are.
const STREAM: u64 = 120;
const OWNERS_PER_MILLE: u64 = 400;
/// A host that keeps `machine` lets no preview sleep, so that freedom is missing.
const KEPT_FREEDOMS: [&[Freedom]; 4] = [&[], &[], &[Freedom::HostNames, Freedom::NoQuota], &[Freedom::Registry]];
/// About as many writes as a withdrawal has.
const MAX_CRASH_WRITES: usize = 40;

/// Returns the steps of a seed. In some seeds, the first host serves only its owner until a random step.
pub(in crate::lifecycle) fn mix_in_owner(seed: u64, steps: Vec<Step>) -> Vec<Step> {
    let mut rng = Rng::new(seed, STREAM);
    if !rng.per_mille(OWNERS_PER_MILLE) {
        return steps;
    }

    let kept = *rng.pick(&KEPT_FREEDOMS);
    let mut mixed = vec![Step::MakeOwnersHost(kept)];
    let opening = rng.below(steps.len());
    for (index, step) in steps.into_iter().enumerate() {
        match step {
            // The member would open the host.
            Step::Admit(_) if index <= opening => {}
            Step::Create(name) => mixed.extend([step, Step::UseFreedoms(name)]),
            Step::Copy | Step::CopyWithVolumes => mixed.extend([step, Step::Wait(3_000), Step::UseFreedoms(COPY)]),
            _ => mixed.push(step),
        }
        if index == opening {
            mixed.extend(random_opening(&mut rng));
        }
    }
    mixed
}

/// Returns steps that give the member access. They start so soon that they meet the operation before them.
fn random_opening(rng: &mut Rng) -> Vec<Step> {
    let name = if rng.per_mille(700) { DEV } else { *rng.pick(&NAMES) };
    let mut steps = vec![Step::Wait(rng.below(5_000))];

    // Without this consent, admission refuses the member while a Pod uses the registry.
    if rng.per_mille(900) {
        steps.push(Step::AcceptStoppedPods);
    }

    let is_disconnected = rng.per_mille(200);
    if is_disconnected {
        steps.push(Step::Disconnect(OWNERS_HOST));
    }
    if rng.per_mille(400) {
        steps.push(Step::CrashAfterWrites(rng.below(MAX_CRASH_WRITES)));
    }
    if rng.per_mille(300) {
        steps.push(Step::OpenHost);
    }
    steps.push(Step::Admit(name));

    if is_disconnected {
        steps.extend([Step::Wait(rng.below(60_000)), Step::RepairHost(OWNERS_HOST)]);
    }
    steps
}
