//! The gRPC transport of all calls to Ray's GCS and raylets. It enforces read-only access in one place.

use ostler_model::Access;
use ostler_model::access::READ_ONLY;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service, StdError};
use tonic::transport::Channel;

/// The gRPC methods that a read-only client may call.
const READ_ONLY_METHODS: [&str; 8] = [
    "CheckAlive",
    "GetAllActorInfo",
    "GetAllNodeInfo",
    "GetClusterId",
    "GetClusterResourceState",
    "GetClusterStatus",
    "GetNodeStats",
    "InternalKVGet",
];

/// A [`Channel`] that rejects all methods outside [`READ_ONLY_METHODS`] unless it has write access.
#[derive(Debug, Clone)]
pub(crate) struct Transport {
    channel: Channel,
    access: Access,
}

impl Transport {
    pub(crate) const fn new(channel: Channel, access: Access) -> Self {
        Self { channel, access }
    }
}

impl Service<Request<Body>> for Transport {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<Self::Response, Self::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let method = request.uri().path().rsplit('/').next().unwrap_or_default();
        if !self.access.may_write() && !READ_ONLY_METHODS.contains(&method) {
            return Box::pin(async { Err(Status::failed_precondition(READ_ONLY).into()) });
        }

        let response = self.channel.call(request);
        Box::pin(async move { Ok(response.await?) })
    }
}
