//! Tests the restart of the embedded controllers.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use allotment_apiserver::ReadinessCheck as _;
use allotment_controllers::providers::kind::NoPrograms;
use allotment_machinery::env::{Clock, Entropy};
use allotment_pki::RandomKeys;
use allotment_store::{HistoryLimits, Memory};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::{ObjectMeta, PostParams};
use tokio::time::{Instant, sleep};

use super::*;

const NOW: i64 = 1_767_225_600;

#[derive(Debug, Default)]
struct FakeEnv(AtomicU64);

impl Clock for FakeEnv {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::from_second(NOW).expect("a time")
    }
}

impl Entropy for FakeEnv {
    fn fill(&self, buffer: &mut [u8]) {
        let next = self.0.fetch_add(1, Ordering::Relaxed).to_le_bytes();
        buffer.iter_mut().zip(next.iter().cycle()).for_each(|(byte, next)| *byte = *next);
    }
}

async fn landscape() -> Landscape {
    let env = Arc::<FakeEnv>::default();
    let key = || RandomKeys.generate().expect("a key");
    let config = Config {
        store: Arc::new(Memory::new(0, HistoryLimits::default())),
        seams: Env { clock: env.clone(), entropy: env.clone() },
        keys: Arc::new(RandomKeys),
        authority: CertificateAuthority::new("test", key(), NOW, 10 * 365 * 24 * 3600).expect("an authority"),
        service_account_key: key(),
        created: env.now(),
        url: "https://127.0.0.1:1".to_owned(),
        programs: Arc::new(NoPrograms),
    };
    let landscape = Landscape::serve(config).await.expect("a landscape");
    landscape.ensure().await.expect("installation succeeds");
    landscape
}

#[tokio::test(start_paused = true)]
async fn panic_restarts_controllers_while_api_stays_available() {
    let landscape = landscape().await;
    let (readiness, client, server) =
        (landscape.readiness.clone(), landscape.client().clone(), landscape.server().clone());
    let (tasks, task_sets) = (Tasks::default(), Arc::<Mutex<Vec<Tasks>>>::default());
    let started = task_sets.clone();
    let settings = Settings {
        access_token_lifetime: Duration::from_secs(3600),
        provisioning_deadline: Duration::from_secs(3600),
        without_catalog: false,
    };
    landscape
        .supervise_with(&tasks, settings, move |set| started.lock().expect("not poisoned").push(set.clone()))
        .await;
    assert_eq!(readiness.check().await, Ok(()));

    let failed_at = Instant::now();
    task_sets.lock().expect("not poisoned")[0].spawn(async { panic!("injected") });
    while readiness.check().await.is_ok() {
        tokio::task::yield_now().await;
    }
    assert_eq!(readiness.check().await, Err("controllers are not running".to_owned()));
    let name = ObjectMeta { name: Some("meanwhile".to_owned()), ..ObjectMeta::default() };
    let namespace = Namespace { metadata: name, ..Namespace::default() };
    Api::all(client).create(&PostParams::default(), &namespace).await.expect("the API is served");
    assert!(
        readiness.check().await.is_err() && task_sets.lock().expect("not poisoned").len() == 1,
        "the restart is delayed"
    );

    while readiness.check().await.is_err() {
        sleep(Duration::from_millis(10)).await;
    }
    assert!(failed_at.elapsed() >= Duration::from_secs(1), "{:?}", failed_at.elapsed());
    assert_eq!((task_sets.lock().expect("not poisoned").len(), tasks.failure_signal().reason()), (2, None));
    tasks.stop().await;
    server.stop().await;
}
