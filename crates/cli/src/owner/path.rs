//! Compares the paths of configuration files, and saves them as text. Ostler remembers which file each state store was
//! last used with, and refuses commands that name another one.

use std::ffi::OsString;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// Path prefixes that mean a different file in each process, and therefore cannot identify a configuration.
const PER_PROCESS: [&str; 3] = ["/dev/stdin", "/dev/fd", "/proc"];

/// The current directory as the shell shows it in `$PWD`, which may go through a link such as `current -> releases/7`.
pub(super) fn current_dir() -> PathBuf {
    if let Some(pwd) = std::env::var_os("PWD").map(PathBuf::from)
        && pwd.is_absolute()
        && is_same_file(&pwd, Path::new("."))
    {
        return pwd;
    }
    std::env::current_dir().unwrap_or_default()
}

/// Makes a path absolute. Symbolic links stay in it, because a deployment may point them to a new version of the file.
pub(super) fn absolute(path: &Path, current_dir: &Path) -> PathBuf {
    if path == Path::new("-") {
        return "/dev/stdin".into();
    }

    let mut absolute = PathBuf::new();
    for component in current_dir.join(path).components() {
        absolute.push(component);
        // Resolve `..`, because `staging/../prod` would seem to be gone once `staging` is deleted.
        if component == Component::ParentDir
            && let Ok(resolved) = fs::canonicalize(&absolute)
        {
            absolute = resolved;
        }
    }
    absolute
}

/// Whether a file exists at this path for every process. If that is unknown, as in a directory that this user may not
/// enter, the file is assumed to exist.
pub(super) fn exists(path: &Path) -> bool {
    if PER_PROCESS.iter().any(|prefix| path.starts_with(prefix)) {
        return false;
    }
    match fs::metadata(path) {
        Ok(metadata) => metadata.is_file(),
        Err(error) => !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    }
}

/// Whether both paths exist and lead to the same inode.
pub(super) fn is_same_file(first: &Path, second: &Path) -> bool {
    match (fs::metadata(first), fs::metadata(second)) {
        (Ok(first), Ok(second)) => first.dev() == second.dev() && first.ino() == second.ino(),
        _ => false,
    }
}

/// Converts a path to text without loss. A backslash, or a byte that is not valid UTF-8, is written as `\xNN`.
pub(super) fn to_text(path: &Path) -> String {
    let mut text = String::new();
    for chunk in path.as_os_str().as_bytes().utf8_chunks() {
        text.push_str(&chunk.valid().replace('\\', r"\x5c"));
        text.push_str(&chunk.invalid().escape_ascii().to_string());
    }
    text
}

/// The reverse of [`to_text`].
pub(super) fn from_text(text: &str) -> PathBuf {
    let mut parts = text.split(r"\x");
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        if let Some((digits, rest)) = part.split_at_checked(2)
            && let Ok(byte) = u8::from_str_radix(digits, 16)
        {
            bytes.push(byte);
            bytes.extend(rest.bytes());
        } else {
            bytes.extend(br"\x");
            bytes.extend(part.bytes());
        }
    }
    OsString::from_vec(bytes).into()
}
