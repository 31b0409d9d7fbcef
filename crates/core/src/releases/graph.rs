//! The order in which manifests are applied. A file named `0000_NN_component_…` has a run level and a component.

/// The reason for a pass over a release, which determines its order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// No release has been completed on the cluster. All components run in parallel.
    Initializing,
    /// The release replaces another one. Run levels are barriers.
    Updating,
    /// The release is complete, and the pass corrects drift. Components run in random order.
    Reconciling {
        /// Determines the order.
        seed: u64,
    },
}

/// Indexes of tasks that run one after the other.
pub type Chain = Vec<usize>;

/// A sequence of stages. The chains of a stage are independent, and all finish before the next stage starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskGraph {
    /// The stages, in order.
    pub stages: Vec<Vec<Chain>>,
}

/// Builds the graph from each manifest's file name and whether it is a Job, in payload order.
///
/// A Job is a stage of its own. Adjacent files without a run level form one chain.
pub fn task_graph<'a>(tasks: impl IntoIterator<Item = (&'a str, bool)>, mode: Mode) -> TaskGraph {
    let tasks: Vec<_> = tasks.into_iter().map(|(file, is_job)| (level_and_component(file), is_job)).collect();
    let level = |index: usize| tasks[index].0.map(|(level, _)| level);
    let same_stage =
        |&a: &usize, &b: &usize| !tasks[a].1 && !tasks[b].1 && (mode != Mode::Updating || level(a) == level(b));
    let chains = |stage: &[usize]| stage.chunk_by(|&a, &b| tasks[a].0 == tasks[b].0).map(<[usize]>::to_vec).collect();
    let indexes: Vec<usize> = (0..tasks.len()).collect();
    let mut stages: Vec<Vec<Chain>> = indexes.chunk_by(same_stage).map(chains).collect();
    if let Mode::Reconciling { seed } = mode {
        for stage in &mut stages {
            stage.sort_by_key(|chain| mix(mix(seed) ^ chain[0] as u64));
        }
    }
    TaskGraph { stages }
}

/// Parses the run level and the component from a file's name or path.
pub(crate) fn level_and_component(file: &str) -> Option<(&str, &str)> {
    let (level, rest) = file.rsplit('/').next()?.strip_prefix("0000_")?.split_once('_')?;
    let (component, _) = rest.split_once('_')?;
    let consists_of = |text: &str, class: fn(&u8) -> bool| !text.is_empty() && text.as_bytes().iter().all(class);
    let is_component = component.split('-').all(|word| consists_of(word, u8::is_ascii_alphanumeric));
    (consists_of(level, u8::is_ascii_digit) && is_component).then_some((level, component))
}

/// Scrambles a number with the SplitMix64 finalizer.
fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}
