//! Settings that contradict each other give one error, which names both.

use crate::common::general;

#[track_caller]
fn names(workload: &str, both: [&str; 2]) {
    let text = format!("providers: {{k: {{type: kwok}}}}\nworkloads: {{w: {{{workload}}}}}");
    let errors = general(&text).expect_err(workload);
    assert_eq!(errors.all.len(), 1, "{errors}");
    assert!(both.iter().all(|name| errors.all[0].message.contains(name)), "{errors}");
}

#[test]
fn of_pools() {
    for (workload, pool, both) in [
        ("", "schedule: {day: {min: 9}}", ["schedule.day.min`", "`max`"]),
        ("", "min: 2, schedule: {night: {min: 1}}", ["schedule.night.min`", "`min` is 2"]),
        ("limits: {resources: {cpu: 7}}", "min: 2", ["limits.resources.cpu`", "`min`"]),
        (
            "limits: {resources: {cpu: 7}}",
            "schedule: {day: {min: 2}}",
            ["limits.resources.cpu`", "`schedule.day.min`"],
        ),
        ("limits: {resources: {CPU: 7}}", "", ["limits.resources.CPU`", "`resources`"]),
        ("limits: {per_hour: 1, per_month: 9}", "", ["limits.per_hour`", "`price`"]),
        ("limits: {per_month: 9}", "min: 1, price: 1", ["limits.per_month`", "`min`"]),
        (
            "scale_down: {enabled: false}",
            "scale_down: {enabled: true}",
            ["p.scale_down.enabled`", "workload's"],
        ),
        (
            "scale_down: {enabled: false}",
            "max_age: 1d, drain_first: true",
            ["max_age`", "`scale_down.enabled`"],
        ),
        ("scale_down: {budgets: {b: {nodes: 0, schedule: '@daily'}}}", "", ["b.schedule`", "`lasts`"]),
        (
            "scale_down: {budgets: {b: {nodes: 0, schedule: '0 0 30 2 *', lasts: 1h}}}",
            "",
            ["b.schedule`", "never fires"],
        ),
        (
            "scale_down: {budgets: {b: {nodes: 0, schedule: '@daily', lasts: 1h, days: [mon]}}}",
            "",
            ["b.days`", "`schedule`"],
        ),
        ("", "drain_first: true", ["drain_first`", "`replace_outdated`"]),
        ("", "taints: ['a:NoSchedule'], rollout_taints: [a]", ["rollout_taints`", "`taints`"]),
    ] {
        let pool = format!("provider: k, max: 3, resources: {{cpu: 4}}, {pool}");
        names(&format!("kind: kubernetes, pools: {{p: {{{pool}}}}}, {workload}"), both);
    }
}

#[test]
fn of_idle_stop() {
    names("kind: ray, idle_stop: {after: 1min, command: halt}", ["idle_stop.after`", "`warning`"]);
    names(
        "kind: ray, idle_stop: {after: 1h, command: halt, url: 'https://a.example'}",
        ["idle_stop.command`", "`url`"],
    );
    names("kind: ray, idle_stop: {after: 1h}", ["`command`", "`url`"]);
}

#[test]
fn of_times_and_their_zone() {
    let load = |when: &str| {
        let pool =
            format!("provider: k, max: 3, resources: {{cpu: 4}}, schedule: {{night: {{min: 1, {when}}}}}");
        let budgets = format!("budgets: {{night: {{nodes: 0, {when}}}}}");
        let workload = format!("kind: kubernetes, pools: {{p: {{{pool}}}}}, scale_down: {{{budgets}}}");
        general(&format!("providers: {{k: {{type: kwok}}}}\nworkloads: {{w: {{{workload}}}}}"))
    };
    let errors = load("time_zone: Europe/Nowhere").expect_err("there is no such zone");
    assert_eq!(
        errors.to_string().matches("`Europe/Nowhere` is not a valid time zone").count(),
        2,
        "{errors}"
    );
    for (when, what, count) in [
        ("from: '02:30', time_zone: Europe/Berlin", "the clocks of Europe/Berlin skip", 2),
        ("from: '01:30', time_zone: America/New_York", "the clocks of America/New_York repeat", 2),
        ("from: '02:30', days: [mon], time_zone: Europe/Berlin", "the clocks", 0),
    ] {
        let warnings = load(when).expect(when).warnings;
        assert_eq!(warnings.iter().filter(|one| one.message.contains(what)).count(), count, "{warnings:?}");
    }
}
