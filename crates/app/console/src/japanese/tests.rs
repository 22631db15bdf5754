//! Tests that every reason has a Japanese translation.
//!
//! Sample values are discovered from serde's error messages, so a new variant is covered without being listed here.

use super::*;
use ostler_planner::{Action, HoldReason, KubeKeepReason, REASONS};
use ostler_scaling::kubernetes::types::NoPlaceReason;
use serde::de::DeserializeOwned;
use serde_json::{Map, json};
use std::collections::BTreeSet;

const VOCABULARIES: [Vocabulary; 3] = [Vocabulary::Ray, Vocabulary::Kubernetes, Vocabulary::Polars];

fn error<T: DeserializeOwned>(value: &Value) -> Option<String> {
    T::deserialize(value).err().map(|error| error.to_string())
}

/// The names after "expected" in the error about an unknown variant.
fn expected(error: &str) -> Vec<String> {
    let list = error.strip_prefix("unknown variant").and_then(|rest| rest.split_once("expected"));
    list.map_or("", |(_, list)| list).split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Adds the fields that are missing, once with each variant where a field is an enum.
fn completed<T: DeserializeOwned>(
    wrap: &dyn Fn(Value) -> Value,
    fields: &Map<String, Value>,
    nested: &[Value],
) -> Vec<Value> {
    let whole = wrap(fields.clone().into());
    let Some(message) = error::<T>(&whole) else { return vec![whole] };
    let missing = message.strip_prefix("missing field `").map(|name| name.trim_end_matches('`'));
    let Some(name) = missing.filter(|name| !fields.contains_key(*name)) else { return Vec::new() };
    let with = |value: &Value| {
        fields.clone().into_iter().chain([(name.to_owned(), value.clone())]).collect::<Map<_, _>>()
    };
    let complete = |value: &Value| completed::<T>(wrap, &with(value), nested);
    let plain =
        [json!("7"), json!(7000), json!(["7", "8"]), json!(true), json!({"class": "quota", "message": "7"})];
    plain.iter().map(complete).find(|found| !found.is_empty()).unwrap_or_else(|| {
        let others: Vec<Value> = nested.iter().flat_map(complete).collect();
        let names = expected(&error::<T>(&wrap(with(&json!("?")).into())).unwrap_or_default());
        let units = names.into_iter().flat_map(|name| complete(&name.into()));
        others.into_iter().chain(units).collect()
    })
}

/// Every variant of an enum, whose name is in the field `tag` if it has one. `nested` are values for fields that are
/// neither plain nor enums without data.
fn samples<T: DeserializeOwned>(tag: Option<&str>, nested: &[Value]) -> Vec<Value> {
    let wrap = |name: &str, mut fields: Value| match tag {
        Some(tag) => {
            fields[tag] = name.into();
            fields
        }
        None => json!({name: fields}),
    };
    let names = expected(&error::<T>(&wrap("?", json!({}))).unwrap());
    assert!(names.len() > 1);
    let variant_samples = |name: &String| {
        let short = [json!(name), json!({name: "7"})].into_iter().find(|sample| error::<T>(sample).is_none());
        let found = short.map_or_else(
            || completed::<T>(&|fields| wrap(name, fields), &Map::new(), nested),
            |sample| vec![sample],
        );
        assert!(!found.is_empty(), "no sample of `{name}`: add values of its fields' types to `reasons()`");
        found
    };
    names.iter().flat_map(variant_samples).collect()
}

fn reasons() -> Vec<Reason> {
    let limits = samples::<ostler_model::LimitKind>(None, &[]);
    let unfits = samples::<Unfit>(None, &limits).into_iter().map(|unfit| json!([["7", unfit]]));
    let faults = samples::<ostler_scaling::ray::types::FaultKind>(None, &[]);
    let nested = [
        unfits.chain([json!([])]).collect(),
        faults.into_iter().map(|kind| json!({"record": "7", "kind": kind})).collect(),
        samples::<HoldReason>(Some("hold"), &limits),
        samples::<KubeKeepReason>(None, &limits),
        samples::<NoPlaceReason>(None, &[])
            .into_iter()
            .map(|why| json!({"no_place": {"pod": "7", "why": why}}))
            .collect(),
        samples::<ostler_scaling::kubernetes::types::CloseReason>(None, &[]),
        samples::<Action>(None, &[]),
        limits,
    ];
    samples::<Reason>(Some("reason"), &nested.concat())
        .iter()
        .map(|sample| Reason::deserialize(sample).unwrap())
        .collect()
}

#[test]
fn every_reason_has_a_translation() {
    let reasons = reasons();
    let is_japanese = |text: String| text.chars().any(|c| ('ぁ'..='鿿').contains(&c));
    let is_translated = |sample: &&Reason| {
        VOCABULARIES
            .iter()
            .all(|vocabulary| reason(sample, *vocabulary, Timestamp(0)).is_some_and(is_japanese))
    };
    let missing: BTreeSet<String> = reasons
        .iter()
        .filter(|sample| !is_translated(sample))
        .map(|sample| format!("{}: {}", sample.code(), json!(sample)))
        .collect();
    assert!(
        missing.is_empty(),
        "add a line to crates/app/console/src/japanese/reasons.txt for: {missing:#?}"
    );
    for doc in REASONS {
        assert!(
            reasons.iter().any(|sample| sample.code() == doc.code),
            "no sample has the code {}",
            doc.code
        );
        assert_eq!(
            advice(doc.code).is_some(),
            !doc.advice.is_empty(),
            "the advice of {} in reasons.txt",
            doc.code
        );
    }
}

#[test]
fn names_stay_as_they_are() {
    let texts = [
        json!({"reason": "node_kept", "why": {"blocked": {"pod": "running {pod} [x]", "by": "budget"}}}),
        json!({"reason": "infeasible", "why": [
            ["node", {"too_large": {"resource": "memory", "asked": "2147483648", "has": "1073741824"}}],
            ["夜の \"pool\": a", "backing_off"],
        ]}),
        json!({"reason": "launch_refused", "failure": {"class": "quota", "message": "in use"}}),
        json!({"reason": "target_accepted", "seq": 2, "amount": 3, "keep": 1, "delete": 0}),
        json!({"reason": "pool_rests", "until": 89_500}),
    ];
    let texts = texts.map(|sample| {
        reason(&Reason::deserialize(sample).unwrap(), Vocabulary::Polars, Timestamp(0)).unwrap()
    });
    expect_test::expect![[r#"
        Pod running {pod} [x] を退避できない: PodDisruptionBudget が今は許可しない
        空きを待っている。夜の "pool": a: 失敗の後なので避けている。node: memory が足りない(要求 2GiB、1 台あたり 1GiB)
        起動を断られた: in use(クォータ超過)
        スケジューラが 3 台を要求、1 台は維持(2 件目の要求)
        ワーカーが起動中に失敗する。あと 1 分 30 秒は避ける"#]].assert_eq(&texts.join("\n"));
}
