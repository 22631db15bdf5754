//! The languages of the page. A sentence is built in each language from the same values, and never translated from
//! finished text, so the names that users choose stay as they are.

use crate::japanese;
use crate::words::{Why, ago, span};
use ostler_lifecycle::StateName;
use ostler_model::{Failure, LaunchCause, Millis, OfferingId, Timestamp};
use ostler_planner::{Reason, Vocabulary};
use ostler_scaling::decision::Unfit;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
pub(crate) enum Language {
    #[default]
    #[serde(rename = "en")]
    English,
    #[serde(rename = "ja")]
    Japanese,
}

/// `format!` with a template for each language.
macro_rules! tr {
    ($language:expr, $english:literal, $japanese:literal) => {
        match $language {
            $crate::language::Language::English => format!($english),
            $crate::language::Language::Japanese => format!($japanese),
        }
    };
}
pub(crate) use tr;

/// A sentence in both languages. Pictures hold these, because they are shared and stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Text {
    pub(crate) text: String,
    pub(crate) ja: String,
}

impl Text {
    pub(crate) fn new(write: impl Fn(Language) -> String) -> Self {
        Self { text: write(Language::English), ja: write(Language::Japanese) }
    }
}

/// A reason in both languages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Coded {
    pub(crate) code: &'static str,
    #[serde(flatten)]
    pub(crate) text: Text,
}

impl Coded {
    pub(crate) fn new(reason: &Reason, words: Vocabulary, now: Timestamp) -> Self {
        Self { code: reason.code(), text: Text::new(|language| language.reason(reason, words, now)) }
    }
}

impl Language {
    pub(crate) const fn pick(self, [english, japanese]: [&'static str; 2]) -> &'static str {
        match self {
            Self::English => english,
            Self::Japanese => japanese,
        }
    }

    /// English stands in for a translation that is missing.
    fn either(self, japanese: impl FnOnce() -> Option<String>, english: impl FnOnce() -> String) -> String {
        (self == Self::Japanese).then(japanese).flatten().unwrap_or_else(english)
    }

    pub(crate) fn reason(self, reason: &Reason, words: Vocabulary, now: Timestamp) -> String {
        self.either(|| japanese::reason(reason, words, now), || reason.text(words, now))
    }

    pub(crate) fn why(self, reason: &Reason, words: Vocabulary, now: Timestamp) -> Why {
        Why { code: reason.code().to_owned(), text: self.reason(reason, words, now) }
    }

    pub(crate) fn state(self, state: StateName) -> String {
        self.either(|| japanese::variant("state", &state, Vocabulary::Ray), || state.to_string())
    }

    pub(crate) fn launch_cause(self, cause: LaunchCause, words: Vocabulary) -> String {
        self.either(|| japanese::variant("launch", &cause, words), || words.launch_cause(cause).to_owned())
    }

    pub(crate) fn unfit(self, unfit: &Unfit, words: Vocabulary) -> String {
        self.either(|| japanese::variant("unfit", unfit, words), || words.unfit(unfit))
    }

    pub(crate) fn unfits(self, why: &[(OfferingId, Unfit)], words: Vocabulary) -> Vec<String> {
        (self == Self::Japanese)
            .then(|| japanese::unfits(why, words))
            .flatten()
            .unwrap_or_else(|| words.unfits(why))
    }

    pub(crate) fn verdict(self, why: &[(OfferingId, Unfit)], words: Vocabulary) -> String {
        self.either(|| japanese::verdict(why, words), || words.verdict(why))
    }

    pub(crate) fn failure(self, failure: &Failure) -> String {
        self.either(|| japanese::failure(failure), || failure.to_string())
    }

    pub(crate) fn node(self, words: Vocabulary) -> &'static str {
        self.pick([words.node(), japanese::word("node", words).unwrap_or(words.node())])
    }

    pub(crate) fn pool(self, words: Vocabulary) -> &'static str {
        self.pick([words.pool(), japanese::word("pool", words).unwrap_or(words.pool())])
    }

    /// `2 nodes`
    pub(crate) fn nodes(self, count: u64, words: Vocabulary) -> String {
        self.either(|| Some(format!("{count} 台")), || words.nodes(count))
    }

    pub(crate) fn span(self, length: Millis) -> String {
        self.either(|| Some(japanese::span(length)), || span(length))
    }

    pub(crate) fn ago(self, now: Timestamp, then: Option<Timestamp>) -> String {
        let japanese = |then| format!("{}前", japanese::span(now.since(then)));
        self.either(|| Some(then.map_or_else(|| "まだ一度もない".to_owned(), japanese)), || ago(now, then))
    }
}
