//! Turns the planner's [`Remedy`] for an unschedulable pod into advice for `ostler explain`: the changes to the pod or
//! the configuration after which Ostler can launch a node for it.
//!
//! A remedy names one offering (a kind of machine of a pool), and each obstacle ([`Unfit`]) that keeps the pod off it.

use crate::language::{Language, tr};
use ostler_model::Quantity;
use ostler_model::kube::{EXCLUDED_RESOURCE, LimitOrigin};
use ostler_model::totals::LimitKind;
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::types::Remedy;

/// One mebibyte in ten-thousandths, the unit of [`Quantity`].
const MEBIBYTE: i128 = (1 << 20) * 10_000;

/// One sentence with all necessary changes. Returns `None` if any obstacle has no known fix.
pub(super) fn advice(remedy: &Remedy, language: Language) -> Option<String> {
    let changes = remedy.obstacles.iter().map(|obstacle| fix_for(obstacle, language));
    let mut changes: Vec<String> = changes.collect::<Option<_>>()?;
    changes.dedup();

    let pool = remedy.offering.presumed_pool();
    let changes = changes.join(language.pick([", and ", "、かつ "]));
    Some(tr!(
        language,
        "It gets a node of pool {pool} if you {changes}.",
        "{changes}と、プール {pool} のノードで動かせる。"
    ))
}

/// The change that removes one obstacle, as a clause that follows "if you". Returns `None` if there is none.
fn fix_for(obstacle: &Unfit, language: Language) -> Option<String> {
    Some(match obstacle {
        Unfit::BackingOff => {
            tr!(language, "wait until its launches succeed again", "起動が再び成功するまで待つ")
        }
        Unfit::OfferingAtMax { .. } | Unfit::WholePoolAtMax { .. } => {
            tr!(language, "raise the pool's `max`", "プールの `max` を上げる")
        }
        Unfit::Suspended => tr!(
            language,
            "hand the pool over to Ostler, or wait for its autoscaler",
            "プールを Ostler に引き継ぐか、そのオートスケーラーを待つ"
        ),
        Unfit::TotalAtMax { .. } => tr!(language, "raise `max_nodes`", "`max_nodes` を上げる"),
        Unfit::AtLimit { limit: LimitKind::OfPool { pool, origin: Some(LimitOrigin::Missing), .. } } => {
            tr!(language, "restore or correct NodePool {pool}", "NodePool {pool} を戻すか直す")
        }
        Unfit::AtLimit { limit: limit @ LimitKind::OfPool { resource, .. } }
            if &**resource == EXCLUDED_RESOURCE =>
        {
            tr!(language, "widen {limit}", "{limit} を広げる")
        }
        Unfit::AtLimit { limit } => tr!(language, "raise {limit}", "{limit} を上げる"),

        Unfit::Taint { taint } => {
            tr!(language, "let it tolerate the taint {taint}", "taint {taint} を許容する")
        }
        Unfit::NodeSelector { label, .. } if label.is_empty() => {
            tr!(language, "remove its required node affinity", "必須の node affinity を外す")
        }
        Unfit::NodeSelector { label, .. } => {
            tr!(
                language,
                "correct or remove its selector for the label {label}",
                "ラベル {label} のセレクタを直すか外す"
            )
        }
        // `free` is how much of the resource a new node would have left for the pod.
        Unfit::NoRoom { resource, free, .. } if *free <= Quantity::ZERO => {
            tr!(language, "request no {resource}", "{resource} の要求をやめる")
        }
        Unfit::NoRoom { resource, free, .. } => {
            let max = format_request(resource, *free);
            tr!(language, "request at most {max} of {resource}", "{resource} の要求を {max} 以下にする")
        }

        Unfit::Port { port } => {
            tr!(
                language,
                "give it no host port of a DaemonSet, such as {port}",
                "{port} など DaemonSet が使うホストポートを避ける"
            )
        }
        Unfit::Spread { .. } => {
            tr!(
                language,
                "set its topology spread constraints to `ScheduleAnyway`",
                "topology spread を `ScheduleAnyway` にする"
            )
        }
        Unfit::Affinity { .. } | Unfit::AntiAffinity { .. } => tr!(
            language,
            "make the pod affinities and anti-affinities that concern it preferred instead of required",
            "関係する Pod の affinity と anti-affinity を必須から優先に変える"
        ),

        Unfit::VolumeMissing { what } => {
            tr!(language, "provide its missing volume ({what})", "足りないボリューム({what})を用意する")
        }
        Unfit::VolumeInUse { volume } => {
            tr!(
                language,
                "stop the other pods that use its volumes, such as {volume}",
                "{volume} などを使っている他の Pod を止める"
            )
        }
        Unfit::VolumeUnreachable { volume } => {
            tr!(
                language,
                "let the pool launch nodes that can reach its volumes, such as {volume}",
                "{volume} などに届くノードを起動できるようにする"
            )
        }
        Unfit::VolumeLimit { driver } => {
            tr!(language, "give it fewer volumes of {driver}", "{driver} のボリュームを減らす")
        }
        _ => return None,
    })
}

/// Formats a resource request as in a manifest. Rounds down, because a slightly larger request would not fit.
fn format_request(resource: &str, max: Quantity) -> String {
    let is_bytes =
        ["memory", "ephemeral-storage", "hugepages-"].iter().any(|name| resource.starts_with(name));
    match max.as_ten_thousandths() {
        amount if is_bytes && amount >= MEBIBYTE => format!("{}Mi", amount / MEBIBYTE),
        amount if amount % 10_000 == 0 => (amount / 10_000).to_string(),
        amount => format!("{}m", amount / 10),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_obstacle_is_named_and_no_amount_is_rounded_up() {
        let no_room = |resource: &str, free| Unfit::NoRoom {
            resource: resource.to_owned(),
            asked: Quantity::units(1 << 40),
            free: Quantity::ten_thousandths(free),
        };
        let obstacles = vec![
            Unfit::Taint { taint: "batch=true:NoSchedule".to_owned() },
            no_room("cpu", 39_200),
            no_room("memory", 15_000 * MEBIBYTE - 10_000),
            no_room("nvidia.com/gpu", 0),
            Unfit::OfferingAtMax { max: 5 },
            Unfit::WholePoolAtMax { max: 5 },
        ];

        assert_eq!(
            advice(&Remedy { offering: "batch/m6i.xlarge".into(), obstacles }, Language::English).unwrap(),
            "It gets a node of pool batch if you let it tolerate the taint batch=true:NoSchedule, and request at most 3920m \
             of cpu, and request at most 14999Mi of memory, and request no nvidia.com/gpu, and raise the pool's `max`."
        );
    }
}
