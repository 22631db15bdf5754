//! The gRPC API of the scaling service, `compute_scaling.client.v1.ScalingService`, through which a Polars scheduler
//! requests workers.

use crate::body::BodyReader;
use crate::problem;
use crate::proto::scaling_service_server::{ScalingService, ScalingServiceServer};
use crate::proto::{DESCRIPTORS, ScaleConfigRequest, ScaleConfigResponse, ScaleToRequest, ScaleToResponse};
use crate::rest::is_valid_worker_name;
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

/// The path of `ScaleTo`, the only method whose request can be large.
const SCALE_TO_PATH: &str = "/compute_scaling.client.v1.ScalingService/ScaleTo";
/// The size of gRPC's frame header: a compression flag and the message's length.
const FRAME_HEADER_BYTES: usize = 5;

/// Builds the routes of the scaling service, of server reflection and of gRPC health checks.
pub(crate) fn router(requests: Arc<ScaleRequests>, max_body_bytes: usize) -> Router {
    let service = ScalingServiceServer::new(Service { requests }).max_decoding_message_size(max_body_bytes);
    let reflection_builder = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let health = tonic_health::server::HealthService::from_health_reporter(health_reporter());
    let mut routes =
        Routes::new(service).add_service(tonic_health::pb::health_server::HealthServer::new(health));
    if let (Ok(v1), Ok(v1alpha)) = (reflection_builder().build_v1(), reflection_builder().build_v1alpha()) {
        routes = routes.add_service(v1).add_service(v1alpha);
    }

    let body_reader = BodyReader::new(max_body_bytes.saturating_add(FRAME_HEADER_BYTES));
    routes.prepare().into_axum_router().layer(middleware::from_fn_with_state(body_reader, read_body))
}

/// Middleware that buffers the body of a `ScaleTo` call, to apply the same limits as for REST.
async fn read_body(
    State(body_reader): State<BodyReader>,
    request: axum::extract::Request,
    next: Next,
) -> Response {
    if request.uri().path() != SCALE_TO_PATH {
        return next.run(request).await;
    }
    let (head, body) = request.into_parts();
    match body_reader.read(body).await {
        Ok(body) => next.run(axum::extract::Request::from_parts(head, Body::from(body))).await,
        Err(problem) => error_response(problem),
    }
}

/// Creates a health reporter that always reports `SERVING`.
fn health_reporter() -> tonic_health::server::HealthReporter {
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
        let outcome = self.requests.submit(to_scale_request(request.into_inner())).await;
        problem::check_outcome(outcome).map_err(to_status)?;
        Ok(tonic::Response::new(ScaleToResponse {}))
    }

    type ScaleConfigStream =
        std::pin::Pin<Box<dyn Stream<Item = Result<ScaleConfigResponse, Status>> + Send>>;

    /// Streams the current worker counts immediately, and again after each change. A slow reader skips to the latest
    /// value.
    async fn scale_config(
        &self,
        _request: Request<ScaleConfigRequest>,
    ) -> Result<tonic::Response<Self::ScaleConfigStream>, Status> {
        let changes = WatchStream::new(self.requests.subscribe())
            .filter_map(|current| current.map(|scale| Ok(to_config_response(scale))));
        Ok(tonic::Response::new(Box::pin(changes)))
    }
}

fn to_scale_request(request: ScaleToRequest) -> ScaleRequest {
    ScaleRequest {
        amount: request.amount,
        keep: valid_worker_names(request.workers_to_keep),
        delete: valid_worker_names(request.workers_to_delete),
    }
}

fn valid_worker_names(list: Option<crate::proto::scale_to_request::ValueList>) -> BTreeSet<InstanceId> {
    let names = list.map(|list| list.values).unwrap_or_default();
    names.into_iter().filter(|name| is_valid_worker_name(name)).map(InstanceId::from).collect()
}

const fn to_config_response(scale: Scale) -> ScaleConfigResponse {
    ScaleConfigResponse { desired: scale.desired, available: scale.available, min: scale.min, max: scale.max }
}

/// Converts an error to a gRPC response, for code that runs outside the service's methods.
pub(crate) fn error_response(problem: Problem) -> Response {
    to_status(problem).into_http()
}

/// Maps an error's HTTP status to the closest gRPC code.
fn to_status(problem: Problem) -> Status {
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
