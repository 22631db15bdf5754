//! Parses the scenario lines that describe tasks and placement groups.

use super::*;

/// `3 CPU=1 in:zone=a + 1 GPU=1`
pub(super) fn tasks(words: &[&str]) -> Vec<Task> {
    words
        .split(|word| *word == "+")
        .map(|part| {
            let (count, shape) = counted(part);
            Task { shape, count }
        })
        .collect()
}

fn bundles(words: &[&str]) -> Vec<Bundle> {
    tasks(words).into_iter().map(|Task { shape, count }| Bundle { shape, count }).collect()
}

pub(super) fn gang(words: &Words<'_>) -> Gang {
    let strategy = match words.at(1) {
        "STRICT_PACK" => Strategy::StrictPack,
        "STRICT_SPREAD" => Strategy::StrictSpread,
        "PACK" => Strategy::Pack,
        "SPREAD" => Strategy::Spread,
        other => panic!("no strategy {other}"),
    };
    let topology = words
        .at(2)
        .strip_prefix("within:")
        .map(|label| ostler_model::Topology { label: label.into(), selector: Selector::default() });
    let mut sets =
        words.0[2 + usize::from(topology.is_some())..].split(|word| *word == "fallback").map(bundles);
    Gang {
        id: words.at(0).into(),
        strategy,
        bundles: sets.next().unwrap_or_default(),
        fallbacks: sets.collect(),
        topology,
        details: String::new(),
    }
}

fn counted(words: &[&str]) -> (u64, Shape) {
    let count = words[0].parse().expect("a count comes first");
    let resources = Words(&words[1..], "").resources("");
    let terms = |words: &[&str]| Selector(words.iter().filter_map(|word| term(word)).collect());
    let selectors: Vec<Selector> = words.split(|word| *word == "or").map(terms).collect();
    let anywhere = selectors.iter().all(|selector| selector.0.is_empty());
    (count, Shape { resources, selectors: if anywhere { Vec::new() } else { selectors } })
}

fn term(word: &str) -> Option<Term> {
    let (operator, rest) = match (word.strip_prefix("in:"), word.strip_prefix("notin:")) {
        (Some(rest), _) => (Operator::In, rest),
        (None, Some(rest)) => (Operator::NotIn, rest),
        (None, None) => return None,
    };
    let (key, values) = rest.split_once('=')?;
    Some(Term { key: key.into(), operator, values: values.split(',').map(Into::into).collect() })
}
