//! The compact forms in which catalog objects are cached: CloudProfiles indexed for rendering, private profiles without
//! their rendered result, and Shoots reduced to what they use.

use std::borrow::Cow;
use std::fmt::Debug;
use std::sync::Arc;

use allotment_api::catalog::{CachedNamespacedProfile, CachedProfile, CloudProfile, Parts, Shoot, Stored, Undecodable};
use allotment_core::catalog::{CachedShoot, IndexedCloudProfile, PrivateKind, UndecodableProfile};
use allotment_framework::ObjectCache;
use k8s_openapi::NamespaceResourceScope;
use kube::Resource;
use kube::api::ObjectMeta;

use super::cache::State;

/// A cached catalog object.
#[derive(Clone, Debug)]
pub(crate) enum Entry<T> {
    /// A decoded object, or any Shoot.
    Decoded(Arc<T>),
    /// The recoverable parts of a profile that failed to decode.
    Undecodable(Arc<UndecodableProfile>),
}

/// The cached form of an API kind.
pub(crate) trait CachedForm: Clone + Debug + Send + Sync + 'static {
    /// The API kind.
    type Kind: Resource<DynamicType = ()> + Parts;
    /// Returns the cached objects of this kind.
    fn entries(state: &State) -> &ObjectCache<Entry<Self>>;
    /// Converts a decoded object.
    fn from_object(object: Self::Kind) -> Self;
    /// Converts an object that failed to decode.
    fn from_undecodable(object: Undecodable) -> Entry<Self> {
        Entry::Undecodable(Arc::new(UndecodableProfile::read(object)))
    }
    fn metadata(&self) -> &ObjectMeta;
    fn metadata_mut(&mut self) -> &mut ObjectMeta;
    /// Returns the decode error if this value was built from an undecodable object.
    fn decode_error(&self) -> Option<&str> {
        None
    }
}

/// The cached form of one kind of private profile.
pub(crate) trait PrivateForm:
    CachedForm<Kind = Self> + Resource<DynamicType = (), Scope = NamespaceResourceScope> + Parts
{
    const KIND: PrivateKind;
    /// Wraps a profile of this kind.
    fn wrap(profile: CachedProfile) -> Self;
}

impl PrivateForm for CachedProfile {
    const KIND: PrivateKind = PrivateKind::Private;

    fn wrap(profile: CachedProfile) -> Self {
        profile
    }
}

impl PrivateForm for CachedNamespacedProfile {
    const KIND: PrivateKind = PrivateKind::Namespaced;

    fn wrap(profile: CachedProfile) -> Self {
        CachedNamespacedProfile::new(profile)
    }
}

impl CachedForm for IndexedCloudProfile {
    type Kind = CloudProfile;

    fn entries(state: &State) -> &ObjectCache<Entry<Self>> {
        &state.profiles
    }

    fn from_object(profile: CloudProfile) -> Self {
        IndexedCloudProfile::new(profile)
    }

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

impl CachedForm for CachedProfile {
    type Kind = CachedProfile;

    fn entries(state: &State) -> &ObjectCache<Entry<Self>> {
        &state.private
    }

    fn from_object(profile: CachedProfile) -> Self {
        profile
    }

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

impl CachedForm for CachedNamespacedProfile {
    type Kind = CachedNamespacedProfile;

    fn entries(state: &State) -> &ObjectCache<Entry<Self>> {
        &state.namespaced
    }

    fn from_object(profile: CachedNamespacedProfile) -> Self {
        profile
    }

    fn metadata(&self) -> &ObjectMeta {
        self.meta()
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        self.meta_mut()
    }
}

impl CachedForm for CachedShoot {
    type Kind = Shoot;

    fn entries(state: &State) -> &ObjectCache<Entry<Self>> {
        &state.shoots
    }

    fn from_object(shoot: Shoot) -> Self {
        CachedShoot::read(&shoot)
    }

    fn from_undecodable(shoot: Undecodable) -> Entry<Self> {
        Entry::Decoded(Arc::new(CachedShoot::from_undecodable(&shoot)))
    }

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }

    fn decode_error(&self) -> Option<&str> {
        self.unclear.as_ref().map(|unclear| unclear.why.as_str())
    }
}

impl<T: CachedForm> Entry<T> {
    /// Converts an object from the API server.
    pub(crate) fn new(object: Stored<T::Kind>) -> Self {
        match object {
            Stored::Read(object) => Entry::Decoded(Arc::new(T::from_object(object))),
            Stored::Unread(object) => T::from_undecodable(*object),
        }
    }

    /// Returns the decode error, if any.
    pub(crate) fn decode_error(&self) -> Option<&str> {
        match self {
            Entry::Decoded(object) => object.decode_error(),
            Entry::Undecodable(object) => Some(&object.why),
        }
    }
}

impl<T: CachedForm> Resource for Entry<T> {
    type DynamicType = ();
    type Scope = <T::Kind as Resource>::Scope;

    fn kind(_: &()) -> Cow<'_, str> {
        T::Kind::kind(&())
    }

    fn group(_: &()) -> Cow<'_, str> {
        T::Kind::group(&())
    }

    fn version(_: &()) -> Cow<'_, str> {
        T::Kind::version(&())
    }

    fn plural(_: &()) -> Cow<'_, str> {
        T::Kind::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        match self {
            Entry::Decoded(object) => object.metadata(),
            Entry::Undecodable(object) => &object.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match self {
            Entry::Decoded(object) => Arc::make_mut(object).metadata_mut(),
            Entry::Undecodable(object) => &mut Arc::make_mut(object).metadata,
        }
    }
}
