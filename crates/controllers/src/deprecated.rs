//! Former names of public items. Each module is re-exported from the module that it is named after.

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_core::catalog::{Catalog, ProfileKey};
use allotment_core::requests::Snapshot;
use kube::Client;

use crate::framework::{Controllers, ObjectKey};

impl Controllers {
    #[deprecated(note = "use `refresh_dependents`")]
    pub async fn hear_of_users(
        &self,
        client: &Client,
        profile: &ProfileKey,
        possibly_stale: impl Fn(&Catalog) -> BTreeSet<ObjectKey>,
        limit: Duration,
    ) {
        self.refresh_dependents(client, profile, possibly_stale, limit).await
    }

    #[deprecated(note = "use `initial_reconciles_done`")]
    pub fn first_turns_are_done(&self) -> bool {
        self.initial_reconciles_done()
    }

    #[deprecated(note = "use `try_with_snapshot`")]
    pub fn with_whole_snapshot<T>(&self, read: impl FnOnce(&Snapshot) -> T) -> Option<T> {
        self.try_with_snapshot(read)
    }
}

#[deprecated(note = "use `remove_prefix_policy`")]
pub async fn take_prefixes_out(admin: &Client) -> Result<(), kube::Error> {
    crate::remove_prefix_policy(admin).await
}

pub(crate) mod framework {
    use std::error::Error;
    use std::fmt::Debug;
    use std::sync::Arc;
    use std::time::Duration;

    use allotment_api::reasons::EventReason;
    use kube::api::DynamicObject;
    use kube::runtime::watcher::Event;
    use kube::{Api, Client, Resource};
    use serde::de::DeserializeOwned;

    use crate::framework::*;

    #[deprecated(note = "use `FailureSignal`")]
    pub type Alarm = FailureSignal;
    #[deprecated(note = "use `RestartBackoff`")]
    pub type Anew = RestartBackoff;
    #[deprecated(note = "use `LeaderElector`")]
    pub type Candidate = LeaderElector;
    #[deprecated(note = "use `DataDirId`")]
    pub type Holdings = DataDirId;
    #[deprecated(note = "use `EnsureOutcome`")]
    pub type Kept = EnsureOutcome;
    #[deprecated(note = "use `ConcurrencyKey`")]
    pub type Lane = ConcurrencyKey;
    #[deprecated(note = "use `Repair`")]
    pub type Mended = Repair;
    #[deprecated(note = "use `ObjectCache`")]
    pub type Mirror<K> = ObjectCache<K>;
    #[deprecated(note = "use `LeaseTiming`")]
    pub type Pace = LeaseTiming;
    #[deprecated(note = "use `Env`")]
    pub type Seams = Env;
    #[deprecated(note = "use `LogThrottle`")]
    pub type Troubles = LogThrottle;
    #[deprecated(note = "use `DesiredObject`")]
    pub type Whole<'a> = DesiredObject<'a>;

    #[deprecated(note = "use `error_hint`")]
    pub fn advice(error: &(dyn Error + 'static)) -> &'static str {
        error_hint(error)
    }

    #[deprecated(note = "use `error_chain`")]
    pub fn chain(error: &(dyn Error + 'static)) -> String {
        error_chain(error)
    }

    #[deprecated(note = "use `log_failure`")]
    pub fn tell(throttle: &LogThrottle, message: &str, error: &(dyn Error + 'static)) {
        log_failure(throttle, message, error)
    }

    #[deprecated(note = "use `is_not_found`")]
    pub fn is_gone(error: &kube::Error) -> bool {
        is_not_found(error)
    }

    #[deprecated(note = "use `run_watch`")]
    pub async fn follow<K>(api: Api<K>, labels: &str, synced: Synced, sink: impl FnMut(Event<K>) + Send)
    where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        run_watch(api, labels, synced, sink).await
    }

    #[deprecated(note = "use `run_watch_paged`")]
    pub async fn follow_paged<K>(api: Api<K>, page_size: u32, synced: Synced, sink: impl FnMut(Event<K>) + Send)
    where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        run_watch_paged(api, page_size, synced, sink).await
    }

    #[deprecated(note = "use `supervise`")]
    pub async fn keep<T, F>(tasks: &Tasks, start: impl FnMut(Tasks) -> F, on_failure: impl FnMut()) -> T
    where
        F: Future<Output = T>,
    {
        supervise(tasks, start, on_failure).await
    }

    #[deprecated(note = "use `emit_warning`")]
    pub async fn warn_of<K: Resource<DynamicType = ()>>(
        client: &Client,
        env: &Env,
        object: &K,
        reason: EventReason,
        message: &str,
    ) -> Result<(), kube::Error> {
        emit_warning(client, env, object, reason, message).await
    }

    #[deprecated(note = "use `run_controller`")]
    pub async fn work<R>(controller: Arc<dyn Reconcile>, queue: Arc<Queue<ObjectKey, R>>, concurrency: usize)
    where
        R: Clone + Debug + Default + Ord + Send,
    {
        run_controller(controller, queue, concurrency).await
    }

    impl DesiredObject<'_> {
        #[deprecated(note = "use `ensure`")]
        pub async fn keep(self, api: &Api<DynamicObject>) -> Result<EnsureOutcome, kube::Error> {
            self.ensure(api).await
        }

        #[deprecated(note = "use `repair`")]
        pub async fn mend(
            self,
            api: &Api<DynamicObject>,
            existing: Option<DynamicObject>,
        ) -> Result<EnsureOutcome, kube::Error> {
            self.repair(api, existing).await
        }
    }

    impl FailureSignal {
        #[deprecated(note = "use `trigger`")]
        pub fn ring(&self, reason: impl Into<String>) {
            self.trigger(reason)
        }

        #[deprecated(note = "use `triggered`")]
        pub async fn rung(&self) -> String {
            self.triggered().await
        }

        #[deprecated(note = "use `reason`")]
        pub fn why(&self) -> Option<&str> {
            self.reason()
        }
    }

    impl LeaderElector {
        #[deprecated(note = "use `with_data_dir_id`")]
        pub fn holding(self, data_dir_id: DataDirId) -> Self {
            self.with_data_dir_id(data_dir_id)
        }
    }

    impl LogThrottle {
        #[deprecated(note = "use `record`")]
        pub fn again(&self, text: &str) -> Option<u64> {
            self.record(text)
        }
    }

    impl<K: Resource> ObjectCache<K> {
        #[deprecated(note = "use `apply_event`")]
        pub fn watched(&mut self, event: Event<K>) -> Vec<Change<K>> {
            self.apply_event(event)
        }

        #[deprecated(note = "use `apply_response`")]
        pub fn written(&mut self, object: K) -> Option<Change<K>> {
            self.apply_response(object)
        }
    }

    impl RestartBackoff {
        #[deprecated(note = "use `next_delay`")]
        pub fn after(&mut self, uptime: Duration) -> Duration {
            self.next_delay(uptime)
        }
    }

    impl Tasks {
        #[deprecated(note = "use `with_failure_signal`")]
        pub fn ringing(signal: FailureSignal) -> Self {
            Self::with_failure_signal(signal)
        }

        #[deprecated(note = "use `child`")]
        pub fn part(&self) -> Self {
            self.child()
        }

        #[deprecated(note = "use `failure_signal`")]
        pub fn alarm(&self) -> &FailureSignal {
            self.failure_signal()
        }
    }

    impl Term {
        #[deprecated(note = "use `keep_renewing`")]
        pub async fn keep(&mut self) -> String {
            self.keep_renewing().await
        }

        #[deprecated(note = "use `fenced_client`")]
        pub fn guard(&self, client: Client) -> Client {
            self.fenced_client(client)
        }
    }
}

pub(crate) mod providers {
    use allotment_api::requests::Cluster;

    #[doc(hidden)]
    pub use crate::providers::NoopRunner as Nowhere;
    use crate::providers::*;
    use crate::requests::cache::RequestsCache;

    #[deprecated(note = "use `ProviderRegistry`")]
    pub type Directory = ProviderRegistry;
    #[deprecated(note = "use `ProbeOutcome`")]
    pub type Looked = ProbeOutcome;
    #[deprecated(note = "use `ClusterContext`")]
    pub type Order = ClusterContext;
    #[deprecated(note = "use `ExternalProviders`")]
    pub type Outside = ExternalProviders;
    #[deprecated(note = "use `ProviderController`")]
    pub type Providers = ProviderController;
    #[deprecated(note = "use `RunSpec`")]
    pub type RunOrder = RunSpec;
    #[deprecated(note = "use `StateCallback`")]
    pub type Told = StateCallback;

    impl ProviderRegistry {
        #[deprecated(note = "use `context`")]
        pub fn order(&self, cache: &RequestsCache, provider: &dyn Provider, cluster: &Cluster) -> ClusterContext {
            self.context(cache, provider, cluster)
        }
    }
}

pub(crate) mod kind {
    use crate::providers::kind::{MAX_OUTPUT_BYTES, ProgramOutput};

    #[deprecated(note = "use `ProgramOutput`")]
    pub type Ran = ProgramOutput;

    #[deprecated(note = "use `MAX_OUTPUT_BYTES`")]
    pub const MOST_OUTPUT: usize = MAX_OUTPUT_BYTES;
}
