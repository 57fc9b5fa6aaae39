//! Turns a table of blocking functions into a gRPC service.

use std::sync::Arc;

/// The services whose calls work on a `T`.
#[derive(Debug)]
pub struct Service<T>(pub Arc<T>);

/// A part of a request that names its subject.
pub trait Named {
    /// That name.
    fn name(&self) -> &str;
}

/// Implements a service's trait for [`Service`]. A row is `method: "Call" Request(field to log) => Response = function;`, and the function
/// takes the state and the request.
macro_rules! serve {
    ($service:path, $state:ty; $($method:ident: $call:literal $request:ident $(($subject:ident $(or $other:ident)?))? => $response:ident = $act:expr;)*) => {
        #[tonic::async_trait]
        impl $service for $crate::service::Service<$state> {
            $(async fn $method(&self, request: tonic::Request<$request>) -> Result<tonic::Response<$response>, tonic::Status> {
                let (state, request) = (std::sync::Arc::clone(&self.0), request.into_inner());
                let subject = String::new() $(+ &request.$subject $(+ request.$other.as_ref().map_or("", $crate::service::Named::name))?)?;
                let act: fn(&$state, &$request) -> Result<$response, tonic::Status> = $act;
                $crate::log::answer($call, &subject, move || act(&state, &request)).await
            })*
        }
    };
}

pub(crate) use serve;
