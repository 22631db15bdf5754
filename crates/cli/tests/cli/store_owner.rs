//! Two configuration files that lead to the same store, or to the same API address.

use crate::running_ostler::{Cloud, Site};
use crate::start_and_stop::Started;
use ostler_testkit::ports::free_address;
use ostler_testkit::project;
use serde_json::Value;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const RECORD: &str = "store/ostler.db-owner";
const STORE_COMMANDS: [&str; 6] = ["run", "start", "stop", "down", "down --yes --now", "adopt --all"];

/// Writes `ostler.yaml` into a directory of the site, with the store, the addresses and the token of the site's file.
fn copy_file(site: &Site, dir: impl AsRef<Path>) {
    let text = fs::read_to_string(site.path("ostler.yaml")).unwrap();
    let text = text.replace("path: store/", &format!("path: {}/", site.path("store").display()));
    let text = text.replace("file: admin", &format!("file: {}", site.path("admin").display()));
    fs::create_dir_all(site.path(&dir)).unwrap();
    fs::write(site.path(dir).join("ostler.yaml"), text).unwrap();
}

fn absolute(site: &Site, file: &str) -> String {
    site.path("").canonicalize().unwrap().join(file).display().to_string()
}

fn output_of(command: &mut Command) -> (i32, String) {
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().unwrap(), said)
}

#[track_caller]
fn assert_done((code, said): (i32, String)) -> String {
    assert_eq!(code, 0, "{said}");
    said
}

/// Expects an error with this code that names both files.
#[track_caller]
fn assert_refused(site: &Site, (code, said): (i32, String), error: &str, files: [&str; 2]) {
    assert!(code == 3 && said.contains(error), "{said}");
    for file in files {
        assert!(said.contains(&absolute(site, file)), "{file} is not in: {said}");
    }
}

#[track_caller]
fn assert_staging_is_refused(site: &Site) {
    for command in STORE_COMMANDS {
        let result = site.call(&format!("{command} -f staging/ostler.yaml"));
        assert_refused(site, result, "[OSTLER-U042]", ["ostler.yaml", "staging/ostler.yaml"]);
    }
}

fn files_of_the_store(site: &Site) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(site.path("store")).unwrap() {
        let path = entry.unwrap().path();
        files.insert(path.clone(), fs::read(path).unwrap_or_default());
    }
    files
}

fn answering_file(site: &Site) -> Value {
    serde_json::from_str::<Value>(&site.get("/api/v1/status")).unwrap()["configuration"].take()
}

/// Starts and stops Ostler, so that the store has an owner.
fn run_once(site: &mut Site, options: &str) {
    site.spawn(&format!("run {options}"));
    site.until("the first plan", || site.report().is_object());
    site.stop();
}

#[test]
fn another_file_changes_nothing_whether_or_not_ostler_runs() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    copy_file(&site, "staging");
    site.start();
    site.scale_to(2);

    assert_staging_is_refused(&site);
    let node = &cloud.machines()[0];
    for action in ["pause", "resume", "cap worker 0", "uncap worker", &format!("drain {node}")] {
        let result = site.call(&format!("{action} -f staging/ostler.yaml"));
        assert_refused(&site, result, "[OSTLER-U043]", ["ostler.yaml", "staging/ostler.yaml"]);
    }
    assert_eq!(site.running(), 2);
    assert_done(site.call("pause -f ostler.yaml"));

    site.stop();
    let before = files_of_the_store(&site);
    assert_staging_is_refused(&site);
    assert!(files_of_the_store(&site) == before, "a refused command has written to the store's directory");
    assert_eq!((cloud.machines().len(), cloud.calls("terminate")), (2, 0));
}

#[test]
fn files_of_the_same_name_do_not_share_the_default_store() {
    let cloud = Cloud::new();
    let site = Site::on(&cloud);
    site.edit("store: {path: store/ostler.db}\n", "");
    copy_file(&site, "staging");
    let call = |args: &str| output_of(site.command(args).env("XDG_STATE_HOME", site.path("state")));

    assert_done(call("start -f ostler.yaml"));
    let refusal = call("down -f staging/ostler.yaml --yes");
    let stop = call("stop -f ostler.yaml");
    assert_refused(&site, refusal, "[OSTLER-U042]", ["ostler.yaml", "staging/ostler.yaml"]);
    assert!(assert_done(stop).starts_with("stopped Ostler"));
}

#[test]
fn commands_that_read_say_whose_answer_it_is() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    copy_file(&site, "staging");
    site.start();
    let owner = absolute(&site, "ostler.yaml");

    let status = assert_done(site.call("status"));
    assert!(
        status.contains(&format!("\nConfiguration: {owner}\n")) && !status.contains("warning"),
        "{status}"
    );
    for command in ["status", "status -f ostler.yaml", "explain worker", "journal", "check --live"] {
        let (_, said) = output_of(site.command(command).current_dir(site.path("staging")));
        let is_warning = |line: &str| line.starts_with("warning: ") && line.contains(&owner);
        assert!(said.lines().any(is_warning), "{command}: {said}");
    }

    let json = site.command("status --json -f staging/ostler.yaml").output().unwrap();
    assert!(json.status.success());
    assert_eq!(serde_json::from_slice::<Value>(&json.stdout).unwrap()["configuration"], owner);
}

#[test]
fn the_same_file_is_accepted_by_every_path() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    copy_file(&site, "prod");
    fs::create_dir(site.path("temporary")).unwrap();
    run_once(&mut site, "-f temporary/../prod/./ostler.yaml");
    fs::remove_dir(site.path("temporary")).unwrap();

    symlink("prod", site.path("linked")).unwrap();
    symlink("prod/ostler.yaml", site.path("soft.yaml")).unwrap();
    fs::hard_link(site.path("prod/ostler.yaml"), site.path("hard.yaml")).unwrap();
    for path in [&absolute(&site, "prod/ostler.yaml"), "linked/ostler.yaml", "soft.yaml", "hard.yaml"] {
        assert_done(site.call(&format!("stop -f {path}")));
    }
    assert_refused(
        &site,
        site.call("stop -f ostler.yaml"),
        "[OSTLER-U042]",
        ["prod/ostler.yaml", "ostler.yaml"],
    );
}

#[test]
fn the_owner_follows_a_link_to_a_new_release() {
    let cloud = Cloud::new();
    let Started(site) = &Started(Site::on(&cloud));
    let in_current = |args: &str| {
        let current = site.path("current");
        output_of(site.command(args).current_dir(&current).env("PWD", &current))
    };
    let deploy = |release: &str| {
        copy_file(site, release);
        symlink(release, site.path("next")).unwrap();
        fs::rename(site.path("next"), site.path("current")).unwrap();
    };

    deploy("releases/1");
    assert_done(site.call("start -f current/ostler.yaml"));
    deploy("releases/2");
    assert!(assert_done(in_current("start -f ostler.yaml")).starts_with("stopped Ostler"));
    deploy("releases/3");
    assert_eq!(site.call("stop -f ostler.yaml").0, 3);
    assert!(assert_done(in_current("stop -f ostler.yaml")).starts_with("stopped Ostler"));
}

#[test]
fn a_moved_file_keeps_its_store() {
    let cloud = Cloud::new();
    let Started(site) = &Started(Site::on(&cloud));
    copy_file(site, "old");
    assert_done(site.call("start -f old/ostler.yaml"));
    site.scale_to(1);
    fs::rename(site.path("old"), site.path("new")).unwrap();

    let said = assert_done(site.call("start -f new/ostler.yaml"));
    assert!(said.contains("stopped Ostler"), "{said}");
    assert!(said.contains("old/ostler.yaml, which no longer exists"), "{said}");
    assert_refused(
        site,
        site.call("stop -f ostler.yaml"),
        "[OSTLER-U042]",
        ["new/ostler.yaml", "ostler.yaml"],
    );
    assert!(assert_done(site.call("down -f new/ostler.yaml --yes")).contains("1 machine terminated"));
}

#[test]
fn the_store_flag_hands_the_store_to_another_file() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    copy_file(&site, "staging");
    run_once(&mut site, "-f staging/ostler.yaml");

    // Only a start changes the owner.
    assert_done(site.call("down -f ostler.yaml --yes --store store/ostler.db"));
    assert_eq!(site.call("stop -f ostler.yaml").0, 3);
    run_once(&mut site, "-f ostler.yaml --store store/ostler.db");
    assert_staging_is_refused(&site);
}

#[test]
fn a_start_that_fails_does_not_become_the_owner() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    site.scale_to(1);
    site.stop();

    site.edit("type: exec,", "type: exec, site: elsewhere,");
    copy_file(&site, "staging");
    let (code, said) = site.call("run -f staging/ostler.yaml --store store/ostler.db");
    assert!(code == 3 && said.contains("[OSTLER-D015]"), "{said}");
    assert_staging_is_refused(&site);
}

#[test]
fn an_ostler_that_has_left_no_record_is_known_by_its_command_line() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    copy_file(&site, "staging");
    run_once(&mut site, "-f staging/ostler.yaml");
    let outdated = fs::read(site.path(RECORD)).unwrap();

    // Release 0.6.0 writes no record, and does not replace the one that it finds after a downgrade.
    for record in [None, Some(outdated)] {
        site.spawn("run -f ostler.yaml --store store/ostler.db");
        site.until("the first plan", || site.report().is_object());
        match record {
            None => fs::remove_file(site.path(RECORD)).unwrap(),
            Some(bytes) => fs::write(site.path(RECORD), bytes).unwrap(),
        }

        assert_staging_is_refused(&site);
        assert!(assert_done(site.call("stop -f ostler.yaml")).starts_with("stopped Ostler"));
        assert_eq!(site.finish(), 0);
        assert_staging_is_refused(&site);
    }
}

#[test]
fn a_record_of_format_1_is_read_and_a_damaged_one_is_replaced() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    copy_file(&site, "staging");
    fs::create_dir(site.path("store")).unwrap();
    let sample = include_str!("../data/owner-format-1.json");
    fs::write(site.path(RECORD), sample.replace("/srv/", &absolute(&site, ""))).unwrap();
    assert_staging_is_refused(&site);

    fs::write(site.path(RECORD), &sample[..20]).unwrap();
    run_once(&mut site, "-f ostler.yaml");
    assert_eq!(site.log().matches("warning: ignoring").count(), 1, "{}", site.log());
    assert_staging_is_refused(&site);
}

#[test]
fn a_copy_of_the_directory_has_no_owner() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    run_once(&mut site, "-f ostler.yaml");
    fs::create_dir_all(site.path("copy/store")).unwrap();
    for file in ["ostler.yaml", "store/ostler.db", RECORD] {
        fs::copy(site.path(file), site.path("copy").join(file)).unwrap();
    }
    assert_done(site.call("stop -f copy/ostler.yaml"));
}

#[test]
fn paths_that_are_not_utf_8_are_told_apart() {
    let cloud = Cloud::new();
    let Started(site) = &Started(Site::on(&cloud));
    let call = |args: &str, dir: &[u8]| {
        output_of(site.command(args).arg(Path::new(OsStr::from_bytes(dir)).join("ostler.yaml")))
    };
    let owner = b"caf\xe9";
    let others = [&b"caf\xe8"[..], br"caf\xe9"];
    for dir in [owner, others[0], others[1]] {
        copy_file(site, OsStr::from_bytes(dir));
    }

    assert_done(call("start -f", owner));
    assert_eq!(answering_file(site), absolute(site, r"caf\xe9/ostler.yaml"));
    for other in others {
        assert!(call("stop -f", other).1.contains("[OSTLER-U042]"));
        assert!(call("pause -f", other).1.contains("[OSTLER-U043]"));
    }
    assert_done(call("pause -f", owner));
    assert!(assert_done(call("stop -f", owner)).starts_with("stopped Ostler"));
}

#[test]
fn of_two_starts_at_once_one_is_refused() {
    let cloud = Cloud::new();
    let site = Site::on(&cloud);
    copy_file(&site, "staging");
    let files = ["ostler.yaml", "staging/ostler.yaml"];
    let starts = files.map(|file| {
        let mut command = site.command(&format!("start -f {file}"));
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    });
    let outputs = starts.map(|start| start.wait_with_output().unwrap());
    let answering = answering_file(&site);
    assert_done(site.call("stop -f ostler.yaml --store store/ostler.db"));

    let winner = usize::from(outputs[1].status.success());
    let loser = &outputs[1 - winner];
    let refusal = (loser.status.code().unwrap(), String::from_utf8_lossy(&loser.stderr).into_owned());
    assert_refused(&site, refusal, "[OSTLER-U042]", files);
    assert_eq!(answering, absolute(&site, files[winner]));
    assert!(!fs::read_to_string(site.path("store/ostler.log")).unwrap().contains("OSTLER-U042"));
}

#[test]
fn a_shadow_has_its_own_owner() {
    let cloud = Cloud::new();
    let Started(site) = &Started(Site::on(&cloud));
    copy_file(site, "staging");
    assert_done(site.call("start -f ostler.yaml"));
    assert_done(site.call(&format!("start -f staging/ostler.yaml --shadow --listen {}", free_address())));

    let results = ["start --shadow", "run --shadow", "stop --shadow", "start", "stop"]
        .map(|command| site.call(&format!("{command} -f ostler.yaml")));
    let without_flag = site.call("stop -f staging/ostler.yaml");
    let stopped = assert_done(site.call("stop -f staging/ostler.yaml --shadow"));
    assert!(stopped.starts_with("stopped Ostler in shadow mode"), "{stopped}");

    let [start_shadow, run_shadow, stop_shadow, start, stop] = results;
    for result in [start_shadow, run_shadow, stop_shadow, without_flag] {
        assert_refused(site, result, "[OSTLER-U042]", ["ostler.yaml", "staging/ostler.yaml"]);
    }
    for result in [start, stop] {
        assert!(assert_done(result).contains("staging/ostler.yaml keeps running"));
    }
}

#[test]
fn a_file_with_a_store_in_kubernetes_is_not_refused_and_stops_nothing() {
    let cloud = Cloud::new();
    let mut site = Site::on(&cloud);
    site.start();
    copy_file(&site, "staging");
    let file = site.path("staging/ostler.yaml");
    let text =
        fs::read_to_string(&file).unwrap().replace("store: {", "store: {kubernetes: {name: staging}, ");
    fs::write(file, text).unwrap();

    assert_eq!(assert_done(site.call("stop -f staging/ostler.yaml")), "Ostler is not running on this host\n");
    site.stop();
}

#[test]
fn ray_cluster_files_are_known_by_their_cluster_name() {
    let cloud = Cloud::new();
    let site = Site::on(&cloud);
    let text = fs::read_to_string(project("examples/ray-local.yaml")).unwrap();
    fs::write(site.path("cluster.yaml"), &text).unwrap();
    fs::write(site.path("bootstrap.yaml"), &text).unwrap();
    site.edit("store: {path: store/ostler.db}\n", "");
    fs::copy(site.path("ostler.yaml"), site.path("example.yaml")).unwrap();

    // Nothing listens at the address of the GCS, and Ostler keeps trying.
    let gcs = free_address().to_string();
    let call = |args: &str| {
        output_of(site.command(args).env("XDG_STATE_HOME", site.path("state")).env("RAY_ADDRESS", &gcs))
    };
    assert_done(call("start --ray cluster.yaml --listen 127.0.0.1:0"));
    let refusal = call("stop -f example.yaml");
    let stop = call("stop --ray bootstrap.yaml");
    assert_refused(&site, refusal, "[OSTLER-U042]", ["cluster.yaml", "example.yaml"]);
    assert!(assert_done(stop).starts_with("stopped Ostler"));
}
