//! Verifies that data, kubeconfigs and scripts from earlier releases keep working.

mod checks;
mod conditions;
mod corrections;
mod crd_guard;
mod etcd;
mod fixture;
mod kubelet;
mod life_cycle;
mod objects;
mod owners_host;
mod people;
mod previews;
mod responses;
mod superset;
mod transfers;
mod upgrade;

/// The recordings of the last release.
const LAST_RELEASE: &str = "v0.5";

/// Declares a module that runs the common `checks`, and the listed ones, on the recordings in one directory.
macro_rules! release {
    ($module:ident in $dir:literal: $($additional:tt)*) => {
        mod $module {
            tests! { $dir:
                store_opens_with_every_object,
                kubeconfigs_keep_exactly_their_access,
                routes_serve_the_recorded_resources_and_objects,
                commands_keep_their_exit_codes_and_json_output,
                commands_keep_their_flags,
                upgraded_crds_are_marked_as_newer,
                $($additional)*
            }
        }
    };
}

macro_rules! tests {
    ($dir:literal: $($(#[$attribute:meta])* $check:ident,)*) => {$(
        #[tokio::test]
        $(#[$attribute])*
        async fn $check() {
            crate::checks::$check(crate::fixture::Fixture::new($dir)).await;
        }
    )*};
}

release! { v0_1 in "v0.1": }

release! { v0_2 in "v0.2":
    metrics_keep_their_names_types_and_labels,
    encrypted_store_opens_with_its_key,
    backup_restores,
    encrypted_backup_restores,
    #[ignore = "needs etcd"]
    etcd_prefix_opens,
    #[ignore = "needs etcd"]
    encrypted_etcd_prefix_opens,
}

release! { v0_3 in "v0.3":
    metrics_keep_their_names_types_and_labels,
    snapshot_yields_a_new_copy,
    encrypted_store_opens_with_its_key,
    backup_restores,
    encrypted_backup_restores,
    #[ignore = "needs etcd"]
    etcd_prefix_opens,
    #[ignore = "needs etcd"]
    encrypted_etcd_prefix_opens,
}

release! { v0_4 in "v0.4":
    metrics_keep_their_names_types_and_labels,
    snapshot_yields_a_new_copy,
    login_keeps_its_team_and_its_cluster,
    sleeping_cluster_wakes,
    move_finishes,
    encrypted_store_opens_with_its_key,
    backup_restores,
    encrypted_backup_restores,
    #[ignore = "needs etcd"]
    etcd_prefix_opens,
    #[ignore = "needs etcd"]
    encrypted_etcd_prefix_opens,
}

release! { v0_5 in "v0.5":
    metrics_keep_their_names_types_and_labels,
    snapshot_yields_a_new_copy,
    snapshot_file_imports,
    login_keeps_its_team_and_its_cluster,
    creator_manages_only_their_own_clusters,
    blocks_hold_until_they_are_lifted,
    sleeping_cluster_wakes,
    move_finishes,
    deleted_cluster_comes_back,
    encrypted_store_opens_with_its_key,
    backup_restores,
    encrypted_backup_restores,
    #[ignore = "needs etcd"]
    etcd_prefix_opens,
    #[ignore = "needs etcd"]
    encrypted_etcd_prefix_opens,
}

/// The tests on the other platforms of 0.5. Their hosts need a worker thread while a command blocks the test.
mod v0_5_hosts {
    use crate::fixture::Fixture;

    #[tokio::test(flavor = "multi_thread")]
    async fn previews_continue_their_sleep() {
        crate::previews::previews_continue_their_sleep(Fixture::new("v0.5/personal")).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn owners_host_keeps_its_freedoms_until_it_is_shared() {
        crate::owners_host::owners_host_keeps_its_freedoms_until_it_is_shared(Fixture::new("v0.5/personal")).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root and the transfer image"]
    async fn transfers_finish_with_their_data() {
        crate::transfers::transfers_finish_with_their_data("v0.5").await;
    }
}

#[test]
fn sample_deployment_names_this_version() {
    let deployment = include_str!("../../../../deploy/controllers/deployment.yaml");
    assert!(deployment.contains(concat!("image: allot:", env!("CARGO_PKG_VERSION"), "\n")));
}
