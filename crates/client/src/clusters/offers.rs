//! Reads the clusters that the user can request in a namespace (docs/adr/requests.md#offers).

use std::collections::BTreeMap;

use allotment_api::requests::{ClusterRequest, ClusterRequestSpec, OFFERS_ANNOTATION, OfferReview, Purpose};
use allotment_views::offer::PurposeOffer;
use futures::future::{LocalBoxFuture, join};
use kube::api::PostParams;
use kube::{Api, ResourceExt};

use crate::calls::dry_run::DryRun;
use crate::calls::errors;
use crate::calls::listing::{ListError, PAGE_SIZE};
use crate::calls::reader::Reader;
use crate::connection::PlatformClient;

/// The Purpose and name prefix of the dry run. A real Purpose would reject it at its limit on requests.
const PLACEHOLDER: &str = "allot-offer-review";

/// Lists all Purposes with their offers. If the user cannot create requests in `namespace`, which must be a valid
/// name, it reports that as a note and returns the offers that are open to all namespaces.
pub async fn list(reader: &impl Reader, namespace: &str) -> Result<Vec<PurposeOffer>, ListError> {
    let (purposes, reviews) = join(reader.list::<Purpose>(None, PAGE_SIZE), review(reader.platform(), namespace)).await;
    let purposes = purposes?;
    let mut reviews = reviews.unwrap_or_else(|cause| {
        reader.note(&format!("These offers are not specific to namespace {namespace}: {cause}"));
        BTreeMap::new()
    });
    let describe = |purpose: Purpose| {
        let name = purpose.name_any();
        let public = OfferReview {
            offers: purpose.status.map(|status| status.offers).unwrap_or_default(),
            ..OfferReview::default()
        };
        let review = reviews.remove(&name).unwrap_or(public);
        let spec = purpose.spec;
        PurposeOffer::new(
            name,
            spec.description.unwrap_or_default(),
            spec.dedicated == Some(true) || spec.snapshot_ref.is_some(),
            review,
        )
    };
    Ok(purposes.into_iter().map(describe).collect())
}

/// Asks admission for the user's offers, by Purpose.
fn review<'a>(
    platform: &'a PlatformClient,
    namespace: &'a str,
) -> LocalBoxFuture<'a, Result<BTreeMap<String, OfferReview>, String>> {
    Box::pin(async move {
        let spec = ClusterRequestSpec { purposes: vec![PLACEHOLDER.to_owned()], ..ClusterRequestSpec::default() };
        let mut request = ClusterRequest::new(PLACEHOLDER, spec);
        request.metadata.generate_name = request.metadata.name.take();
        request.annotations_mut().insert(OFFERS_ANNOTATION.to_owned(), String::new());
        // This connection keeps the placeholder's warnings from the user.
        let client = DryRun::new(platform).map_err(|error| errors::describe(&error))?.platform.client;
        let params = PostParams { dry_run: true, ..PostParams::default() };
        let admitted = Api::<ClusterRequest>::namespaced(client, namespace).create(&params, &request).await;
        let admitted = admitted.map_err(|error| errors::explain(&error))?;
        let reviews = admitted.annotations().get(OFFERS_ANNOTATION).and_then(|text| serde_json::from_str(text).ok());
        reviews.ok_or_else(|| "the platform is starting".to_owned())
    })
}
