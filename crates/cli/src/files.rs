//! Reads the input files of commands, with limits on their size and on the number of directory entries.
//!
//! A *plan snapshot*, whose type is [`Recording`], is a JSON file with the input of one run of the planner, and
//! possibly the resulting plan.

use crate::exit::CliError;
use ostler_wire::{Recording, RecordingDelta};
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

/// The size limit of a plan snapshot. One with 10,000 nodes and 100,000 requests has about 20 MB.
const RECORDING_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// The size limit of a configuration. The parser has a lower limit of its own, with a better message.
const CONFIG_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// How much of a file is checked for binary content before the rest is read.
const SAMPLE_BYTES: u64 = 4096;
/// How deep subdirectories are searched for YAML files.
const DEPTH_MAX: usize = 8;
/// Entries of a directory beyond this number are ignored.
const DIRECTORY_ENTRIES_MAX: usize = 100_000;

/// Reads a text file in UTF-8 or UTF-16. The path `-` means stdin.
pub(crate) fn read_text(path: &Path, bytes_max: u64) -> Result<String, CliError> {
    let unreadable =
        |error: std::io::Error| CliError::Unreadable { path: path.to_owned(), reason: error.to_string() };
    let invalid = |reason: String| CliError::BadFile { path: path.to_owned(), reason };
    let too_large = || match bytes_max >> 20 {
        0 => invalid(format!("it is larger than {bytes_max} bytes")),
        mebibytes => invalid(format!("it is larger than {mebibytes} MiB")),
    };
    let source: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        let file = File::open(path).map_err(unreadable)?;
        if file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > bytes_max) {
            return Err(too_large());
        }
        Box::new(file)
    };

    // Pipes and devices have no length, so read one byte more than the limit to detect that it is exceeded.
    let mut source = source.take(bytes_max + 1);
    let mut bytes = Vec::new();
    source.by_ref().take(SAMPLE_BYTES).read_to_end(&mut bytes).map_err(unreadable)?;
    // No text in UTF-8 or UTF-16 has three zero bytes in a row.
    if bytes.windows(3).any(|window| window == [0; 3]) {
        return Err(invalid("it is not text, or is in UTF-32. Save it as UTF-8".to_owned()));
    }
    source.read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > bytes_max {
        return Err(too_large());
    }
    decode(bytes).map_err(invalid)
}

/// Decodes UTF-8 or, as Windows tools write it, UTF-16, and removes byte order marks. UTF-16 without a mark is
/// recognized by the zero byte in its first character.
fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let utf_16 = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
        match text {
            Ok(text) if rest.is_empty() => Ok(text),
            _ => Err("it is not valid UTF-16. Save it as UTF-8"),
        }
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

/// Like [`read_text`], but a cloud's exported price list is converted to Ostler's price table while it is read, and may
/// therefore exceed `bytes_max`.
pub(crate) fn read_prices(path: &Path, bytes_max: u64) -> Result<String, CliError> {
    if path.is_file()
        && let Ok(file) = File::open(path)
        && let Some(table) = ostler_catalogue::export::convert_to_table(&mut BufReader::new(file))
    {
        return table.map_err(|reason| CliError::BadFile {
            path: path.to_owned(),
            reason: reason.replace(char::is_control, " "),
        });
    }
    read_text(path, bytes_max)
}

/// Reads a file to which a configuration refers, which may be a price list.
pub(crate) fn read_referenced(path: &Path) -> Result<String, CliError> {
    read_prices(path, CONFIG_BYTES_MAX)
}

/// Reads the text of a configuration, scenario or manifest.
pub(crate) fn read_config(path: &Path) -> Result<String, CliError> {
    read_text(path, CONFIG_BYTES_MAX)
}

/// Reads and parses a plan snapshot. If the file has only the differences from another one, that is read too.
pub(crate) fn read_recording(path: &Path) -> Result<Recording, CliError> {
    let invalid = |error| CliError::BadRecording { path: path.to_owned(), error };
    let mut text = read_text(path, RECORDING_BYTES_MAX)?;

    if RecordingDelta::has_delta_prefix(text.as_bytes()) {
        let delta = RecordingDelta::from_text(&text).map_err(invalid)?;
        let base_path = path.with_file_name(delta.base());
        if !base_path.is_file() {
            let reason = format!(
                "it has only the differences from {}, which is missing. Copy that file into the same directory",
                delta.base()
            );
            return Err(CliError::BadFile { path: path.to_owned(), reason });
        }
        let base_text = read_text(&base_path, RECORDING_BYTES_MAX)?;
        text = delta.apply(&base_text, RECORDING_BYTES_MAX).map_err(invalid)?;
    }
    Recording::from_text(&text).map_err(invalid)
}

/// Expands each directory in `paths` to the YAML files in it and below it, sorted by name. Other paths are returned
/// unchanged. A directory without YAML files is an error.
pub(crate) fn find_yaml_files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, CliError> {
    let mut found = Vec::new();
    for path in paths {
        let before = found.len();
        collect_yaml_files(path, 0, &mut found)?;
        if found.len() == before {
            return Err(CliError::NoScenarios { path: path.clone() });
        }
    }
    Ok(found)
}

/// Appends `path`, or the YAML files below it, to `found`. `depth` is the number of directories entered so far.
fn collect_yaml_files(path: &Path, depth: usize, found: &mut Vec<PathBuf>) -> Result<(), CliError> {
    if !path.is_dir() {
        found.push(path.to_owned());
        return Ok(());
    }
    let unreadable =
        |error: std::io::Error| CliError::Unreadable { path: path.to_owned(), reason: error.to_string() };
    let entries = std::fs::read_dir(path).map_err(unreadable)?.take(DIRECTORY_ENTRIES_MAX);
    let mut entries = entries
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<Vec<_>, _>>()
        .map_err(unreadable)?;
    entries.sort();
    let is_yaml =
        |path: &Path| path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
    for entry in entries.iter().filter(|entry| is_yaml(entry) || entry.is_dir() && depth < DEPTH_MAX) {
        collect_yaml_files(entry, depth + 1, found)?;
    }
    Ok(())
}

/// The plan snapshots in a directory, sorted by name. If `path` is not a directory, it is the only result.
pub(crate) fn find_recordings(path: &Path) -> Result<Vec<PathBuf>, CliError> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let found = with_extension(path, "json")?;
    if found.is_empty() { Err(CliError::NoRecordings { path: path.to_owned() }) } else { Ok(found) }
}

/// The files with `extension` in a directory, sorted by name. If `path` is a file, it is the only candidate.
pub(crate) fn with_extension(path: &Path, extension: &str) -> Result<Vec<PathBuf>, CliError> {
    let unreadable =
        |error: std::io::Error| CliError::Unreadable { path: path.to_owned(), reason: error.to_string() };
    let mut found = Vec::new();
    if path.is_dir() {
        for entry in std::fs::read_dir(path).map_err(unreadable)?.take(DIRECTORY_ENTRIES_MAX) {
            found.push(entry.map_err(unreadable)?.path());
        }
    } else {
        found.push(path.to_owned());
    }

    found.retain(|file| file.extension().is_some_and(|actual| actual == extension));
    found.sort();
    Ok(found)
}
