//! Connects the simulated Ostler process to the event loop: starts the process, feeds inputs to its engine, and turns
//! the resulting [`SimAction`]s into scheduled events. Crash points take effect here.
//!
//! The *engine* is Ostler's IO-free core, and an *incarnation* is one run of the process from a start to a crash. A
//! [`CrashPoint`] names the engine output at which the process is killed. A [`Source`] is a provider or a cluster that
//! Ostler polls.

use super::{QueuedEvent, Simulation};
use crate::call::Call;
use crate::check;
use crate::cluster::AnyCluster;
use crate::crash::CrashPoint;
use crate::polars;
use crate::process::{Process, SimAction};
use ostler_engine::{DeclineReason, Input, Output, Source};
use ostler_lifecycle::EffectKind;
use ostler_model::{Timestamp, WorkloadId};
use ostler_planner::{Plan, Snapshot, Vocabulary};
use ostler_polars_scheduler as scheduler;
use std::sync::Arc;

impl Simulation {
    /// Starts the next incarnation of Ostler, gives it the configuration, and makes it observe every source.
    pub(super) fn boot(&mut self) {
        self.incarnation += 1;
        let seed = self.scenario.seed.wrapping_mul(1000) + u64::from(self.incarnation);
        match Process::new(&self.env, self.clock(), self.scenario.speed.poll, seed) {
            Ok(process) => self.process = Some(process),
            Err(message) => return self.report_violation("store", message),
        }
        self.trace.log(self.env.now, || "a new life begins".to_owned());

        self.reload_config();
        let clock = self.clock();
        if let Some(process) = &mut self.process {
            let actions = process.observe_all(clock, &self.env);
            self.perform(actions);
        }
    }

    /// Makes Ostler reload its configuration. Does nothing while Ostler is down.
    pub fn reload_config(&mut self) {
        if let Some(process) = &self.process {
            let mut setups = process.setups(&self.env);
            self.trace.log_suspended_pools(self.env.now, &setups);
            for setup in &mut setups {
                crate::prices::use_offering_sources(setup);
            }
            self.feed_engine(Input::Configured(setups));
        }
    }

    /// Makes Ostler observe a source at once, as when a workload signals a change. The next poll is postponed.
    pub(crate) fn observe_now(&mut self, source: Source) {
        let clock = self.clock();
        let action = self.process.as_mut().and_then(|process| process.observe(clock, source));
        self.perform(action);
    }

    /// Passes an input to the engine and carries out its outputs in order, up to the first crash point.
    pub(crate) fn feed_engine(&mut self, input: Input) {
        let clock = self.clock();
        for index in 0..self.checks.len() {
            let result = self.checks[index].on_input(clock, &input);
            self.record_check_result(index, result);
        }

        let Some(process) = &mut self.process else { return };
        let outputs = process.handle_input(clock, input);

        // Any input can change which drains may continue. Pass that to the simulated clusters, which run the evictions,
        // unless a simulated operator mistake has connected Ostler to another cluster.
        for (workload, workload_env) in &mut self.env.workloads {
            if !self.env.mistakes.uses_wrong_cluster(workload)
                && let Some(cluster) = workload_env.cluster.kube_mut()
            {
                cluster.drainer.permits = process.permitted_drains(workload);
            }
        }

        for output in outputs {
            self.outputs += 1;
            let output_number = self.outputs;
            let is_write = matches!(output, Output::Commit { .. } | Output::Run { .. });
            self.trace.log_output(&self.env, output_number, &output);
            let actions = match &mut self.process {
                Some(process) => process.handle_output(clock, output, &self.env),
                None => Vec::new(),
            };

            // In a search of all crash points, continue here, and let copies of the simulation crash.
            if self.forks.is_some() {
                self.fork_crashes(output_number, is_write, &actions);
            }
            let crash = self.crashes.iter().find(|crash| crash.output == output_number).copied();
            if let Some(CrashPoint { mode, .. }) = crash {
                self.crash_with(mode, &actions);
                return;
            }
            self.perform(actions);
        }
    }

    /// Carries out the actions that the Ostler process has requested, in order.
    pub(super) fn perform(&mut self, actions: impl IntoIterator<Item = SimAction>) {
        let now = self.env.now;
        for action in actions {
            let incarnation = self.incarnation;
            match action {
                SimAction::Send { delay, mut call } => {
                    self.remove_skew_from_deadline(&mut call);
                    if let Call::Commit(_, plan) = &call
                        && !plan.changed.is_empty()
                    {
                        self.changed_at = now;
                    }
                    self.schedule_with_latency(now + delay, QueuedEvent::CallArrives { incarnation, call });
                }
                SimAction::Deliver { delay, input } => {
                    self.schedule(now + delay, QueuedEvent::Deliver { incarnation, input });
                }
                SimAction::DeliverPlan(snapshot, plan) => self.deliver_plan(&snapshot, *plan),
                SimAction::DeliverSearch(input) => {
                    self.schedule_with_latency(now, QueuedEvent::Deliver { incarnation, input });
                }
                SimAction::Poll { delay, source, generation } => {
                    self.schedule(now + delay, QueuedEvent::Poll { incarnation, source, generation });
                }
                SimAction::Reconfigure => self.reload_config(),
                SimAction::Publish(workload, plan) => self.publish_plan(workload, plan),
                SimAction::ReplyToScheduler(workload, result) => {
                    let response = match result {
                        Ok(()) => scheduler::Response::Accepted,
                        Err(DeclineReason::Refused(_)) => scheduler::Response::Failed,
                        Err(_) => scheduler::Response::TryAgain,
                    };
                    if let Some(AnyCluster::Polars(polars)) = self.cluster_mut(&workload) {
                        polars.receive_response(now, response);
                    }
                }
                SimAction::Violation { check, message } => self.report_violation(check, message),
            }
        }
    }

    /// Schedules a new plan as an input of the engine. `snapshot` is the planner's input for that plan. One call
    /// latency stands for the time that planning takes.
    fn deliver_plan(&mut self, snapshot: &Arc<Snapshot>, plan: Plan) {
        if self.checks_idempotence
            && let Err(message) = check::check_idempotence(snapshot, &plan)
        {
            self.report_violation("again", message);
        }
        if self.checks_idempotence
            && let Err(message) = self.rest_check.check(snapshot, &plan)
        {
            self.report_violation("rest", message);
        }
        if let Some(snapshots) = &mut self.snapshots
            && (self.keeps_empty_plan_snapshots || !plan.is_empty())
        {
            snapshots.push(snapshot.clone());
        }

        let input = Box::new(Input::Planned { workload: snapshot.workload.clone(), plan });
        self.schedule_with_latency(
            self.env.now,
            QueuedEvent::Deliver { incarnation: self.incarnation, input },
        );
    }

    /// Passes a published plan to the checks, the trace, the workload's cluster and the caller's collections.
    fn publish_plan(&mut self, workload: WorkloadId, plan: Arc<Plan>) {
        let now = self.env.now;
        for index in 0..self.checks.len() {
            let result = self.checks[index].on_publish(&workload, &plan);
            self.record_check_result(index, result);
        }
        if let Some(workload_env) = self.env.workloads.get(&workload) {
            self.trace.log_plan(now, &workload, &plan, Vocabulary::from_policy(&workload_env.setup.policy));
        }

        self.env.mistakes.record_former_head(&workload, &plan);
        if !self.env.mistakes.uses_wrong_cluster(&workload) {
            match self.cluster_mut(&workload) {
                Some(AnyCluster::Kube(cluster)) => cluster.apply_report(now, &plan.report),
                Some(AnyCluster::Ray(cluster)) => cluster.apply_report(now, &plan.report),
                _ => {}
            }
        }

        if let Some(notes) = &mut self.notes {
            notes.extend(plan.notes.iter().cloned());
        }
        if let Some(published) = &mut self.published {
            published.push((workload.clone(), plan.clone()));
        }
        self.plans.insert(workload, plan);
    }

    /// Converts the deadline of a drain from Ostler's clock to the cluster's clock, which has no skew.
    fn remove_skew_from_deadline(&self, call: &mut Call) {
        if let Call::RunEffect(_, effect, _) = call
            && let EffectKind::Drain { deadline: Some(deadline), .. } = &mut effect.kind
        {
            *deadline = Timestamp(deadline.0.saturating_sub_signed(self.clock_skew_ms));
        }
    }

    fn cluster_mut(&mut self, workload: &WorkloadId) -> Option<&mut AnyCluster> {
        self.env.workloads.get_mut(workload).map(|workload_env| &mut workload_env.cluster)
    }

    /// Serves the calls that the schedulers of Polars clusters make to Ostler.
    pub(super) fn serve_polars_schedulers(&mut self) {
        let now = self.env.now;
        let clock = self.clock();
        let is_awake = self.paused_until <= now;

        for workload in self.env.polars_workloads() {
            while let Some(AnyCluster::Polars(polars)) = self.cluster_mut(&workload)
                && let Some(call) = polars.next_call(now)
            {
                let is_reachable = is_awake && !self.env.mistakes.uses_wrong_cluster(&workload);
                let process = if is_reachable { self.process.as_mut() } else { None };
                let response = match (call, process) {
                    (scheduler::Call::ScaleTo { amount, keep, delete }, Some(process)) => {
                        self.trace
                            .log(now, || format!("scale_to {amount}, keep {keep:?}, delete {delete:?}"));
                        let request = polars::scale_request(amount, &keep, &delete);
                        let input = process.scale_request(clock, &workload, request);
                        self.feed_engine(input);
                        // The response comes through `SimAction::ReplyToScheduler`.
                        break;
                    }
                    (scheduler::Call::Config, Some(process)) => match process.scale(clock, &workload) {
                        Some(scale) => {
                            scheduler::Response::Config(scale.desired, scale.available, scale.min, scale.max)
                        }
                        None => scheduler::Response::TryAgain,
                    },
                    (_, None) => scheduler::Response::TryAgain,
                };

                if let Some(AnyCluster::Polars(polars)) = self.cluster_mut(&workload) {
                    polars.receive_response(now, response);
                }
                if response == scheduler::Response::TryAgain {
                    // The scheduler retries at a later tick.
                    break;
                }
            }
        }
    }
}
