//! A running Ostler whose planning thread hangs.

use crate::running_ostler::{Cloud, Site};
use std::process::Command;

fn metric(site: &Site, name: &str) -> Option<f64> {
    let prefix = format!("{name}{{workload=\"analytics\"}} ");
    site.get("/metrics").lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

#[test]
fn the_metrics_show_a_hung_plan_and_sigterm_still_stops_ostler() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.spawn("run -f ostler.yaml --record plans");
    site.until("the first plan", || metric(&site, "ostler_last_plan_timestamp_seconds").is_some());

    // The planning thread writes each recording to this path first, and nobody reads from the pipe.
    site.until("a pipe in place of the recording", || {
        let output = Command::new("mkfifo").arg(site.path("plans/.analytics.part")).output();
        output.expect("mkfifo runs").status.success()
    });
    let is_delayed_by = |seconds| metric(&site, "ostler_plan_delay_seconds") > Some(seconds);
    site.until("a delay", || is_delayed_by(3.0));
    let last_plan = metric(&site, "ostler_last_plan_timestamp_seconds");
    site.until("a longer delay", || is_delayed_by(5.0));
    assert_eq!(metric(&site, "ostler_last_plan_timestamp_seconds"), last_plan);
    assert!(site.get("/healthz").contains(r#""alive":true"#));

    site.stop();
}
