//! The specific advice of `ostler explain`: how to get a node removed, or how to get unplaced demand to run.
//!
//! Each of the planner's reasons has a code with general advice. This module replaces that advice where the reason's
//! details allow something better. *Headroom* is spare capacity that the configuration keeps free for new work.

use super::{ExplainedReason, remedy};
use crate::language::Language;
use ostler_model::LaunchCause;
use ostler_planner::{DemandReport, InstanceReport, KubeKeepReason, Reason, Vocabulary};
use ostler_scaling::decision::Unfit;
use ostler_scaling::ray::types::KeepReason;

/// A sentence as `[English, Japanese]`.
type Advice = [&'static str; 2];

impl ExplainedReason {
    /// Replaces the advice with what would allow a machine's node to be removed, if that is known. `record` is the
    /// plan's report on the machine: Kubernetes explains a kept node in its `reason`, and Ray and Polars in its `kept`.
    pub(super) fn with_node_advice(mut self, record: &InstanceReport, language: Language) -> Self {
        let advice = match &record.reason {
            Some(Reason::NodeKept { why }) => kubernetes_node_advice(why),
            Some(_) => None,
            None => record.kept.and_then(worker_advice),
        };
        if let Some(advice) = advice {
            self.advice = language.pick(advice).to_owned();
        }
        self
    }

    /// Replaces the advice with the smallest change that would let `demand` run, if one is known.
    pub(super) fn with_demand_advice(
        mut self,
        demand: Option<&DemandReport>,
        vocabulary: Vocabulary,
        language: Language,
    ) -> Self {
        let Some(demand) = demand else { return self };

        // For a Kubernetes pod, the planner has already worked out the necessary changes.
        if vocabulary == Vocabulary::Kubernetes {
            if let Some(remedy) = &demand.remedy
                && let Some(advice) = remedy::advice(remedy, language)
            {
                self.advice = advice;
            }
            return self;
        }

        // `why` has the reason why each kind of machine rejects the demand. Advise on the one that is easiest to fix.
        let is_group = demand.kind == LaunchCause::Gang;
        let easiest = demand.why.iter().filter_map(|(_, unfit)| rejection_advice(unfit, is_group)).min();
        if let Some((_, advice)) = easiest {
            self.advice = language.pick(advice).to_owned();
        }
        self
    }
}

const LOWER_MINIMUM: Advice =
    ["It can be removed if you lower the minimum of its pool.", "プールの最小台数を下げれば削除できる。"];

const REDUCE_HEADROOM: Advice =
    ["It can be removed if you configure less headroom.", "余裕の設定を減らせば削除できる。"];

/// The advice for a Ray or Polars worker that is kept for the reason `why`.
const fn worker_advice(why: KeepReason) -> Option<Advice> {
    Some(match why {
        KeepReason::Busy => [
            "It can be removed once its tasks and actors have ended, its objects are released and the idle timeout has passed.",
            "タスクとアクターが終わり、オブジェクトが解放され、アイドルタイムアウトが過ぎれば削除できる。",
        ],
        KeepReason::NeededByExplicitRequest => [
            "It can be removed if you ask for less with `request_resources`. A request stays after its job has ended.",
            "`request_resources` の要求を減らせば削除できる。要求はジョブの終了後も残る。",
        ],
        KeepReason::Headroom => REDUCE_HEADROOM,
        KeepReason::Min => LOWER_MINIMUM,
        KeepReason::NotIdleLongEnough => [
            "It is removed sooner with a shorter idle timeout.",
            "アイドルタイムアウトを短くすれば早く削除される。",
        ],
        KeepReason::NoTimeout => {
            ["It can be removed if you set an idle timeout.", "アイドルタイムアウトを設定すれば削除できる。"]
        }
        KeepReason::KeptByScheduler | KeepReason::CountsTowardTarget => [
            "It can be removed once the scheduler requests fewer workers and does not keep this one.",
            "スケジューラが台数を減らし、このワーカーを手放せば削除できる。",
        ],
        _ => return None,
    })
}

/// The advice for a Kubernetes node that is kept for the reason `why`.
const fn kubernetes_node_advice(why: &KubeKeepReason) -> Option<Advice> {
    Some(match why {
        KubeKeepReason::AtMinimum => LOWER_MINIMUM,
        KubeKeepReason::Headroom => REDUCE_HEADROOM,
        KubeKeepReason::AboveThreshold { .. } => [
            "Ostler looks for other nodes for its pods if you set `scale_down.consolidate: true`, or in a NodePool \
             `consolidationPolicy: WhenEmptyOrUnderutilized`.",
            "`scale_down.consolidate: true`（NodePool では `consolidationPolicy: WhenEmptyOrUnderutilized`）にすれば、Pod の移動先を探す。",
        ],
        // The advice is the same whether the removal is forced, as for an expired node, or only saves money.
        KubeKeepReason::PodFitsNowhere { .. } | KubeKeepReason::ForcedRemovalLacksRoom { .. } => [
            "It can be removed once each of its pods has ended or has a place on another node.",
            "すべての Pod が終わるか、他のノードに移せるようになれば削除できる。",
        ],
        KubeKeepReason::UnevictablePod { .. } => [
            "It can be removed once that pod ends or may be evicted.",
            "その Pod が終わるか、退避できるようになれば削除できる。",
        ],
        KubeKeepReason::AppAtLimit { .. } => [
            "It can be removed once more replicas of that app are ready, or the app has a PodDisruptionBudget that allows it.",
            "そのアプリの Ready なレプリカが増えるか、退避を許す PodDisruptionBudget を設定すれば削除できる。",
        ],
        KubeKeepReason::PendingPod { .. } => [
            "It can be removed once that pod is scheduled or deleted.",
            "その Pod が配置されるか消されれば削除できる。",
        ],
        KubeKeepReason::AwaitsUnneededTime => [
            "It is removed sooner with a shorter `scale_down.unneeded`, and a shorter `consolidateAfter` if its NodePool has one.",
            "`scale_down.unneeded` と、NodePool にあれば `consolidateAfter` を短くすれば早く削除される。",
        ],
        KubeKeepReason::DrainBudgetExhausted => {
            ["It is removed sooner with a larger disruption budget.", "バジェットを増やせば早く削除される。"]
        }
        // The node is protected by an operator, an annotation, another autoscaler's taint, or an unparsable pod.
        KubeKeepReason::Protected => [
            "If an annotation keeps it, it can be removed once you remove that.",
            "アノテーションが原因なら、それを外せば削除できる。",
        ],
        KubeKeepReason::Paused => {
            ["It can be removed after `ostler resume`.", "`ostler resume` の後に削除できる。"]
        }
        KubeKeepReason::ScaleDownDisabled => {
            ["It can be removed if you enable scale-down.", "縮小を有効にすれば削除できる。"]
        }
        _ => return None,
    })
}

/// The advice for demand that one pool rejects for the reason `unfit`, preceded by a rank: the lower the rank, the
/// easier the change. `is_group` says whether the demand is a placement group.
const fn rejection_advice(unfit: &Unfit, is_group: bool) -> Option<(u8, Advice)> {
    Some(match unfit {
        Unfit::BackingOff => (
            0,
            [
                "Ostler tries again after the backoff. Another pool that fits would take over at once.",
                "しばらく後に再試行する。条件に合う別のプールがあれば、すぐにそちらを使う。",
            ],
        ),
        Unfit::OfferingAtMax { .. } | Unfit::TotalAtMax { .. } | Unfit::WholePoolAtMax { .. } if is_group => {
            (
                1,
                [
                    "It can run if you raise that maximum. Waiting helps only if the whole group fits within it.",
                    "上限を上げれば動かせる。待って動くのは、グループ全体が上限に収まる場合だけ。",
                ],
            )
        }
        Unfit::OfferingAtMax { .. } | Unfit::TotalAtMax { .. } | Unfit::WholePoolAtMax { .. } => (
            1,
            [
                "It can run if you raise that maximum, or once other work ends.",
                "上限を上げるか、他の仕事が終われば動かせる。",
            ],
        ),
        Unfit::Labels => (
            3,
            [
                "Change its selector, or add a pool with those labels.",
                "セレクタを変えるか、そのラベルを持つプールを追加する。",
            ],
        ),
        Unfit::TooLarge { .. } => (
            4,
            [
                "Request less, or add a pool with machines that are large enough.",
                "要求を減らすか、十分に大きいマシンのプールを追加する。",
            ],
        ),
        _ => return None,
    })
}
