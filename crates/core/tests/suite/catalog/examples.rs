//! Tests the manifests from the private profile proposal (GEP-25) and Gardener's example manifests.
//!
//! Gardener's examples are third-party test data, which is not in this repository.

use allotment_api::catalog::{CloudProfileSpec, PrivateCloudProfileSpec, RenderedProfile};
use allotment_core::catalog::{
    Parent, correct, render, validate_cloud_profile, validate_private_profile, without_expired,
};
use allotment_machinery::yaml;
use serde::de::DeserializeOwned;

use super::{at, create, spec, to_yaml};

pub(crate) const PARENT: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata:
  name: aws-central-cloud-profile
spec:
  type: aws
  kubernetes:
    versions:
      - version: 1.27.1
      - version: 1.26.3
      - version: 1.25.8
      - version: 1.24.6
      - version: 1.28.6
        expirationDate: 2023-02-02T01:02:03Z
  machineImages:
    - name: suse-chost
      versions:
        - version: 15.4
        - version: 14.4
        - version: 13.6
  machineTypes:
    - name: m5.large
      cpu: \"4\"
      gpu: \"0\"
      memory: 8Gi
  volumeTypes:
    - name: gp3
      class: standard
      usable: true
  regions:
    - name: europe-central-1
      zones:
        - name: europe-central-1a
        - name: europe-central-1b
        - name: europe-central-1c
";

pub(crate) const PRIVATE: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata:
  name: private-cloud-profile-xyz
  namespace: project-xyz
spec:
  parent: aws-central-cloud-profile
  kubernetes:
    versions:
      - version: 1.28.6
        expirationDate: 2024-06-06T01:02:03Z
  machineImages:
    - name: suse-chost
      versions:
        - version: 16.4
          expirationDate: 2023-08-8T23:59:59Z
  machineTypes:
    - name: m5.xlarge
      cpu: \"8\"
      gpu: \"0\"
      memory: 16Gi
  volumeTypes:
    - name: ab6
      class: premium
      usable: true
  regions:
    - name: europe-special
      zones:
        - name: europe-custom-1a
        - name: europe-custom-1b
        - name: europe-custom-1c
";

/// The proposal's result, with the parent's entries first and the formatting errors corrected.
const RESULT: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata:
  name: private-cloud-profile-xyz
spec:
  type: aws
  kubernetes:
    versions:
      - version: 1.27.1
      - version: 1.26.3
      - version: 1.25.8
      - version: 1.24.6
      - version: 1.28.6
        expirationDate: 2024-06-06T01:02:03Z
  machineImages:
    - name: suse-chost
      versions:
        - version: '15.4'
        - version: '14.4'
        - version: '13.6'
        - version: '16.4'
          expirationDate: 2023-08-08T23:59:59Z
  machineTypes:
    - name: m5.large
      cpu: \"4\"
      gpu: \"0\"
      memory: 8Gi
    - name: m5.xlarge
      cpu: \"8\"
      gpu: \"0\"
      memory: 16Gi
  volumeTypes:
    - name: gp3
      class: standard
      usable: true
    - name: ab6
      class: premium
      usable: true
  regions:
    - name: europe-central-1
      zones:
        - name: europe-central-1a
        - name: europe-central-1b
        - name: europe-central-1c
    - name: europe-special
      zones:
        - name: europe-custom-1a
        - name: europe-custom-1b
        - name: europe-custom-1c
";

/// Returns a manifest's corrected spec and the correction messages.
fn corrected<T: DeserializeOwned>(text: &str) -> (T, Vec<String>) {
    let mut value = yaml::parse(text).expect("YAML");
    let corrections = correct(&mut value).iter().map(ToString::to_string).collect();
    (spec(&value.to_string()), corrections)
}

#[test]
fn renders_proposal_example() {
    let (cloud, corrections): (CloudProfileSpec, _) = corrected(PARENT);
    let number = |version: &str| {
        format!(
            "spec.machineImages[suse-chost].versions[{version}].version: {version}: must be a string, not a number: \
             quote the version as \"{version}\""
        )
    };
    assert_eq!(corrections, [number("15.4"), number("14.4"), number("13.6")]);
    let (private, corrections): (PrivateCloudProfileSpec, _) = corrected(PRIVATE);
    let date = "spec.machineImages[suse-chost].versions[16.4].expirationDate: \"2023-08-8T23:59:59Z\": must be an \
                RFC 3339 timestamp: use \"2023-08-08T23:59:59Z\"";
    assert_eq!(corrections, [number("16.4"), date.to_owned()]);

    let before = "2023-01-01T00:00:00Z";
    let newest = "spec.kubernetes.versions[1.28.6].expirationDate: the newest Kubernetes version expires at";
    let report = validate_cloud_profile(&cloud, None, at(before));
    assert_eq!(report.errors, []);
    assert!(matches!(report.warnings.as_slice(), [only] if only.starts_with(newest)), "{:?}", report.warnings);

    let parent = Parent::new("aws-central-cloud-profile", cloud);
    let write = create(&parent, before);
    assert_eq!(without_expired(&private, &write), None);
    let report = validate_private_profile(&private, &write);
    assert_eq!(report.errors, []);
    assert!(matches!(report.warnings.as_slice(), [only] if only.starts_with(newest)), "{:?}", report.warnings);

    let rendered = render(&parent, &private);
    assert_eq!((rendered.conflicts.len(), rendered.faults.len()), (0, 0));
    let object = RenderedProfile::new("private-cloud-profile-xyz", rendered.spec.clone());
    assert_eq!(to_yaml(&object), yaml::to_string(&yaml::parse(RESULT).expect("YAML")));
    assert_eq!(validate_cloud_profile(&rendered.spec, None, at(before)).errors, []);
}

#[test]
fn rejects_proposal_example_after_its_dates() {
    let (cloud, _) = corrected(PARENT);
    let (private, _): (PrivateCloudProfileSpec, _) = corrected(PRIVATE);
    let parent = Parent::new("aws-central-cloud-profile", cloud);
    let report = validate_private_profile(&private, &create(&parent, "2025-01-01T00:00:00Z"));
    let messages: Vec<String> = report.errors.iter().map(ToString::to_string).collect();
    assert_eq!(
        messages,
        [
            "spec.kubernetes.versions[1.28.6].expirationDate: Invalid value: \"2024-06-06T01:02:03Z\": is in the \
             past: choose a future date or remove the version",
            "spec.machineImages[suse-chost].versions[16.4].expirationDate: Invalid value: \"2023-08-08T23:59:59Z\": \
             is in the past: choose a future date or remove the version",
        ]
    );
}

#[test]
fn formatting_errors_suggest_correction() {
    let parent = Parent::new("aws-central-cloud-profile", corrected(PARENT).0);
    let quoted: PrivateCloudProfileSpec = spec(&PRIVATE.replace("16.4", "'16.4'"));
    let report = validate_private_profile(&quoted, &create(&parent, "2023-01-01T00:00:00Z"));
    let messages: Vec<String> = report.errors.iter().map(ToString::to_string).collect();
    assert_eq!(
        messages,
        ["spec.machineImages[suse-chost].versions[16.4].expirationDate: Invalid value: \"2023-08-8T23:59:59Z\": \
             must be an RFC 3339 timestamp: use \"2023-08-08T23:59:59Z\""]
    );
    let mut value = yaml::parse(PARENT).expect("YAML");
    assert_eq!(
        correct(&mut value)[0].error().to_string(),
        "spec.machineImages[suse-chost].versions[15.4].version: Invalid value: 15.4: must be a string, not a number: \
         quote the version as \"15.4\""
    );
}

#[test]
fn validates_and_renders_gardener_examples() {
    let Some(dir) = allotment_skip::shared_data::find("gardener") else { return };
    let read = |name: &str| std::fs::read_to_string(dir.join(name)).expect(name);
    let (cloud, corrections): (CloudProfileSpec, _) = corrected(&read("30-cloudprofile.yaml"));
    assert_eq!(corrections, Vec::<String>::new());
    let now = "2025-01-01T00:00:00Z";
    assert_eq!(validate_cloud_profile(&cloud, None, at(now)).errors, []);
    let (private, _): (PrivateCloudProfileSpec, _) = corrected(&read("35-namespacedcloudprofile.yaml"));
    assert!(private.parent.is_object && private.parent.name == "local");
    let parent = Parent::new("local", cloud);
    let report = validate_private_profile(&private, &create(&parent, now));
    let messages: Vec<String> = report.errors.iter().map(ToString::to_string).collect();
    assert!(
        messages.iter().any(|text| text.starts_with("spec.providerConfig: Forbidden: providerConfig is inherited"))
    );
    assert!(messages.iter().any(|text| text.contains("its 1.34 versions are 1.34.7")), "{messages:?}");
    let rendered = render(&parent, &private);
    let images: Vec<&str> = rendered.spec.machine_images.iter().map(|image| image.name.as_str()).collect();
    assert_eq!(images, ["gardenlinux", "ubuntu", "local", "ubuntu-custom"]);
    assert_eq!(rendered.spec.provider_config, parent.spec().provider_config);
    let _: allotment_api::catalog::ShootSpec = corrected(&read("90-shoot.yaml")).0;
}
