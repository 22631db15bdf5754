//! Generates the gRPC code for Ray's GCS and raylets. It uses `protox`, so that `protoc` need not be installed.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files = ["proto/autoscaler.proto", "proto/gcs.proto", "proto/raylet.proto"];
    println!("cargo::rerun-if-changed=proto");
    let descriptors = protox::compile(files, ["proto"])?;
    tonic_prost_build::configure()
        // Ordered maps make requests and logs deterministic.
        .btree_map(".")
        .build_server(std::env::var_os("CARGO_FEATURE_SERVER").is_some())
        .build_transport(false)
        .compile_fds(descriptors)?;
    Ok(())
}
