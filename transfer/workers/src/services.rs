//! Dispatches the calls of other nodes' workers.

use crate::node::Node;
use crate::seams::Service;
use crate::{far, images, repositories, transfers};
use bytes::Bytes;
use isthmus_engine::NodeId;
use std::sync::Arc;

/// Answers a node of this cluster. The answer is empty if the request is not understood.
pub async fn answer(own: Arc<Node>, peer: NodeId, service: Service, request: Bytes) -> Bytes {
    let answer = match service {
        Service::Images => images::answer(&own, &request).await,
        Service::Transfers => Some(transfers::calls::answer(&own, peer, request).await),
        Service::Repositories => repositories::calls::answer(own, &request).await,
        Service::DataNodes => match serde_json::from_slice(&request) {
            Ok(question) => far::relay::answer(&own, peer, question).await,
            Err(_) => repositories::peers::answer(own, peer, &request).await,
        },
    };
    answer.unwrap_or_default()
}
