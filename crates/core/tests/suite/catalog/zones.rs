//! Tests that a pool's zones exist and have its machine and volume types.

use allotment_core::catalog::{Reference, check_usage};

use super::{at, cloud, shoot};

const PROFILE: &str = "{type: t, machineTypes: [{name: m}, {name: m-lacking}], volumeTypes: [{name: v}, {name: v-lacking}], regions: [
    {name: r, zones: [{name: z}, {name: z-lacks, unavailableMachineTypes: [m-lacking], unavailableVolumeTypes: [v-lacking]}]}]}";

/// A pool's zone, machine type and volume type.
#[derive(Clone, Copy, Debug)]
struct Pool(&'static str, &'static str, &'static str);

fn errors(region: &str, pool: Option<Pool>, old_region: &str, old: Option<Pool>) -> Vec<String> {
    let build = |region: &str, pool: Option<Pool>| {
        let pools = pool.map_or_else(String::new, |Pool(zone, machine, volume)| {
            format!("{{name: w, zones: [{zone}], machine: {{type: {machine}}}, volume: {{type: {volume}}}}}")
        });
        shoot(&format!("{{region: {region}, provider: {{type: t, workers: [{pools}]}}}}"))
    };
    let (new, old) = (build(region, pool), build(old_region, old));
    let name = Reference::cloud_profile("central");
    let found = check_usage(&new, Some(&old), &cloud(PROFILE), &name, at("2026-01-01T00:00:00Z"));
    found.iter().map(|error| error.to_string().replace("spec.provider.workers[w].", "")).collect()
}

#[track_caller]
fn check(found: &[String], expect: &[&str], case: impl std::fmt::Debug) {
    assert_eq!(found.len(), expect.len(), "{case:?}: {found:?}, not {expect:?}");
    for part in expect {
        assert!(found.iter().any(|error| error.contains(part)), "{case:?}: {part:?} is not in {found:?}");
    }
}

#[test]
fn runs_each_check_only_when_its_inputs_change() {
    for zone in ["z", "z-lacks", "z-gone"] {
        for machine in ["m", "m-lacking", "m-gone"] {
            for volume in ["v", "v-lacking", "v-gone"] {
                for (zone_new, machine_new, volume_new) in
                    (0..8).map(|bits| (bits & 1 != 0, bits & 2 != 0, bits & 4 != 0))
                {
                    let previous = |is_new: bool, now: &'static str| if is_new { "before" } else { now };
                    let old =
                        Pool(previous(zone_new, zone), previous(machine_new, machine), previous(volume_new, volume));
                    let new = Pool(zone, machine, volume);
                    let lacks = |name: &str| zone == "z-lacks" && name.ends_with("lacking");
                    let expect: Vec<&str> = [
                        (machine_new && machine == "m-gone", "machine.type: "),
                        (volume_new && volume == "v-gone", "volume.type: "),
                        (
                            zone_new && zone == "z-gone",
                            "zones[0]: Invalid value: \"z-gone\": region \"r\" has no such zone",
                        ),
                        (
                            (zone_new || machine_new) && lacks(machine),
                            "machine type \"m-lacking\" is not available in this zone",
                        ),
                        (
                            (zone_new || volume_new) && lacks(volume),
                            "volume type \"v-lacking\" is not available in this zone",
                        ),
                    ]
                    .into_iter()
                    .filter_map(|(is_expected, text)| is_expected.then_some(text))
                    .collect();
                    check(&errors("r", Some(new), "r", Some(old)), &expect, (old, new));
                }
            }
        }
    }
}

#[test]
fn validates_zones_against_region() {
    let removed = "region \"r-gone\" is no longer in the profile";
    let pool = Pool("z", "m", "v");
    // Existing zones in a removed region pass, but new zones do not.
    check(&errors("r-gone", Some(pool), "r-gone", Some(pool)), &[], "unchanged");
    check(&errors("r-gone", Some(Pool("z", "m-lacking", "v")), "r-gone", Some(pool)), &[], "another machine type");
    check(&errors("r-gone", Some(Pool("z2", "m", "v")), "r-gone", Some(pool)), &["zones[0]: "], "another zone");
    check(&errors("r-gone", Some(Pool("z2", "m", "v")), "r-gone", Some(pool)), &[removed], "another zone");
    check(&errors("r-gone", Some(pool), "r-gone", None), &[removed], "another pool");
    // An unknown region causes only one error.
    check(&errors("r-gone", Some(pool), "r", Some(pool)), &["spec.region: "], "another region");
    // Changing the region revalidates all zones.
    check(
        &errors("r", Some(Pool("z-gone", "m", "v")), "r-gone", Some(Pool("z-gone", "m", "v"))),
        &["has no such zone"],
        "a region",
    );
    let lacking = Pool("z-lacks", "m-lacking", "v-lacking");
    let both = ["machine type \"m-lacking\" is not available", "volume type \"v-lacking\" is not available"];
    check(&errors("r", Some(lacking), "r-gone", Some(lacking)), &both, "a region");
}

#[test]
fn checks_data_volumes_in_each_zone() {
    let pool = |volumes: &str| {
        shoot(&format!(
            "{{region: r, provider: {{type: t, workers: [{{name: w, zones: [z, z-lacks], machine: {{type: m}}, {volumes}}}]}}}}"
        ))
    };
    let (old, new) =
        (pool("volume: {type: v}"), pool("volume: {type: v}, dataVolumes: [{type: v}, {type: v-lacking}]"));
    let name = Reference::cloud_profile("central");
    let found = check_usage(&new, Some(&old), &cloud(PROFILE), &name, at("2026-01-01T00:00:00Z"));
    let found: Vec<String> = found.iter().map(ToString::to_string).collect();
    check(
        &found,
        &["spec.provider.workers[w].zones[1]: Invalid value: \"z-lacks\": volume type \"v-lacking\" is not available"],
        "a data volume",
    );
    assert_eq!(check_usage(&new, Some(&new), &cloud(PROFILE), &name, at("2026-01-01T00:00:00Z")), Vec::new());
}
