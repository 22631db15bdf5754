//! The result of `ostler savings --from`: the actual cost of a recorded period, and its simulated cost under Ostler.
//!
//! The first simulation, the headline, keeps all restrictions of the recorded cluster, such as not using spot machines.
//! Further simulations lift these restrictions one after the other, to show what each of them costs.

use super::simulations;
use ostler_model::{Millis, Timestamp, WorkloadId};
use ostler_savings::Restriction;
use ostler_sim::recorded::{Gap, History, Outcome, ReplayCase, SavingsSources};
use ostler_wire::changes::{Autoscaler, Kind};
use serde::Serialize;

/// An amount below this fraction of the actual cost is too small to be mentioned.
const NEGLIGIBLE_FRACTION: f64 = 0.005;

/// The data of the text report and of the HTML report, which is also the JSON output.
#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    /// The cluster's name, for the title of the report.
    pub(super) cluster: String,
    /// `None` if the currency is unknown, or if there are no prices.
    pub(super) currency: Option<String>,
    /// Whether the pools and settings come from a file or from the recording, and are not the defaults.
    #[serde(skip)]
    pub(super) has_settings: bool,
    /// The autoscaler whose settings were converted to Ostler's for the headline. `None` if none were converted.
    pub(super) converted_from: Option<Autoscaler>,
    /// Whether some spot nodes are counted at the on-demand price, because their own is unknown.
    pub(super) guesses_spot_prices: bool,
    pub(super) workload: WorkloadId,
    /// Whether the workload is Kubernetes, Ray or Polars.
    pub(super) kind: Kind,
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
    /// The time between `from` and `to` without the gaps. Both the actual and the simulated figures cover only this.
    pub(super) recorded: Millis,
    /// The periods in which nothing was recorded.
    pub(super) gaps: Vec<Gap>,
    /// The time step of the simulation.
    pub(super) step: Millis,
    /// What the cluster really cost and did.
    pub(super) actual: Outcome,
    /// The simulated rows of the table. The first is the headline.
    pub(super) rows: Vec<Row>,
    /// The first simulation, repeated with restrictions lifted cumulatively. Only steps that change the cost noticeably
    /// are listed.
    #[serde(rename = "additions")]
    pub(super) relaxations: Vec<Relaxation>,
    /// Where the headline's saving comes from. `None` for Polars, or if its cost cannot be compared with the actual
    /// one.
    #[serde(rename = "sources")]
    pub(super) savings_breakdown: Option<SavingsSources>,
    /// One sentence for each thing that the figures omit or assume, and for each configuration whose planning failed.
    #[serde(rename = "left_out")]
    pub(super) notes: Vec<String>,
    /// Descriptions of where the prices come from.
    #[serde(rename = "prices")]
    pub(super) price_sources: Vec<String>,
}

/// The simulated outcome of one configuration.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    /// `Ostler`, or the path of a file of `--compare`.
    pub(super) name: String,
    /// Whether work runs on spot, Arm and burstable machines only if it did so in the recording.
    #[serde(rename = "like_machines")]
    pub(super) keeps_machine_classes: bool,
    /// Why the row's cost cannot be compared with the actual cost. `None` if it can.
    pub(super) caveat: Option<String>,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

/// The simulated outcome with one more restriction lifted.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Relaxation {
    /// The restriction that is lifted in addition to all earlier ones.
    #[serde(rename = "machines")]
    pub(super) lifted: Restriction,
    /// Why this cost cannot be compared with the actual cost. `None` if it can.
    pub(super) caveat: Option<String>,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

impl Comparison {
    /// A comparison that has only the actual figures so far.
    pub(super) fn new(history: &History, actual: Outcome) -> Self {
        let mut notes = Vec::new();
        if history.is_shortened {
            notes.push(
                "The recording is too long or has too many pods or tasks, so its end is not used".to_owned(),
            );
        }
        Self {
            cluster: history.workload.to_string(),
            currency: None,
            has_settings: false,
            converted_from: None,
            guesses_spot_prices: false,
            workload: history.workload.clone(),
            kind: history.kind,
            from: history.start,
            to: history.end,
            recorded: history.length,
            gaps: history.gaps.clone(),
            step: Millis(0),
            actual,
            rows: Vec::new(),
            relaxations: Vec::new(),
            savings_breakdown: None,
            notes,
            price_sources: Vec::new(),
        }
    }

    /// Whether an amount is large enough, relative to the actual cost, to be mentioned.
    pub(super) fn is_significant(&self, amount: f64) -> bool {
        amount.abs() >= NEGLIGIBLE_FRACTION * self.actual.amount()
    }

    /// Simulates one configuration, and adds its rows. The first call also fills in `relaxations` and
    /// `savings_breakdown`.
    pub(super) fn simulate(&mut self, name: &str, case: &ReplayCase<'_>) {
        let restrictions = case.restrictions();
        let mut outcomes = self.run_simulations(name, case, &restrictions);

        // Outcome `n` has the first `n` restrictions lifted. The headline attributes some cost to the pools' minimum
        // sizes, but other things may keep the same nodes running. So limit that cost to what the simulation without
        // the minimums really saves.
        let minimums = restrictions.iter().position(|&restriction| restriction == Restriction::Minimums);
        if let Some(without_minimums) = minimums.and_then(|index| outcomes.get(index + 1)) {
            let saved = outcomes[0].amount() - without_minimums.amount();
            outcomes[0].limit_cost_of_minimums(saved);
        }

        // Keep a relaxation only if its cost differs noticeably from that of the last one that was kept.
        let caveat = |outcome: &Outcome| outcome.caveat(&self.actual, case.history);
        let headline = &outcomes[0];
        let mut relaxations: Vec<Relaxation> = Vec::new();
        for (&lifted, outcome) in restrictions.iter().zip(&outcomes[1..]) {
            let previous = relaxations.last().map_or(headline, |last| &last.outcome);
            if self.is_significant(outcome.amount() - previous.amount()) {
                relaxations.push(Relaxation { lifted, caveat: caveat(outcome), outcome: outcome.clone() });
            }
        }

        let is_first_configuration = self.rows.is_empty();
        if is_first_configuration {
            if caveat(headline).is_none() && self.kind != Kind::Polars {
                self.savings_breakdown = Some(SavingsSources::from_outcomes(&self.actual, headline));
            }
            self.relaxations.clone_from(&relaxations);
        }

        // The configuration gets a second row if allowing spot, Arm or burstable machines changes its cost.
        let new_row = |outcome: &Outcome| Row {
            name: name.to_owned(),
            keeps_machine_classes: true,
            caveat: caveat(outcome),
            outcome: outcome.clone(),
        };
        self.rows.push(new_row(headline));
        if let Some(relaxed) =
            relaxations.iter().rfind(|relaxation| Restriction::MACHINE_CLASS.contains(&relaxation.lifted))
        {
            self.rows.push(Row { keeps_machine_classes: false, ..new_row(&relaxed.outcome) });
        }
    }

    /// Returns outcomes in which element `n` has the first `n` restrictions lifted, starting with none. Only the first
    /// configuration is sure to get an outcome for every restriction. Also sets `step`, and adds a note if a plan
    /// fails.
    fn run_simulations(
        &mut self,
        name: &str,
        case: &ReplayCase<'_>,
        restrictions: &[Restriction],
    ) -> Vec<Outcome> {
        // The configurations of `--compare` show only their two rows, so they need no simulations beyond the last
        // restriction on machine classes (spot, Arm and burstable).
        let is_first_configuration = self.rows.is_empty();
        let is_shown = |restriction: &Restriction| {
            is_first_configuration || Restriction::MACHINE_CLASS.contains(restriction)
        };
        let lifted_max = restrictions.iter().rposition(is_shown).map_or(0, |last| last + 1);
        let cases = Vec::from_iter((0..=lifted_max).map(|lifted| case.restricted(&restrictions[lifted..])));
        let results = simulations::run(&cases, self.actual.node_hours);

        self.step = results[0].step;
        if let Some(fault) = results.iter().find_map(|result| result.fault.as_ref()) {
            self.notes.push(format!("With {name}, a plan failed. This is a bug in Ostler: {fault}"));
        }
        results.into_iter().flat_map(|result| result.outcomes).collect()
    }
}
