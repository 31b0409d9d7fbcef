//! Tracks which requirements this machine meets, and skips the jobs that need the others.

use std::collections::BTreeMap;

use anyhow::Result;
use clap::ValueEnum as _;

use super::{Requirement, Variables};
use crate::assets::system::prepend;
use crate::run::info;
use crate::runner::Plan;

#[derive(Default)]
pub(crate) struct Machine {
    /// The requirements that this run cannot meet, with the reason for skipping their tests.
    pub(super) unmet: BTreeMap<Requirement, String>,
    installed: BTreeMap<Requirement, Variables>,
}

impl Machine {
    /// Checks every requirement except those that the user has `excluded`. This installs nothing.
    pub(crate) fn inspect(excluded: &[Requirement]) -> Self {
        let unmet = Requirement::value_variants().iter().filter_map(|requirement| {
            let reason = match Requirement::closure(&[*requirement]).iter().find(|it| excluded.contains(it)) {
                Some(excluded) => format!("--without excludes {}", excluded.description()),
                None => format!("it needs {}: {:#}", requirement.description(), requirement.check().err()?),
            };
            Some((*requirement, reason))
        });
        Machine { unmet: unmet.collect(), ..Machine::default() }
    }

    /// Returns a machine that has only Rust.
    pub(crate) fn quick() -> Self {
        let reason = || "it needs programs that --quick does not install".to_owned();
        Machine {
            unmet: Requirement::value_variants().iter().map(|it| (*it, reason())).collect(),
            ..Machine::default()
        }
    }

    pub(crate) fn meets(&self, requirement: Requirement) -> bool {
        self.skip_reason(&[requirement]).is_none()
    }

    /// Installs `requirements` if this machine can meet all of them. A failed installation leaves its requirement unmet.
    pub(crate) fn install(&mut self, requirements: &[Requirement]) {
        self.install_with(requirements, Requirement::install);
    }

    /// Installs what the jobs need, and tells each job where its programs are. Jobs with an unmet requirement are skipped.
    ///
    /// A job gets only the variables of the requirements that it declares, so a missing declaration fails on every machine.
    pub(crate) fn prepare(&mut self, plan: &mut Plan) -> Result<()> {
        for mut job in std::mem::take(&mut plan.jobs) {
            self.install(&job.requirements);
            if let Some(reason) = self.skip_reason(&job.requirements) {
                plan.skipped.extend(job.test_ids().into_iter().map(|test| (test, reason.to_owned())));
                continue;
            }
            let variables = Requirement::closure(&job.requirements).into_iter().flat_map(|it| &self.installed[&it]);
            let (dirs, others): (Variables, Variables) = variables.cloned().partition(|(name, _)| name == "PATH");
            job.command.envs(others).env("PATH", prepend("PATH", dirs.into_iter().map(|(_, dir)| dir))?);
            plan.jobs.push(job);
        }
        Ok(())
    }

    fn install_with(&mut self, requirements: &[Requirement], install: impl Fn(Requirement) -> Result<Variables>) {
        for requirement in Requirement::closure(requirements) {
            if self.skip_reason(requirements).is_some() || self.installed.contains_key(&requirement) {
                continue;
            }
            match install(requirement) {
                Ok(variables) => drop(self.installed.insert(requirement, variables)),
                Err(error) => {
                    let description = requirement.description();
                    info(&format!("warning: cannot install {description}: {error:#}"));
                    let reason = format!("the installation of {description} failed; the next run retries it");
                    self.unmet.insert(requirement, reason);
                }
            }
        }
    }

    fn skip_reason(&self, requirements: &[Requirement]) -> Option<&str> {
        Requirement::closure(requirements).iter().rev().find_map(|it| self.unmet.get(it)).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::Requirement::{Go, Kubernetes, Promtool};
    use super::*;
    use crate::runner::{Job, Weight};

    #[test]
    fn failed_installation_skips_only_the_jobs_that_depend_on_it() {
        let mut machine = Machine::default();
        for requirement in [Kubernetes, Promtool] {
            machine.install_with(&[requirement], |requirement| match requirement {
                Go => anyhow::bail!("no network"),
                Promtool => Ok(vec![("PROMTOOL".to_owned(), "/bin/promtool".into())]),
                other => panic!("{other:?} is installed without its dependency"),
            });
        }
        let job = |name, needs: &[Requirement]| Job::new(name, Weight::Normal, Command::new("true")).needs(needs);
        let jobs = vec![job("external", &[Kubernetes]), job("alerts", &[Promtool]), job("unit", &[])];
        let mut plan = Plan { jobs, ..Plan::default() };
        machine.prepare(&mut plan).unwrap();

        let reason = "the installation of Go failed; the next run retries it";
        assert_eq!(plan.skipped, [("external".to_owned(), reason.to_owned())]);
        let has_promtool = |job: &Job| job.command.get_envs().any(|(name, _)| name == "PROMTOOL");
        let jobs: Vec<_> = plan.jobs.iter().map(|job| (job.name.as_str(), has_promtool(job))).collect();
        assert_eq!(jobs, [("alerts", true), ("unit", false)]);
    }
}
