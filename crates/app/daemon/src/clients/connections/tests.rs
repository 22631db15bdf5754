//! Tests what a reload may change about the clients of a running daemon.

use super::*;
use crate::clients::connect::ClientFactory;
use crate::configuration::reload::tests::configuration;

#[tokio::test]
async fn a_reload_can_enter_shadow_mode_but_a_process_that_started_in_it_cannot_leave_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let with = |shadow: bool| {
        configuration(&format!(
            "workloads: {{w: {{kind: ray, shadow: {shadow}, address: '127.0.0.1:1', pools: {{p: {{provider: here, max: 3, resources: {{CPU: 1}}}}}}}}}}\n\
             providers: {{here: {{type: process, command: 'true', state_dir: {}}}}}",
            dir.path().display()
        ))
    };
    let may_terminate = async |connections: &Connections| {
        let provider = connections.provider(&"here".into()).expect("it is configured");
        provider.terminate(&"unknown".into()).await.is_ok()
    };

    let live = Connections::new(Arc::new(ClientFactory::default()), with(false)).expect("it can be used");
    let shadow = Connections::new(Arc::new(ClientFactory::default()), with(true)).expect("it needs no lock");
    let refusal = shadow.reload(with(false)).expect_err("it has a shadow's store").to_string();
    assert!(refusal.contains("restart Ostler"), "{refusal}");
    assert!(may_terminate(&live).await && !may_terminate(&shadow).await);

    live.reload(with(true)).expect("it is taken over");
    assert!(!may_terminate(&live).await);
    live.reload(with(false)).expect("it still has its own store");
    assert!(may_terminate(&live).await);
}

#[tokio::test]
async fn the_settings_of_a_running_provider_can_change() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = |settings: &str| {
        let dir = dir.path().display();
        format!(
            "workloads: {{w: {{kind: ray, address: '127.0.0.1:1', pools: {{p: {{provider: here, max: 3, resources: {{CPU: 1}}}}}}}}}}\n\
             providers: {{here: {{type: process, state_dir: {dir}, {settings}}}}}"
        )
    };
    let first = configuration(&text("command: 'true'"));
    let connections = Connections::new(Arc::new(ClientFactory::default()), first).expect("it can be used");
    let changed = configuration(&text("command: 'false', stop_grace: 3s"));
    connections.reload(changed).expect("the state directory is its own");
    let provider = connections.provider(&"here".into()).expect("it is configured");
    assert_eq!(provider.capabilities().gone_within, ostler_model::Millis::secs(8));
}
