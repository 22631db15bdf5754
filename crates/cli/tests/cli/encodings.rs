//! Input files in UTF-16 and other encodings, and files that are not text or are too large.

use crate::harness::TestEnv;
use expect_test::expect;

const VALID: &str = "# café\r\nworkloads: {}\r\n";

fn checked(bytes: &[u8]) -> String {
    let test_env = TestEnv::new();
    std::fs::write(test_env.path().join("a.yaml"), bytes).expect("written");
    test_env.shown(&test_env.command("check a.yaml").output().expect("it runs"))
}

#[test]
fn unicode_is_read_in_utf_8_and_utf_16_with_or_without_a_byte_order_mark() {
    for text in [VALID.to_owned(), format!("\u{feff}{VALID}")] {
        let utf_16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        for bytes in [text.clone().into_bytes(), utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes)] {
            assert_eq!(checked(&bytes), "a.yaml is valid\n--- exit 0\n", "{bytes:?}");
        }
    }
}

#[test]
fn another_encoding_is_named_as_the_cause() {
    let utf_32: Vec<u8> = VALID.chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
    expect![[r#"
        --- stderr
        error: cannot read a.yaml: line 2 is not valid UTF-8. Save it as UTF-8 [OSTLER-U001]
        --- exit 3
        --- stderr
        error: cannot read a.yaml: it is not text, or is in UTF-32. Save it as UTF-8 [OSTLER-U001]
        --- exit 3
        --- stderr
        error: cannot read a.yaml: it is not valid UTF-16. Save it as UTF-8 [OSTLER-U001]
        --- exit 3
    "#]]
    .assert_eq(&[&b"workloads: {}\n# caf\xe9\n"[..], &utf_32, b"\xff\xfea\0b"].map(checked).concat());
}

#[test]
fn every_command_refuses_endless_and_huge_input() {
    let test_env = TestEnv::new();
    std::fs::File::create(test_env.path().join("huge"))
        .and_then(|file| file.set_len(1 << 30))
        .expect("a sparse file");
    let commands = [
        "check",
        "run -f",
        "run --ray",
        "start -f",
        "stop -f",
        "down -y -f",
        "adopt --all -f",
        "snapshot --ray",
        "plan",
        "sim",
    ];
    for command in commands {
        for (file, why) in [("/dev/zero", "it is not text"), ("huge", "it is larger than")] {
            let said =
                test_env.shown(&test_env.command(&format!("{command} {file}")).output().expect("it runs"));
            assert!(said.contains(why) && !said.ends_with("exit 0\n"), "{command}: {said}");
        }
    }
}
