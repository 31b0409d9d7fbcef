//! Live reads that skip the managed fields, which take longer to decode than the rest of an object.

use kube::api::{GetParams, ObjectMeta, Request};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;

use super::decode::{decode_for_cache, decode_metadata};

/// Works like [`Api::get_opt`], but drops the managed fields.
pub async fn get_for_reading<K>(api: &Api<K>, name: &str) -> Result<Option<K>, kube::Error>
where
    K: Resource + Clone + DeserializeOwned,
{
    let request = Request::new(api.resource_url()).get(name, &GetParams::default());
    let text = send(api.clone().into_client(), request.map_err(kube::Error::BuildRequest)?).await?;
    text.as_deref().map(decode_for_cache).transpose().map_err(kube::Error::SerdeError)
}

/// Works like [`Api::get_metadata_opt`], but drops the managed fields.
pub async fn get_metadata<K: Resource + Clone>(api: &Api<K>, name: &str) -> Result<Option<ObjectMeta>, kube::Error> {
    let request = Request::new(api.resource_url()).get_metadata(name, &GetParams::default());
    let text = send(api.clone().into_client(), request.map_err(kube::Error::BuildRequest)?).await?;
    text.as_deref().map(decode_metadata).transpose().map_err(kube::Error::SerdeError)
}

async fn send(client: Client, request: http::Request<Vec<u8>>) -> Result<Option<String>, kube::Error> {
    match client.request_text(request).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(None),
        result => result.map(Some),
    }
}
