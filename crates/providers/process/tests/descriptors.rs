//! Checks that running out of file descriptors does not make machines count as exited. The test has its own binary,
//! because it exhausts the descriptors of the whole process.

mod common;

use common::{Place, list, spec, token, until};
use ostler_provider::Provider;
use std::fs::File;

#[tokio::test]
async fn a_machine_that_cannot_be_looked_at_is_not_gone() {
    let place = Place::new("exec sleep 600");
    let machine = spec("i");
    let id = place.open().launch(&machine, &token(&machine)).await.expect("a good launch");
    until("it runs", async || place.processes().len() == 1).await;
    // A new provider did not spawn the machine, so it has to read `/proc`.
    let provider = place.open();
    assert_eq!(list(&provider).await.instances[0].id, id);

    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let few = rustix::process::Rlimit { current: Some(200), ..limit };
    rustix::process::setrlimit(rustix::process::Resource::Nofile, few).expect("a lower limit");
    let mut taken: Vec<File> = std::iter::from_fn(|| File::open("/dev/null").ok()).collect();
    for free in 0..4 {
        if let Ok(listing) = provider.list().await {
            let listed: Vec<_> = listing.instances.iter().map(|machine| &machine.id).collect();
            assert_eq!(listed, [&id], "with {free} descriptors left");
        }
        let _ = provider.launch(&machine, &token(&machine)).await;
        taken.pop();
    }
    drop(taken);

    assert_eq!(list(&provider).await.instances[0].id, id, "it is still there");
    assert_eq!(provider.launch(&machine, &token(&machine)).await.expect("a good launch"), id);
    assert_eq!(place.processes().len(), 1, "and there is no second one");
}
