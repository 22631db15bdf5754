//! Localization of the web console in English and Japanese.
//!
//! Each sentence is built in each language from the same values. Finished text is never translated, so names that users
//! have chosen stay unchanged.
//!
//! A [`Vocabulary`] selects the terms of Ray, Kubernetes or Polars, such as "node type" or "node pool". An *offering*
//! is one kind of machine that a pool can launch, and an [`Unfit`] is the reason why an offering cannot run some
//! demand.

use crate::humanize::{ReasonText, format_ago, format_duration};
use crate::japanese;
use ostler_lifecycle::StateName;
use ostler_model::{Failure, LaunchCause, Millis, OfferingId, Timestamp};
use ostler_planner::{Reason, Vocabulary};
use ostler_scaling::decision::Unfit;
use serde::{Deserialize, Serialize};

/// A language of the web console. The API takes it as the parameter `lang`.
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

/// A sentence in both languages. Dashboards hold both, because all viewers share them and the history stores them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct BilingualText {
    /// The English sentence.
    pub(crate) text: String,
    /// The Japanese sentence.
    pub(crate) ja: String,
}

impl BilingualText {
    /// Calls `write` once for each language.
    pub(crate) fn new(write: impl Fn(Language) -> String) -> Self {
        Self { text: write(Language::English), ja: write(Language::Japanese) }
    }
}

/// A reason's stable code, with its text in both languages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct CodedText {
    pub(crate) code: &'static str,
    #[serde(flatten)]
    pub(crate) text: BilingualText,
}

impl CodedText {
    pub(crate) fn new(reason: &Reason, vocabulary: Vocabulary, now: Timestamp) -> Self {
        Self {
            code: reason.code(),
            text: BilingualText::new(|language| language.reason(reason, vocabulary, now)),
        }
    }
}

impl Language {
    /// Selects the text for this language from `[English, Japanese]`.
    pub(crate) const fn pick(self, [english, japanese]: [&'static str; 2]) -> &'static str {
        match self {
            Self::English => english,
            Self::Japanese => japanese,
        }
    }

    /// Builds the text for this language. Falls back to English if the Japanese translation is missing.
    fn localize<T>(self, japanese: impl FnOnce() -> Option<T>, english: impl FnOnce() -> T) -> T {
        match self {
            Self::English => english(),
            Self::Japanese => japanese().unwrap_or_else(english),
        }
    }

    /// The sentence for a reason, in the terms of the workload's vocabulary.
    pub(crate) fn reason(self, reason: &Reason, vocabulary: Vocabulary, now: Timestamp) -> String {
        self.localize(|| japanese::reason(reason, vocabulary, now), || reason.text(vocabulary, now))
    }

    /// The sentence for a reason, together with its code.
    pub(crate) fn reason_with_code(
        self,
        reason: &Reason,
        vocabulary: Vocabulary,
        now: Timestamp,
    ) -> ReasonText {
        ReasonText { code: reason.code().to_owned(), text: self.reason(reason, vocabulary, now) }
    }

    /// The name of a machine's lifecycle state.
    pub(crate) fn state(self, state: StateName) -> String {
        self.localize(|| japanese::variant("state", &state, Vocabulary::Ray), || state.to_string())
    }

    pub(crate) fn launch_cause(self, cause: LaunchCause, vocabulary: Vocabulary) -> String {
        self.localize(
            || japanese::variant("launch", &cause, vocabulary),
            || vocabulary.launch_cause(cause).to_owned(),
        )
    }

    /// Describes why some demand does not fit one offering.
    pub(crate) fn unfit(self, unfit: &Unfit, vocabulary: Vocabulary) -> String {
        self.localize(|| japanese::variant("unfit", unfit, vocabulary), || vocabulary.describe_unfit(unfit))
    }

    /// Describes why some demand fits no offering, with one line for each distinct reason.
    pub(crate) fn rejection_reasons(
        self,
        reasons: &[(OfferingId, Unfit)],
        vocabulary: Vocabulary,
    ) -> Vec<String> {
        self.localize(
            || japanese::rejection_reasons(reasons, vocabulary),
            || vocabulary.describe_unfits(reasons),
        )
    }

    /// Summarizes whether demand that fits no offering is only waiting for capacity, or can never run.
    pub(crate) fn verdict(self, reasons: &[(OfferingId, Unfit)], vocabulary: Vocabulary) -> String {
        self.localize(|| japanese::verdict(reasons, vocabulary), || vocabulary.unplaced_status(reasons))
    }

    pub(crate) fn failure(self, failure: &Failure) -> String {
        self.localize(|| japanese::failure(failure), || failure.to_string())
    }

    /// The workload's term for a node.
    pub(crate) fn node_term(self, vocabulary: Vocabulary) -> &'static str {
        self.localize(|| japanese::template("node", vocabulary), || vocabulary.node())
    }

    /// The workload's term for a pool.
    pub(crate) fn pool_term(self, vocabulary: Vocabulary) -> &'static str {
        self.localize(|| japanese::template("pool", vocabulary), || vocabulary.pool())
    }

    /// A number of nodes, such as `2 nodes`.
    pub(crate) fn node_count(self, count: u64, vocabulary: Vocabulary) -> String {
        self.localize(|| Some(format!("{count} 台")), || vocabulary.nodes(count))
    }

    /// A duration, such as `3 min 20 s`.
    pub(crate) fn duration(self, length: Millis) -> String {
        self.localize(|| Some(japanese::duration(length)), || format_duration(length))
    }

    /// A relative time, such as `3 min ago`, or `never` for `None`.
    pub(crate) fn ago(self, now: Timestamp, then: Option<Timestamp>) -> String {
        match (self, then) {
            (Self::English, _) => format_ago(now, then),
            (Self::Japanese, Some(then)) => format!("{}前", japanese::duration(now.since(then))),
            (Self::Japanese, None) => "まだ一度もない".to_owned(),
        }
    }
}
