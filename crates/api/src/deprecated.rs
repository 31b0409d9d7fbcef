//! Deprecated names, grouped by the module that exports them.

pub(crate) mod catalog {
    use crate::catalog::{CachedProfile, CachedStatus, Undecodable};

    /// Former name of [`CachedProfile`].
    #[deprecated(note = "use `CachedProfile`")]
    pub type KeptProfile = CachedProfile;

    /// Former name of [`CachedStatus`].
    #[deprecated(note = "use `CachedStatus`")]
    pub type KeptStatus = CachedStatus;

    /// Former name of [`Undecodable`].
    #[deprecated(note = "use `Undecodable`")]
    pub type Unread = Undecodable;
}

pub(crate) mod names {
    use crate::names::{
        ADMIN_CREDENTIALS, DATA_DIR_ID, EXTERNAL_FINALIZER_PREFIX, admin_credentials_secret, is_platform_group,
    };

    /// Former name of [`DATA_DIR_ID`].
    #[deprecated(note = "use `DATA_DIR_ID`")]
    pub const HOLDINGS: &str = DATA_DIR_ID;

    /// Former name of [`ADMIN_CREDENTIALS`].
    #[deprecated(note = "use `ADMIN_CREDENTIALS`")]
    pub const ADMIN_DESK: &str = ADMIN_CREDENTIALS;

    /// Former name of [`EXTERNAL_FINALIZER_PREFIX`].
    #[deprecated(note = "use `EXTERNAL_FINALIZER_PREFIX`")]
    pub const OUTSIDE_FINALIZER_PREFIX: &str = EXTERNAL_FINALIZER_PREFIX;

    /// Former name of [`is_platform_group`].
    #[deprecated(note = "use `is_platform_group`")]
    pub fn is_judged_group(group: &str) -> bool {
        is_platform_group(group)
    }

    /// Former name of [`admin_credentials_secret`].
    #[deprecated(note = "use `admin_credentials_secret`")]
    pub fn admin_desk(provider: &str) -> String {
        admin_credentials_secret(provider)
    }
}
