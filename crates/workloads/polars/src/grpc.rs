//! gRPC: `compute_scaling.client.v1.ScalingService`.

use crate::body::Bodies;
use crate::problem;
use crate::proto::scaling_service_server::{ScalingService, ScalingServiceServer};
use crate::proto::{DESCRIPTORS, ScaleConfigRequest, ScaleConfigResponse, ScaleToRequest, ScaleToResponse};
use crate::rest::is_name;
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::middleware::{self, Next};
use axum::response::Response;
use ostler_http::Problem;
use ostler_model::{InstanceId, Scale, ScaleRequest};
use ostler_workload::ScaleRequests;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio_stream::wrappers::WatchStream;
use tokio_stream::{Stream, StreamExt};
use tonic::service::Routes;
use tonic::{Code, Request, Status};

/// The only call whose message may be large.
const SCALE_TO: &str = "/compute_scaling.client.v1.ScalingService/ScaleTo";
/// What gRPC puts before a message.
const PREFIX_BYTES: usize = 5;

/// The service, with reflection and health checks.
pub(crate) fn router(requests: Arc<ScaleRequests>, max_body_bytes: usize) -> Router {
    let service = ScalingServiceServer::new(Service { requests }).max_decoding_message_size(max_body_bytes);
    let reflect = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let health = tonic_health::server::HealthService::from_health_reporter(healthy());
    let mut routes =
        Routes::new(service).add_service(tonic_health::pb::health_server::HealthServer::new(health));
    if let (Ok(v1), Ok(v1alpha)) = (reflect().build_v1(), reflect().build_v1alpha()) {
        routes = routes.add_service(v1).add_service(v1alpha);
    }
    let bodies = Bodies::new(max_body_bytes.saturating_add(PREFIX_BYTES));
    routes.prepare().into_axum_router().layer(middleware::from_fn_with_state(bodies, read_body))
}

/// Reads the message of a `ScaleTo` call within the limits for bodies.
async fn read_body(State(bodies): State<Bodies>, request: axum::extract::Request, next: Next) -> Response {
    if request.uri().path() != SCALE_TO {
        return next.run(request).await;
    }
    let (head, body) = request.into_parts();
    match bodies.read(body).await {
        Ok(body) => next.run(axum::extract::Request::from_parts(head, Body::from(body))).await,
        Err(problem) => response(problem),
    }
}

/// A process that answers is healthy.
fn healthy() -> tonic_health::server::HealthReporter {
    let reporter = tonic_health::server::HealthReporter::new();
    let service = <ScalingServiceServer<Service> as tonic::server::NamedService>::NAME;
    let reporting = reporter.clone();
    tokio::spawn(async move {
        reporting.set_service_status(service, tonic_health::ServingStatus::Serving).await;
    });
    reporter
}

#[derive(Debug)]
struct Service {
    requests: Arc<ScaleRequests>,
}

#[tonic::async_trait]
impl ScalingService for Service {
    async fn scale_to(
        &self,
        request: Request<ScaleToRequest>,
    ) -> Result<tonic::Response<ScaleToResponse>, Status> {
        let outcome = self.requests.ask(scale_request(request.into_inner())).await;
        problem::result(outcome).map_err(status)?;
        Ok(tonic::Response::new(ScaleToResponse {}))
    }

    type ScaleConfigStream =
        std::pin::Pin<Box<dyn Stream<Item = Result<ScaleConfigResponse, Status>> + Send>>;

    /// Sends the current state at once, and again after each change. A slow reader gets the newest.
    async fn scale_config(
        &self,
        _request: Request<ScaleConfigRequest>,
    ) -> Result<tonic::Response<Self::ScaleConfigStream>, Status> {
        let changes =
            WatchStream::new(self.requests.shown()).filter_map(|shown| shown.map(|scale| Ok(message(scale))));
        Ok(tonic::Response::new(Box::pin(changes)))
    }
}

fn scale_request(request: ScaleToRequest) -> ScaleRequest {
    let names = |list: Option<crate::proto::scale_to_request::ValueList>| -> BTreeSet<InstanceId> {
        let values = list.map(|list| list.values).unwrap_or_default();
        values.into_iter().filter(|name| is_name(name)).map(InstanceId::from).collect()
    };
    ScaleRequest {
        amount: request.amount,
        keep: names(request.workers_to_keep),
        delete: names(request.workers_to_delete),
    }
}

const fn message(scale: Scale) -> ScaleConfigResponse {
    ScaleConfigResponse { desired: scale.desired, available: scale.available, min: scale.min, max: scale.max }
}

/// A problem as an answer to any call.
pub(crate) fn response(problem: Problem) -> Response {
    status(problem).into_http()
}

fn status(problem: Problem) -> Status {
    let code = match problem.status.as_u16() {
        401 => Code::Unauthenticated,
        403 | 421 => Code::PermissionDenied,
        404 => Code::Unimplemented,
        408 => Code::DeadlineExceeded,
        409 => Code::FailedPrecondition,
        413 => Code::ResourceExhausted,
        429 | 503 => Code::Unavailable,
        _ => Code::InvalidArgument,
    };
    Status::new(code, format!("{} [{}]", problem.detail, problem.code))
}
