//! The provider settings for instance types and prices: a URL for live prices, the user's own price table, and
//! discounts. They feed the [`Catalogue`] of known instance types, from which the `requirements` of a pool select.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::ostler::ReadFile;
use crate::providers::custom::Url;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::service::{DAY, SECOND};
use ostler_catalogue::{Catalogue, Discount, Prices, Requirement};
use ostler_model::Millis;
use std::path::PathBuf;
use std::sync::Arc;

settings! {
    /// The sources of a provider's instance types and prices, and its discounts.
    struct PriceConfig("") {
        /// The URL from which to fetch live prices: Karpenter's metrics, such as
        /// `http://karpenter.kube-system:8080/metrics`, or a table in the format of `prices_file`. It applies to pools
        /// with `requirements`.
        prices_url: Option<Url> = ("EC2 for `type: aws`, otherwise no live prices");
        /// How often to fetch live prices.
        prices_every: Millis [SECOND..=DAY] = "5min";
        /// File with prices per hour and further instance types, in lines such as `m7i.large 0.1008`. They take
        /// precedence over live and built-in prices. `docs/guides/machines.md` describes the format.
        prices_file: Option<PathBuf> = ("none");
        /// The contents of a `prices_file`, written inline instead.
        prices: Option<String> = ("none");
        /// Rules such as `{percent: 30, requirements: [...]}`. The first whose requirements a machine meets lowers its
        /// price. A rule applies only to on-demand machines, unless it has a requirement on the capacity type.
        discounts: Vec<DiscountRule> = ("none");
    }

    /// A discount on the machines that meet some requirements.
    struct DiscountRule("providers.NAME.discounts") {
        /// The discount, as a percentage of the list price.
        percent: u32 [1..=99] = required;
        /// The requirements that a machine must meet to get the discount.
        requirements: Vec<Requirement> = ("all on-demand machines");
    }
}

impl PriceConfig {
    /// A catalogue with the discounts and the inline `prices`. It does not include `prices_file`.
    pub fn catalogue(&self) -> Catalogue {
        let discount =
            |rule: &DiscountRule| Discount { percent: rule.percent, requirements: rule.requirements.clone() };
        let own = self.prices.as_deref().and_then(|text| Prices::parse(text).ok()).unwrap_or_default();
        Catalogue {
            own: Arc::new(own),
            discounts: self.discounts.iter().map(discount).collect(),
            ..Catalogue::default()
        }
    }

    /// Validates these settings. The cursor points at the provider's section.
    pub(crate) fn check(&self, cursor: &Cursor<'_>) {
        let inline = cursor.key("prices");
        if self.prices.is_some() && self.prices_file.is_some() {
            inline.error(
                Code::Conflict,
                format!("{inline} and `prices_file` exclude each other"),
                "remove one of them",
            );
        }
        if let Some(text) = &self.prices {
            parse_table(text, &inline, &inline.to_string());
        }
        let rules = cursor.key("discounts");
        for (cursor, rule) in rules.items().into_iter().flatten().zip(&self.discounts) {
            super::checks::check_discount(&cursor, &rule.requirements);
        }
    }

    /// The catalogue including `prices_file`. Returns `None` if that file is unreadable or invalid, which is reported.
    /// Only pools with `requirements` call this, because the file may exist only on another host.
    pub(super) fn load(&self, cursor: &Cursor<'_>, read_file: ReadFile<'_>) -> Option<Catalogue> {
        let Some(path) = &self.prices_file else { return Some(self.catalogue()) };
        let cursor = cursor.key("prices_file");
        match read_file(path) {
            Ok(text) => Some(Catalogue {
                own: parse_table(&text, &cursor, &path.display().to_string())?.into(),
                ..self.catalogue()
            }),
            Err(reason) => {
                cursor.error(Code::Unreadable, format!("cannot read {}: {reason}", path.display()), "");
                None
            }
        }
    }
}

/// Warns if the user's price `table` applies to none of the known zones and regions of a pool.
pub(super) fn warn_if_for_other_region(table: &Prices, zones_and_regions: &[&str], cursor: &Cursor<'_>) {
    if table.is_empty()
        || zones_and_regions.is_empty()
        || zones_and_regions.iter().any(|name| table.apply_in(name))
    {
        return;
    }
    let message =
        format!("{cursor}: none of the provider's own prices is for {}", zones_and_regions.join(", "));
    cursor.warning(Code::BadPrices, message, "use the prices of this region");
}

/// Parses a price table, and reports its problems at the cursor. `source` names the table in the messages.
fn parse_table(text: &str, cursor: &Cursor<'_>, source: &str) -> Option<Prices> {
    let message = |problem: &str| format!("{source}: {}", problem.replace(char::is_control, " "));
    match Prices::parse(text) {
        Ok(prices) => {
            for warning in &prices.warnings {
                cursor.warning(Code::BadPrices, message(warning), "");
            }
            Some(prices)
        }
        Err(reason) => {
            cursor.error(Code::BadPrices, message(&reason), "`docs/guides/machines.md` describes the format");
            None
        }
    }
}
