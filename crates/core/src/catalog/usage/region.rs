//! Validates a Shoot's region, and what the Shoot needs there: access restrictions and zones.

use std::collections::BTreeSet;

use allotment_api::catalog::{ShootSpec, Worker};
use allotment_machinery::field::Path;

use super::{Validator, list_or_none, volume_types};

impl Validator<'_> {
    pub(super) fn region(&mut self, path: &Path) {
        let Some(region) = self.region else { return };
        if !self.profile.regions.iter().any(|entry| entry.name == region) {
            let names = list_or_none(self.profile.regions.iter().map(|entry| entry.name.as_str()));
            let detail = format!("there is no region {region:?}; {} offers {names}", self.name);
            self.reject(path, region, detail);
        }
    }

    /// Checks that the region offers the restrictions that are new. `stored` is the Shoot, if its region is unchanged.
    pub(super) fn access_restrictions(&mut self, shoot: &ShootSpec, stored: Option<&ShootSpec>) {
        let Some(name) = self.region else { return };
        let profile = self.profile;
        let region = profile.regions.iter().find(|entry| entry.name == name);
        let offered = region.and_then(|region| region.access_restrictions.as_deref()).unwrap_or_default();
        let known = stored.map(|stored| stored.access_restrictions.as_slice()).unwrap_or_default();

        for (index, restriction) in shoot.access_restrictions.iter().enumerate() {
            if offered.iter().chain(known).any(|entry| entry.name == restriction.name) {
                continue;
            }
            let names = list_or_none(offered.iter().map(|entry| entry.name.as_str()));
            let detail = format!(
                "region {name:?} of {} does not offer this restriction; it offers {names}; choose another region",
                self.name
            );
            self.reject(&Path::new("spec").child("accessRestrictions").index(index), &restriction.name, detail);
        }
    }

    /// Checks that each zone exists in the region and has the pool's machine and volume types. Each check runs only if
    /// one of its inputs changed. `before` is the stored pool, if the region is unchanged.
    pub(super) fn zones(&mut self, worker: &Worker, before: Option<&Worker>, path: &Path) {
        let Some(name) = self.region else { return };
        let offered = self.profile.regions.iter().find(|entry| entry.name == name).cloned();
        if offered.is_none() && !self.same_region {
            // The region check already reports this.
            return;
        }
        let known: BTreeSet<&str> = before.into_iter().flat_map(|pool| &pool.zones).map(String::as_str).collect();
        let same_type = before.is_some_and(|before| before.machine.type_ == worker.machine.type_);
        let volumes = volume_types(worker);
        let volumes_before = before.map(volume_types).unwrap_or_default();
        for (index, zone) in worker.zones.iter().enumerate() {
            if self.is_full() {
                return;
            }
            let path = path.child("zones").index(index);
            let same_zone = known.contains(zone.as_str());
            let entry = offered.as_ref().and_then(|region| region.zones.iter().find(|entry| entry.name == *zone));
            let Some(entry) = entry else {
                if !same_zone {
                    let detail = match &offered {
                        None => format!("region {name:?} is no longer in the profile, so zones cannot be added"),
                        Some(region) => {
                            let names = list_or_none(region.zones.iter().map(|entry| entry.name.as_str()));
                            format!("region {name:?} has no such zone; it has {names}")
                        }
                    };
                    self.reject(&path, zone, detail);
                }
                continue;
            };
            if self.now.is_none() {
                continue;
            }
            let machine = &worker.machine.type_;
            if !(same_zone && same_type) && entry.unavailable_machine_types.contains(machine) {
                let detail = format!("machine type {machine:?} is not available in this zone");
                self.reject(&path, zone, format!("{detail}: choose another zone or type"));
            }
            let needs_check =
                |requested: &str| volumes.contains(requested) && !(same_zone && volumes_before.contains(requested));
            for requested in entry.unavailable_volume_types.iter().filter(|requested| needs_check(requested)) {
                let detail = format!("volume type {requested:?} is not available in this zone: choose another one");
                self.reject(&path, zone, detail);
            }
        }
    }
}
