use super::lab::Lab;
use ostler_e2e::{Scheduler, WORKER, alone};
use ostler_testkit::project;
use std::process::Command;

/// `make bench-queries` plays ten real minutes.
#[test]
fn no_query_fails_on_workers_that_are_jobs() {
    let _alone = alone();
    let lab = Lab::start();
    let scheduler = Scheduler::new(lab.dir.path());
    let variables = scheduler.variables().map(|(name, value)| format!("{name}: '{value}'")).join(", ");
    let provider = format!(
        "    type: slurm\n    conf_file: {}\n    environment: {{{variables}}}\n    command: exec python3 {}\n",
        lab.conf().display(),
        project(WORKER)
    );
    scheduler.serve(lab.dir.path(), &provider, "null", |program| Command::new(program));
    lab.wait_for("the jobs to end", |lab| lab.jobs().is_empty());
}
