//! Token authentication for Ray clusters with `RAY_AUTH_MODE=token`: finding the token, passing it to new workers, and
//! keeping it out of logs.

use crate::error::{denied, permanent};
use ostler_workload::WorkloadError;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, io};
use tonic::metadata::{Ascii, MetadataValue};

/// The maximum length of a token in bytes. Anything longer is probably the content of the wrong file.
const LENGTH_MAX: usize = 4096;

/// Where Ray keeps the token by default, below the home directory.
const DEFAULT_FILE: &str = ".ray/auth_token";

/// A Ray authentication token. It has no `Display`, and its `Debug` output is redacted.
#[derive(Clone, PartialEq, Eq)]
pub struct Token(String);

impl Token {
    /// Validates a token, after trimming surrounding whitespace.
    pub fn new(text: &str) -> Result<Self, WorkloadError> {
        let text = text.trim();
        let is_valid =
            !text.is_empty() && text.len() <= LENGTH_MAX && text.bytes().all(|b| b.is_ascii_graphic());
        if is_valid {
            Ok(Self(text.to_owned()))
        } else {
            Err(permanent("ray.auth.malformed", MALFORMED_MESSAGE))
        }
    }

    /// The value of the `authorization` header.
    pub(crate) fn header(&self) -> Result<MetadataValue<Ascii>, WorkloadError> {
        let mut value: MetadataValue<Ascii> = format!("Bearer {}", self.0)
            .parse()
            .map_err(|_| permanent("ray.auth.malformed", MALFORMED_MESSAGE))?;
        value.set_sensitive(true);
        Ok(value)
    }
}

const MALFORMED_MESSAGE: &str =
    "the authentication token is not one line of printable ASCII; check the token file";

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

/// Environment variables that may contain the token. The `Debug` output shows only their names.
#[derive(Clone, Default)]
pub(crate) struct Credentials(pub(crate) BTreeMap<String, String>);

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.keys().fmt(f)
    }
}

/// Where the token comes from. It is reread for each connection, to pick up a rotated token.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum TokenSource {
    /// Ray's own search order: `RAY_AUTH_TOKEN`, the file at `RAY_AUTH_TOKEN_PATH`, then `~/.ray/auth_token`. A token
    /// is required only if `RAY_AUTH_MODE=token`, and `RAY_AUTH_MODE=disabled` skips the search.
    #[default]
    Environment,
    /// A file that must exist.
    File(PathBuf),
    /// A file that may be missing, in which case no token is sent.
    OptionalFile(PathBuf),
    /// A fixed token.
    Given(Token),
    /// Authentication is disabled.
    Disabled,
}

impl TokenSource {
    /// Reads the token from this process's environment or from its file. Returns `None` if no token is to be sent.
    pub fn find(&self) -> Result<Option<Token>, WorkloadError> {
        self.find_in(&|name| std::env::var(name).ok(), &|path| std::fs::read_to_string(path))
    }

    /// The environment variables that a new worker needs to authenticate.
    ///
    /// Like `ray up`, this passes on the token from Ray's default file. For any other file it passes on only the path,
    /// and the user must distribute the file to the workers.
    pub fn variables(&self) -> BTreeMap<String, String> {
        let found = self.find();
        // Ostler launches workers only for a cluster that it can reach, so without a token the cluster requires none.
        // Since Ray 2.61, workers must be told so explicitly.
        if matches!(found, Ok(None)) {
            return BTreeMap::from([("RAY_AUTH_MODE".to_owned(), "disabled".to_owned())]);
        }

        let mut variables = BTreeMap::from([("RAY_AUTH_MODE".to_owned(), "token".to_owned())]);
        if let Some(file) = self.file() {
            variables.insert("RAY_AUTH_TOKEN_PATH".to_owned(), file.to_string_lossy().into_owned());
        }
        if let Ok(Some(Token(text))) = found
            && self.file().is_none_or(|file| file.ends_with(DEFAULT_FILE))
        {
            variables.insert("RAY_AUTH_TOKEN".to_owned(), text);
        }
        variables
    }

    /// Advice for the operator, for when the cluster rejects Ostler's credentials.
    pub(crate) fn remedy(&self) -> String {
        match self.file() {
            Some(file) => format!("Put the cluster's token into {}", file.display()),
            None if *self == Self::Disabled => {
                "Turn authentication on for Ostler, and set RAY_AUTH_TOKEN to the cluster's token".to_owned()
            }
            None => "Set RAY_AUTH_TOKEN to the cluster's token".to_owned(),
        }
    }

    fn file(&self) -> Option<&Path> {
        match self {
            Self::File(path) | Self::OptionalFile(path) => Some(path),
            Self::Environment | Self::Given(_) | Self::Disabled => None,
        }
    }

    /// Implements [`Self::find`], with access to the environment and to files injected for tests.
    fn find_in(&self, env: GetEnv<'_>, read: ReadFile<'_>) -> Result<Option<Token>, WorkloadError> {
        match self {
            Self::Disabled => Ok(None),
            Self::Given(token) => Ok(Some(token.clone())),
            Self::OptionalFile(path) if !path.exists() => Ok(None),
            Self::File(path) | Self::OptionalFile(path) => from_file(path, read).map(Some),
            Self::Environment => from_environment(env, read),
        }
    }
}

type GetEnv<'a> = &'a dyn Fn(&str) -> Option<String>;
type ReadFile<'a> = &'a dyn Fn(&Path) -> io::Result<String>;

/// Searches for the token as described at [`TokenSource::Environment`].
fn from_environment(env: GetEnv<'_>, read: ReadFile<'_>) -> Result<Option<Token>, WorkloadError> {
    let mode = env("RAY_AUTH_MODE").unwrap_or_default();
    if mode.eq_ignore_ascii_case("disabled") {
        return Ok(None);
    }
    if let Some(text) = env("RAY_AUTH_TOKEN").filter(|text| !text.trim().is_empty()) {
        return Token::new(&text).map(Some);
    }
    if let Some(path) = env("RAY_AUTH_TOKEN_PATH").filter(|path| !path.is_empty()) {
        return from_file(Path::new(&path), read).map(Some);
    }
    match env("HOME").map(|home| Path::new(&home).join(DEFAULT_FILE)).map(|path| read(&path)) {
        Some(Ok(text)) if !text.trim().is_empty() => Token::new(&text).map(Some),
        _ if mode.eq_ignore_ascii_case("token") => Err(denied("ray.auth.missing", MISSING_MESSAGE)),
        _ => Ok(None),
    }
}

const MISSING_MESSAGE: &str = "RAY_AUTH_MODE=token, but there is no token: set RAY_AUTH_TOKEN or RAY_AUTH_TOKEN_PATH, \
                       or put it into ~/.ray/auth_token";

fn from_file(path: &Path, read: ReadFile<'_>) -> Result<Token, WorkloadError> {
    let text = read(path).map_err(|error| {
        denied("ray.auth.unreadable", format!("the token file {} cannot be read: {error}", path.display()))
    })?;
    Token::new(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_get_the_default_token_and_only_the_path_of_another() {
        let home = tempfile::tempdir().expect("a directory");
        let (default, named) = (home.path().join(DEFAULT_FILE), home.path().join("token"));
        let source = TokenSource::OptionalFile(default.clone());
        assert_eq!(source.variables().into_values().collect::<Vec<_>>(), ["disabled"]);

        std::fs::create_dir(home.path().join(".ray")).expect("a directory");
        for file in [&default, &named] {
            std::fs::write(file, "sesame\n").expect("a file");
        }
        assert_eq!(source.variables()["RAY_AUTH_TOKEN"], "sesame");
        let names: Vec<String> = TokenSource::File(named).variables().into_keys().collect();
        assert_eq!(names, ["RAY_AUTH_MODE", "RAY_AUTH_TOKEN_PATH"]);
    }

    /// Searches the given environment and files. `expected` is the token, `none`, or an error code.
    fn check(env: &[(&str, &str)], files: &[(&str, &str)], expected: &str) {
        let (env, files): (BTreeMap<_, _>, BTreeMap<_, _>) =
            (env.iter().copied().collect(), files.iter().copied().collect());
        let read = |path: &Path| match files.get(path.to_str().unwrap_or_default()) {
            Some(text) => Ok((*text).to_owned()),
            None => Err(io::ErrorKind::NotFound.into()),
        };
        let found = TokenSource::Environment.find_in(&|name| env.get(name).map(|v| (*v).to_owned()), &read);
        let found = match found {
            Ok(token) => token.map_or("none".to_owned(), |t| t.0),
            Err(error) => error.code.to_owned(),
        };
        assert_eq!(found, expected, "{env:?} {files:?}");
    }

    #[test]
    fn the_token_is_found_where_ray_finds_it() {
        let home = ("HOME", "/h");
        let file = ("/h/.ray/auth_token", "from-home\n");
        check(&[], &[], "none");
        check(&[home], &[], "none");
        check(&[home], &[file], "from-home");
        check(&[home, ("RAY_AUTH_MODE", "disabled")], &[file], "none");
        check(&[home, ("RAY_AUTH_MODE", "token")], &[], "ray.auth.missing");
        check(&[home, ("RAY_AUTH_TOKEN", " env ")], &[file], "env");
        check(&[home, ("RAY_AUTH_TOKEN_PATH", "/t")], &[file, ("/t", "path")], "path");
        check(&[home, ("RAY_AUTH_TOKEN_PATH", "/t")], &[file], "ray.auth.unreadable");
        check(&[("RAY_AUTH_TOKEN", "two lines\nhere")], &[], "ray.auth.malformed");
    }

    #[test]
    fn nobody_sees_the_token() {
        let token = Token::new("s3cret").expect("a good token");
        let header = token.header().expect("a good header");
        assert!(!format!("{token:?} {header:?} {:?}", TokenSource::Given(token.clone())).contains("s3cret"));
    }
}
