//! `allot store migrate`: moves a platform between a data directory and etcd.
//!
//! Marking the source is the commit point. Before it, the source can still be served and a repeated command starts
//! over. After it, a repeated command only activates the target.

use allotment_server::transfer::{Content, DirectoryLocation, EtcdLocation, Location, Side, no_platform};
use allotment_system::data_dir::marker::Marker;
use allotment_system::exit::Outcome;

use super::{data_dir, not_empty};
use crate::cli::{Engine, StoreMigrate};
use crate::output::note;

/// Runs or resumes a migration.
pub(crate) async fn run(arguments: StoreMigrate) -> Outcome {
    let dir = data_dir(arguments.data_dir, &arguments.encryption)?;
    let mut directory = DirectoryLocation::new(dir.clone());
    let etcd_side = match arguments.to {
        Engine::Embedded => Side::Source,
        // Connecting initializes an empty prefix and binds it to the key, so a wrong directory or key must fail first.
        Engine::Etcd => match directory.content().await? {
            Content::Empty => return Err(no_platform(&directory)),
            Content::Platform | Content::Marked(_) => dir.check_keyring().map(|()| Side::Target)?,
        },
    };
    let mut etcd = EtcdLocation::connect(arguments.etcd.options(arguments.encryption.keyring()?), etcd_side).await?;
    let (source, target): (&mut dyn Location, &mut dyn Location) = match arguments.to {
        Engine::Etcd => (&mut directory, &mut etcd),
        Engine::Embedded => (&mut etcd, &mut directory),
    };
    let migrated = migrate(source, target).await;
    source.close().await;
    target.close().await;
    migrated?;
    note(&format!("The platform is now in {target}. Start the server there, with the same --listen and --url."));
    Ok(())
}

async fn migrate(source: &mut dyn Location, target: &mut dyn Location) -> Outcome {
    let retired = match (source.content().await?, target.content().await?) {
        (Content::Marked(retired), Content::Marked(incoming))
            if retired.moved_to.is_some() && incoming == (Marker { moved_to: None, ..retired.clone() }) =>
        {
            retired
        }
        (Content::Marked(retired), Content::Platform) if retired.moved_to == Some(target.to_string()) => {
            return Ok(());
        }
        (Content::Marked(marker), _) => return Err(marker.failure(&*source)),
        (Content::Empty, _) => return Err(no_platform(source)),
        (Content::Platform, Content::Platform) => return Err(not_empty(target)),
        (Content::Platform, found) => {
            let data = source.read_exclusively().await?;
            let marker = data.new_marker();
            // A marked target of the same platform is an interrupted attempt, or the source of an earlier migration.
            if matches!(found, Content::Marked(found) if found.platform != marker.platform) {
                return Err(not_empty(target));
            }
            target.import(data, &marker).await?;
            Marker { moved_to: Some(target.to_string()), ..marker }
        }
    };
    source.retire(&retired).await?;
    target.activate().await
}

#[cfg(test)]
mod tests {
    use std::fmt;
    use std::path::Path;
    use std::sync::Arc;

    use allotment_machinery::object::Encoded;
    use allotment_pki::RandomKeys;
    use allotment_server::transfer::PlatformData;
    use allotment_store::{Embedded, Expect, Key, Keyring, Options, Resource, Store as _, Template, Tenant, Write};
    use allotment_system::data_dir::DataDir;
    use allotment_system::exit::{Code, Failure};
    use async_trait::async_trait;

    use super::*;

    /// A location whose process dies after the step `last`.
    struct Interrupted {
        inner: DirectoryLocation,
        last: &'static str,
    }

    impl Interrupted {
        fn new(root: &Path, last: &'static str) -> Self {
            Interrupted { inner: DirectoryLocation::new(DataDir::inspect(root).unwrap()), last }
        }

        fn after(&self, step: &str) -> Outcome {
            if step == self.last { Err(Failure::new(Code::Interrupted, "killed")) } else { Ok(()) }
        }
    }

    impl fmt::Display for Interrupted {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            self.inner.fmt(f)
        }
    }

    #[async_trait(?Send)]
    impl Location for Interrupted {
        async fn content(&self) -> Result<Content, Failure> {
            self.inner.content().await
        }

        async fn read(&self) -> Result<PlatformData, Failure> {
            self.inner.read().await
        }

        async fn read_exclusively(&mut self) -> Result<PlatformData, Failure> {
            self.inner.read_exclusively().await
        }

        async fn import(&mut self, data: PlatformData, marker: &Marker) -> Outcome {
            self.inner.import(data, marker).await.and_then(|()| self.after("import"))
        }

        async fn discard(&mut self, marker: &Marker) -> Outcome {
            self.inner.discard(marker).await
        }

        async fn activate(&mut self) -> Outcome {
            self.inner.activate().await.and_then(|()| self.after("activate"))
        }

        async fn retire(&mut self, marker: &Marker) -> Outcome {
            self.inner.retire(marker).await.and_then(|()| self.after("retire"))
        }

        async fn mark_restored(&mut self, instance: &allotment_core::instance::Instance) -> Result<(), Failure> {
            self.inner.mark_restored(instance).await
        }

        async fn close(&mut self) {
            self.inner.close().await;
        }
    }

    async fn attempt(from: &Path, to: &Path, last: &'static str) -> Result<(), Code> {
        let (mut source, mut target) = (Interrupted::new(from, last), Interrupted::new(to, last));
        let result = migrate(&mut source, &mut target).await;
        source.close().await;
        target.close().await;
        result.map_err(|failure| failure.code)
    }

    async fn count(data: PlatformData) -> usize {
        data.objects.scan(|_| true, &mut |_, _| {}).await.unwrap().objects
    }

    fn is_servable(root: &Path) -> bool {
        DataDir::inspect(root).and_then(|dir| dir.identity()).is_ok_and(|identity| identity.is_some())
    }

    async fn write(root: &Path, name: &str) {
        let store = Embedded::open(&root.join("store"), Options::default()).await.unwrap();
        let (tenant, template) = (Tenant::platform(), Arc::new(Template { id: "empty".into(), entries: Vec::new() }));
        store.commit(Write::Instantiate { tenant: tenant.clone(), template }).await.unwrap();
        let key = Key { tenant, resource: Resource::new("namespaces", ""), namespace: "".into(), name: name.into() };
        let object = allotment_machinery::json::parse(br#"{"metadata":{"uid":"u"}}"#).unwrap();
        let body = object.as_object().and_then(Encoded::of).unwrap();
        store.commit(Write::Put { key, expect: Expect::Absent, body }).await.unwrap();
        store.close().await;
    }

    #[tokio::test]
    async fn reading_with_a_key_leaves_a_plain_source_plain() {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().join("from");
        let dir = DataDir::inspect(&root).unwrap();
        write(&root, "first").await;
        dir.new_identity(&RandomKeys, 1_800_000_000).unwrap();
        dir.set_address(([127, 0, 0, 1], 7443).into()).unwrap();
        let keyring = Keyring::parse(&Keyring::generate_line()).unwrap();
        let mut source = DirectoryLocation::new(dir.with_keyring(Some(keyring)));
        assert_eq!(count(source.read_exclusively().await.unwrap()).await, 1);
        source.close().await;
        assert_eq!(allotment_store::check(&root.join("store")).await.unwrap().objects, 1);
    }

    #[tokio::test]
    async fn target_with_a_configuration_file_keeps_the_url() {
        let temp = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| temp.path().join(name));
        let [source, target] = [&from, &to].map(|root| DataDir::inspect(root).unwrap());
        write(&from, "first").await;
        source.new_identity(&RandomKeys, 1_800_000_000).unwrap();
        source.set_address(([127, 0, 0, 1], 7443).into()).unwrap();
        source.set_url(Some("https://new.example")).unwrap();
        target.create().unwrap();
        target
            .set_flags(&["--config=/a.yaml", "--etcd-prefix=/a", "--url=https://old.example"].map(str::to_owned))
            .unwrap();
        assert_eq!(attempt(&from, &to, "").await, Ok(()));
        assert_eq!(target.flags().unwrap(), ["--config=/a.yaml", "--url=https://new.example"]);
    }

    #[tokio::test]
    async fn resumes_after_each_step_and_never_serves_both_sides() {
        for (last, servable) in [("import", [true, false]), ("retire", [false, false]), ("activate", [false, true])] {
            let temp = tempfile::tempdir().unwrap();
            let [from, to, other] = ["from", "to", "other"].map(|name| temp.path().join(name));
            let dir = DataDir::inspect(&from).unwrap();
            write(&from, "first").await;
            dir.new_identity(&RandomKeys, 1_800_000_000).unwrap();
            dir.set_address(([127, 0, 0, 1], 7443).into()).unwrap();
            assert_eq!(attempt(&from, &other, "import").await, Err(Code::Interrupted));

            assert_eq!(attempt(&from, &to, last).await, Err(Code::Interrupted));
            assert_eq!([is_servable(&from), is_servable(&to)], servable, "after {last}");
            if servable[0] {
                write(&from, "second").await;
            }
            assert_eq!(attempt(&from, &to, "").await, Ok(()), "after {last}");
            let data = Interrupted::new(&to, "").read().await.unwrap();
            assert_eq!(count(data).await, 1 + usize::from(servable[0]), "after {last}");
            assert_eq!(attempt(&from, &other, "").await, Err(Code::DataDirUnusable), "the copy in `other` is stale");
            assert_eq!([&from, &to, &other].map(|root| is_servable(root)), [false, true, false]);
        }
    }
}
