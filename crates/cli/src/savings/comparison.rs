//! A recorded time as it was and as it would have been, which is also the JSON of `ostler savings --from`.

use super::simulations;
use ostler_model::{Millis, Timestamp, WorkloadId};
use ostler_savings::Restriction;
use ostler_sim::recorded::{Gap, History, Outcome, Sources, Trial};
use ostler_wire::changes::{Autoscaler, Kind};
use serde::Serialize;

/// An amount below this share of the actual bill is not worth a line.
const NEGLIGIBLE: f64 = 0.005;

#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    pub(super) cluster: String,
    pub(super) currency: Option<String>,
    /// The pools and settings are those of a file or of the recording, and not the defaults.
    #[serde(skip)]
    pub(super) has_settings: bool,
    /// The autoscaler whose settings the headline uses.
    pub(super) converted_from: Option<Autoscaler>,
    /// Some spot nodes count at the on-demand price.
    pub(super) guesses_spot_prices: bool,
    pub(super) workload: WorkloadId,
    pub(super) kind: Kind,
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
    /// The time between them that both sides count.
    pub(super) recorded: Millis,
    pub(super) gaps: Vec<Gap>,
    /// The resolution of the simulation.
    pub(super) step: Millis,
    pub(super) actual: Outcome,
    /// The first is the headline.
    pub(super) rows: Vec<Row>,
    /// The headline with one restriction lifted after the other, where that makes a difference.
    pub(super) additions: Vec<Addition>,
    /// Where the saving of the headline comes from.
    pub(super) sources: Option<Sources>,
    /// What the figures leave out or assume, a sentence each.
    pub(super) left_out: Vec<String>,
    /// Where the prices are from.
    pub(super) prices: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    /// `Ostler`, or the file of `--compare`.
    pub(super) name: String,
    /// Work stays on spot, Arm and burstable machines or off them, as it was.
    pub(super) like_machines: bool,
    /// Why its bill cannot be compared with the actual one.
    pub(super) caveat: Option<String>,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct Addition {
    pub(super) machines: Restriction,
    pub(super) caveat: Option<String>,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

impl Comparison {
    pub(super) fn new(history: &History, actual: Outcome) -> Self {
        let shortened = "The recording is too long or has too many pods or tasks, so its end is not used";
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
            additions: Vec::new(),
            sources: None,
            left_out: history.is_shortened.then(|| shortened.to_owned()).into_iter().collect(),
            prices: Vec::new(),
        }
    }

    pub(super) fn matters(&self, amount: f64) -> bool {
        amount.abs() >= NEGLIGIBLE * self.actual.amount()
    }

    /// Adds the rows of one configuration. The first configuration also gives the lines below the headline.
    pub(super) fn simulate(&mut self, name: &str, trial: &Trial<'_>) {
        let restrictions = trial.restrictions();
        let mut outcomes = self.outcomes(name, trial, &restrictions);
        let minimums = restrictions.iter().position(|&one| one == Restriction::Minimums);
        if let Some(without) = minimums.and_then(|place| outcomes.get(place + 1)) {
            let saved = outcomes[0].amount() - without.amount();
            outcomes[0].limit_tie_of_minimums(saved);
        }

        let caveat = |outcome: &Outcome| outcome.caveat(&self.actual, trial.history);

        let headline = &outcomes[0];
        let mut additions: Vec<Addition> = Vec::new();
        for (&machines, outcome) in restrictions.iter().zip(&outcomes[1..]) {
            let before = additions.last().map_or(headline, |last| &last.outcome);
            if self.matters(outcome.amount() - before.amount()) {
                additions.push(Addition { machines, caveat: caveat(outcome), outcome: outcome.clone() });
            }
        }

        if self.rows.is_empty() {
            let has_sources = caveat(headline).is_none() && self.kind != Kind::Polars;
            self.sources = has_sources.then(|| Sources::of(&self.actual, headline));
            self.additions.clone_from(&additions);
        }

        let row = |outcome: &Outcome, like_machines| Row {
            name: name.to_owned(),
            like_machines,
            caveat: caveat(outcome),
            outcome: outcome.clone(),
        };
        let on_any_machines = additions.iter().rfind(|one| Restriction::OF_CLASS.contains(&one.machines));
        self.rows.push(row(headline, true));
        self.rows.extend(on_any_machines.map(|one| row(&one.outcome, false)));
    }

    /// The outcome within all restrictions, and then with one more lifted each time.
    fn outcomes(&mut self, name: &str, trial: &Trial<'_>, restrictions: &[Restriction]) -> Vec<Outcome> {
        // Further configurations show only the headline and the result on any machines.
        let is_shown = |one: &Restriction| self.rows.is_empty() || Restriction::OF_CLASS.contains(one);
        let most = restrictions.iter().rposition(is_shown).map_or(0, |last| last + 1);
        let trials = Vec::from_iter((0..=most).map(|lifted| trial.keeping(&restrictions[lifted..])));
        let all = simulations::run(&trials, self.actual.node_hours);

        self.step = all[0].step;
        if let Some(fault) = all.iter().find_map(|played| played.fault.as_ref()) {
            self.left_out.push(format!("With {name}, a plan failed. This is a bug in Ostler: {fault}"));
        }
        all.into_iter().flat_map(|played| played.outcomes).collect()
    }
}
