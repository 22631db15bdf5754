//! What would change an answer, where that depends on more than the code of its reason.

use super::{Because, remedy};
use crate::language::Language;
use ostler_model::LaunchCause;
use ostler_planner::{DemandReport, InstanceReport, NodeStays, Reason, Vocabulary};
use ostler_scaling::decision::Unfit;
use ostler_scaling::ray::problem::Keep;

/// In English and in Japanese.
type Advice = [&'static str; 2];

impl Because {
    /// With what would let this node go.
    pub(super) fn of_node(self, record: Option<&InstanceReport>, language: Language) -> Self {
        let advice = record.and_then(|record| match &record.reason {
            Some(Reason::NodeKept { why }) => kubernetes_node(why),
            Some(_) => None,
            None => node(record.kept?),
        });
        Self { advice: advice.map_or(self.advice, |advice| language.pick(advice).to_owned()), ..self }
    }

    /// With the smallest change that would let this demand run.
    pub(super) fn of_demand(
        self,
        demand: Option<&DemandReport>,
        words: Vocabulary,
        language: Language,
    ) -> Self {
        if words == Vocabulary::Kubernetes {
            let advice = demand.and_then(|demand| remedy::advice(demand.remedy.as_ref()?, language));
            return Self { advice: advice.unwrap_or(self.advice), ..self };
        }

        let unfits = demand.into_iter().flat_map(|demand| &demand.why);
        let is_group = demand.is_some_and(|demand| demand.kind == LaunchCause::Gang);
        let smallest = unfits.filter_map(|(_, unfit)| pool(unfit, is_group)).min();
        Self { advice: smallest.map_or(self.advice, |(_, advice)| language.pick(advice).to_owned()), ..self }
    }
}

const MINIMUM: Advice =
    ["It can be removed if you lower the minimum of its pool.", "プールの最小台数を下げれば削除できる。"];

const HEADROOM: Advice =
    ["It can be removed if you configure less headroom.", "余裕の設定を減らせば削除できる。"];

const fn node(why: Keep) -> Option<Advice> {
    Some(match why {
        Keep::Busy => [
            "It can be removed once its tasks and actors have ended, its objects are released and the idle timeout has passed.",
            "タスクとアクターが終わり、オブジェクトが解放され、アイドルタイムアウトが過ぎれば削除できる。",
        ],
        Keep::NeededByFloor => [
            "It can be removed if you ask for less with `request_resources`. A request stays after its job has ended.",
            "`request_resources` の要求を減らせば削除できる。要求はジョブの終了後も残る。",
        ],
        Keep::Headroom => HEADROOM,
        Keep::Min => MINIMUM,
        Keep::NotIdleLongEnough => [
            "It is removed sooner with a shorter idle timeout.",
            "アイドルタイムアウトを短くすれば早く削除される。",
        ],
        Keep::NoTimeout => {
            ["It can be removed if you set an idle timeout.", "アイドルタイムアウトを設定すれば削除できる。"]
        }
        Keep::Kept | Keep::Counted => [
            "It can be removed once the scheduler requests fewer workers and does not keep this one.",
            "スケジューラが台数を減らし、このワーカーを手放せば削除できる。",
        ],
        _ => return None,
    })
}

const fn kubernetes_node(why: &NodeStays) -> Option<Advice> {
    Some(match why {
        NodeStays::Min => MINIMUM,
        NodeStays::Headroom => HEADROOM,
        NodeStays::Used { .. } => [
            "Ostler looks for other nodes for its pods if you set `scale_down.consolidate: true`.",
            "`scale_down.consolidate: true` にすれば、Pod の移動先を探す。",
        ],
        NodeStays::NoPlace { .. } | NodeStays::Due { .. } => [
            "It can be removed once each of its pods has ended or has a place on another node.",
            "すべての Pod が終わるか、他のノードに移せるようになれば削除できる。",
        ],
        NodeStays::Blocked { .. } => [
            "It can be removed once that pod ends or may be evicted.",
            "その Pod が終わるか、退避できるようになれば削除できる。",
        ],
        NodeStays::PendingPod { .. } => [
            "It can be removed once that pod is scheduled or deleted.",
            "その Pod が配置されるか消されれば削除できる。",
        ],
        NodeStays::NotLongEnough => [
            "It is removed sooner with a shorter `scale_down.unneeded`.",
            "`scale_down.unneeded` を短くすれば早く削除される。",
        ],
        NodeStays::DrainBudget => {
            ["It is removed sooner with a larger disruption budget.", "バジェットを増やせば早く削除される。"]
        }
        NodeStays::Held => [
            "If an annotation keeps it, it can be removed once you remove that.",
            "アノテーションが原因なら、それを外せば削除できる。",
        ],
        NodeStays::Paused => {
            ["It can be removed after `ostler resume`.", "`ostler resume` の後に削除できる。"]
        }
        NodeStays::Off => ["It can be removed if you enable scale-down.", "縮小を有効にすれば削除できる。"],
        _ => return None,
    })
}

/// How large the change is, and the change.
const fn pool(unfit: &Unfit, is_group: bool) -> Option<(u8, Advice)> {
    Some(match unfit {
        Unfit::BackingOff => (
            0,
            [
                "Ostler tries again after the backoff. Another pool that fits would take over at once.",
                "しばらく後に再試行する。条件に合う別のプールがあれば、すぐにそちらを使う。",
            ],
        ),
        Unfit::PoolAtMax { .. } | Unfit::TotalAtMax { .. } | Unfit::GroupAtMax { .. } if is_group => (
            1,
            [
                "It can run if you raise that maximum. Waiting helps only if the whole group fits within it.",
                "上限を上げれば動かせる。待って動くのは、グループ全体が上限に収まる場合だけ。",
            ],
        ),
        Unfit::PoolAtMax { .. } | Unfit::TotalAtMax { .. } | Unfit::GroupAtMax { .. } => (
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
