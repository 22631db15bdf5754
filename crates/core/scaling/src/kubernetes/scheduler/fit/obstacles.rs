//! Everything that keeps a pod off a node. The scheduler stops at the first filter, but advice must cover all of them.

use super::{No, Question, affinity, explain, node_affinity, ports, spread, taints, volumes};
use crate::decision::Unfit;
use crate::kubernetes::scheduler::ledger::{Ledger, NodeIx};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{Filter, VolumeNeed};

/// The filters of which only the first complaint is listed.
type Check = fn(&Question<'_, '_>) -> Result<(), No>;
const CHECKS: [(Filter, Check); 5] = [
    (Filter::NodePorts, ports::free),
    (Filter::VolumeRestrictions, volumes::not_in_use),
    (Filter::NodeVolumeLimits, volumes::within_limits),
    (Filter::PodTopologySpread, |question| spread::even(question, &[])),
    (Filter::InterPodAffinity, affinity::respected),
];

impl Ledger<'_> {
    /// It is empty if the pod fits. A resource that is short is always a [`Unfit::NoRoom`].
    pub(in crate::kubernetes) fn obstacles(&self, spec: SpecIx, node: NodeIx) -> Vec<Unfit> {
        let describe = |no| explain::unfit(self, spec, node, no);
        let question = match self.question(spec, node) {
            Ok(question) => question,
            Err(no) => return alloc::vec![describe(no)],
        };

        let mut all = question.missing_volumes();
        all.extend(question.untolerated_taints());
        all.extend(question.unmet_labels());
        all.extend(question.short_resources());

        let checked = CHECKS.iter().filter(|(filter, _)| self.on(*filter)).map(|(_, check)| check(&question));
        let others = [question.judged(), volumes::in_place(&question), question.last_statics()];
        all.extend(checked.chain(others).filter_map(Result::err).map(describe));
        all
    }
}

impl Question<'_, '_> {
    fn missing_volumes(&self) -> Vec<Unfit> {
        if volumes::all_there(self).is_ok() {
            return Vec::new();
        }

        let missing = self.spec.volumes.iter().filter_map(|need| match need {
            VolumeNeed::Missing { what } => Some(Unfit::VolumeMissing { what: what.to_string() }),
            _ => None,
        });
        missing.collect()
    }

    fn untolerated_taints(&self) -> impl Iterator<Item = Unfit> {
        let untolerated = taints::untolerated(&self.node.facts.taints, self.spec);
        untolerated
            .filter(|_| self.on(Filter::TaintToleration))
            .map(|taint| Unfit::Taint { taint: taint.to_string() })
    }

    fn unmet_labels(&self) -> impl Iterator<Item = Unfit> {
        let unmet = node_affinity::unmet_labels(self.spec, self.node).into_iter();
        unmet
            .filter(|_| self.on(Filter::NodeAffinity))
            .map(|(label, wanted)| Unfit::NodeSelector { label: label.into(), wanted })
    }

    fn short_resources(&self) -> impl Iterator<Item = Unfit> {
        let ledger = self.ledger;
        let amounts = ledger.request(self.number).iter().zip(ledger.free(self.at)).enumerate();
        let short = amounts
            .filter(|&(_, (&asked, &free))| asked > 0 && asked > free && self.on(Filter::NodeResourcesFit));
        short.map(|(column, _)| explain::no_room(ledger, self.number, self.at, column))
    }
}
