//! The selection and order of the rows of `allot top`.

/// The rows to show.
pub struct Options {
    /// The only section to show.
    pub section: Option<Section>,
    pub namespace: Option<String>,
    pub sort: SortBy,
    /// Maximum number of rows per section, or 0 for no limit.
    pub limit: usize,
}

/// A section of `allot top`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    Clusters,
    Purposes,
    Requests,
    Providers,
    Hosts,
    Pods,
    /// The command prints this section itself.
    Teams,
    Storage,
    Shares,
}

/// The row order of `allot top`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SortBy {
    Health,
    Name,
    Age,
    Tenants,
    Access,
    Idle,
}
