//! What the daemons of a namespace know about a group, read through the proxy of the API server.

use std::time::Duration;

use axum::http::{HeaderValue, Method, StatusCode, header};
use kube::Client;
use serde_json::Value;
use tokio::time::timeout;

use super::cluster;

/// The Pods of a fleet, with their admin port.
const MEMBERS: [&str; 3] = ["vedette-0:9355", "vedette-1:9355", "vedette-2:9355"];
/// Timeout for each of them.
const LIMIT: Duration = Duration::from_secs(2);

/// The view of the first member that has one, or why there is none.
pub(super) async fn details(client: &Client, namespace: &str, group: &str) -> Result<Value, String> {
    let mut why = String::new();
    for member in MEMBERS {
        let path = format!("/api/v1/namespaces/{namespace}/pods/{member}/proxy/api/v1/groups/{group}");
        why = match timeout(LIMIT, get(client, &path)).await {
            Ok(Ok(details)) => return Ok(details),
            Ok(Err(kube::Error::Api(status))) if status.code == StatusCode::FORBIDDEN => {
                return Err(format!(
                    "The view of the vedettes needs the right to get pods/proxy in '{namespace}'."
                ));
            }
            Ok(Err(kube::Error::Api(status))) if status.code == StatusCode::NOT_FOUND => {
                "No vedette knows this group yet.".to_owned()
            }
            Ok(Err(kube::Error::Api(status))) => {
                format!("The API server reaches no vedette (status {}).", status.code)
            }
            Ok(Err(error)) => cluster::problem(&error).detail,
            Err(_) => {
                "The API server reaches no vedette. A NetworkPolicy may keep it from port 9355.".to_owned()
            }
        };
    }
    Err(why)
}

async fn get(client: &Client, path: &str) -> kube::Result<Value> {
    let mut request = cluster::request(Method::GET, path, None)
        .map_err(|problem| kube::Error::Service(problem.detail.into()))?;
    match client.request(request.clone()).await {
        // The proxy has passed on the name of the API server, which the daemon doesn't answer to. The first attempt
        // needs that name, because a gateway before the API server may route by it.
        Err(kube::Error::Api(status)) if status.code == StatusCode::MISDIRECTED_REQUEST => {
            request.headers_mut().insert(header::HOST, HeaderValue::from_static("localhost"));
            client.request(request).await
        }
        answer => answer,
    }
}
