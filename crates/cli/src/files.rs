//! Reading files, within bounds.

use crate::exit::Trouble;
use ostler_wire::Recording;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

/// Bytes of a recording. One of 10,000 nodes and 100,000 requests has about 20 MB.
const RECORDING_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// Bytes of a configuration; one that is too large to be used is refused by its reader, with a better message.
const CONFIG_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Bytes that show whether a file is text at all, before the rest is read.
const SAMPLE: u64 = 4096;
/// Directories in each other that are looked into for scenarios.
const DEPTH_MAX: usize = 8;
/// Recordings that one directory is read for.
const RECORDINGS_MAX: usize = 100_000;

/// A file's text, from UTF-8 or UTF-16; `-` is stdin.
pub(crate) fn text(path: &Path, bytes_max: u64) -> Result<String, Trouble> {
    let failed =
        |error: std::io::Error| Trouble::Unreadable { path: path.to_owned(), reason: error.to_string() };
    let bad = |reason: String| Trouble::BadFile { path: path.to_owned(), reason };
    let too_large = || match bytes_max >> 20 {
        0 => bad(format!("it is larger than {bytes_max} bytes")),
        mebibytes => bad(format!("it is larger than {mebibytes} MiB")),
    };
    let source: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        let file = File::open(path).map_err(failed)?;
        if file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > bytes_max) {
            return Err(too_large());
        }
        Box::new(file)
    };
    let (mut source, mut bytes) = (source.take(bytes_max + 1), Vec::new());
    source.by_ref().take(SAMPLE).read_to_end(&mut bytes).map_err(failed)?;
    // No text in UTF-8 or UTF-16 has three zero bytes in a row.
    if bytes.windows(3).any(|three| three == [0; 3]) {
        return Err(bad("it is not text, or is in UTF-32. Save it as UTF-8".to_owned()));
    }
    source.read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > bytes_max {
        return Err(too_large());
    }
    decode(bytes).map_err(bad)
}

/// Windows writes UTF-16 and byte order marks. Without a mark, the zero byte of the first character shows UTF-16.
fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let utf_16 = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
        text.ok().filter(|_| rest.is_empty()).ok_or("it is not valid UTF-16. Save it as UTF-8")
    };
    let mut text = match bytes[..] {
        [0xff, 0xfe, ..] | [_, 0, ..] => utf_16(u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, _, ..] => utf_16(u16::from_be_bytes)?,
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            format!(
                "line {} is not valid UTF-8. Save it as UTF-8",
                valid.split(|byte| *byte == b'\n').count()
            )
        })?,
    };
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    Ok(text)
}

/// The same as [`text`], but a downloaded price list becomes a table while it is read, and may be larger.
pub(crate) fn prices(path: &Path, bytes_max: u64) -> Result<String, Trouble> {
    let file = path.is_file().then(|| File::open(path).ok()).flatten();
    match file.and_then(|file| ostler_catalogue::export::as_table(&mut BufReader::new(file))) {
        Some(table) => table.map_err(|why| Trouble::BadFile {
            path: path.to_owned(),
            reason: why.replace(char::is_control, " "),
        }),
        None => text(path, bytes_max),
    }
}

/// The text of a file that a configuration names.
pub(crate) fn named(path: &Path) -> Result<String, Trouble> {
    prices(path, CONFIG_BYTES_MAX)
}

/// A configuration's text.
pub(crate) fn config(path: &Path) -> Result<String, Trouble> {
    text(path, CONFIG_BYTES_MAX)
}

/// A recording.
pub(crate) fn recording(path: &Path) -> Result<Recording, Trouble> {
    let text = text(path, RECORDING_BYTES_MAX)?;
    Recording::from_text(&text).map_err(|error| Trouble::BadRecording { path: path.to_owned(), error })
}

/// The scenarios in these places by name, also those in directories below.
pub(crate) fn scenarios(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Trouble> {
    let mut found = Vec::new();
    for path in paths {
        let before = found.len();
        collect_scenarios(path, 0, &mut found)?;
        if found.len() == before {
            return Err(Trouble::NoScenarios { path: path.clone() });
        }
    }
    Ok(found)
}

fn collect_scenarios(path: &Path, depth: usize, found: &mut Vec<PathBuf>) -> Result<(), Trouble> {
    if !path.is_dir() {
        found.push(path.to_owned());
        return Ok(());
    }
    let failed =
        |error: std::io::Error| Trouble::Unreadable { path: path.to_owned(), reason: error.to_string() };
    let entries = std::fs::read_dir(path).map_err(failed)?.take(RECORDINGS_MAX);
    let mut entries = entries
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<Vec<_>, _>>()
        .map_err(failed)?;
    entries.sort();
    let is_scenario = |path: &Path| path.extension().is_some_and(|end| end == "yaml" || end == "yml");
    for entry in entries.iter().filter(|entry| is_scenario(entry) || entry.is_dir() && depth < DEPTH_MAX) {
        collect_scenarios(entry, depth + 1, found)?;
    }
    Ok(())
}

/// The recorded passes of a directory by name, or the one file itself.
pub(crate) fn recordings(path: &Path) -> Result<Vec<PathBuf>, Trouble> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let found = with_extension(path, "json")?;
    if found.is_empty() { Err(Trouble::NoRecordings { path: path.to_owned() }) } else { Ok(found) }
}

/// The files of a directory that have this extension, by name. A file stands for itself.
pub(crate) fn with_extension(path: &Path, extension: &str) -> Result<Vec<PathBuf>, Trouble> {
    let failed =
        |error: std::io::Error| Trouble::Unreadable { path: path.to_owned(), reason: error.to_string() };
    let mut found = Vec::new();
    if path.is_dir() {
        for entry in std::fs::read_dir(path).map_err(failed)?.take(RECORDINGS_MAX) {
            found.push(entry.map_err(failed)?.path());
        }
    } else {
        found.push(path.to_owned());
    }

    found.retain(|file| file.extension().is_some_and(|own| own == extension));
    found.sort();
    Ok(found)
}
