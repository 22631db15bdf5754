//! The Japanese texts that a running Ostler serves to the web console.

use crate::running_ostler::{Cloud, Site};
use expect_test::expect;
use serde_json::Value;

fn get(site: &Site, path: &str, text: &str) -> Value {
    let encoded: String = text.bytes().map(|byte| format!("%{byte:02X}")).collect();
    serde_json::from_str(&site.get(&format!("/api/v1/{path}{encoded}"))).unwrap()
}

#[test]
fn a_pool_keeps_its_name_and_the_stored_journal_is_searched() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.edit("pools: {worker:", "pools: {running:");
    site.start();
    site.scale_to(1);
    let id = site.report()["instances"][0]["instance"].as_str().unwrap().to_owned();
    let explained = get(&site, "explain?lang=ja&what=", &id);
    let facts = explained[0]["facts"].as_array().unwrap().iter().take(2);
    let facts: Vec<String> = facts.map(|fact| format!("{}: {}", fact["name"], fact["value"])).collect();
    expect![[r#"
        "プール": "running"
        "起動した理由": "スケジューラの要求に応えるため""#]]
    .assert_eq(&facts.join("\n"));

    // After a restart, only the store has the earlier entries.
    site.stop();
    site.start();
    let found = ["ワーカーを追加", "準備ができた", "台を要求", "断られた"].map(|text| {
        let lines = get(&site, "journal?text=", text);
        let said: Vec<_> =
            lines.as_array().unwrap().iter().map(|line| line["ja"].as_str().unwrap()).collect();
        format!("{text}: {said:?}")
    });
    expect![[r#"
        ワーカーを追加: ["スケジューラの要求に応えるためにワーカーを追加"]
        準備ができた: ["ワーカーの準備ができた"]
        台を要求: ["スケジューラが 1 台を要求(1 件目の要求)"]
        断られた: []"#]]
    .assert_eq(&found.join("\n"));
}

#[test]
fn the_picture_shows_missing_and_busy_workers() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    site.scale_to(1);
    let id = site.report()["instances"][0]["instance"].as_str().unwrap().to_owned();
    assert_eq!(site.call("pause -f ostler.yaml").0, 0);
    site.ask(3, &[id]);
    site.until("two missing workers, a busy one and the pause", || {
        let picture = get(&site, "picture", "");
        picture["head"]["counts"]["waiting"] == 2
            && picture["machines"][0][1]["busy"] == true
            && picture["head"]["problems"][0]["ja"] == "スケーリングは一時停止中"
    });
}
