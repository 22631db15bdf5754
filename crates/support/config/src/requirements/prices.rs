//! Where a provider's types and prices come from.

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
    /// What a provider's machines are and cost.
    struct PriceConfig("") {
        /// Where to ask for prices while Ostler runs: Karpenter's metrics, such as `http://karpenter.kube-system:8080/metrics`,
        /// or a table. It applies to pools with `requirements`.
        prices_url: Option<Url> = ("EC2 for `type: aws`, otherwise no live prices");
        /// How often to ask for prices.
        prices_every: Millis [SECOND..=DAY] = "5min";
        /// File with prices per hour and further instance types, in lines such as `m7i.large 0.1008`. They take precedence
        /// over live and built-in prices. `docs/guides/machines.md` describes the format.
        prices_file: Option<PathBuf> = ("none");
        /// The same table in place of a file.
        prices: Option<String> = ("none");
        /// Rules such as `{percent: 30, requirements: [...]}`. The first whose requirements a machine meets lowers its price.
        /// A rule applies only to on-demand machines, unless it has a requirement on the capacity type.
        discounts: Vec<DiscountRule> = ("none");
    }

    /// So many percent off some machines.
    struct DiscountRule("providers.NAME.discounts") {
        /// How much to take off the list price.
        percent: u32 [1..=99] = required;
        /// The machines that get it.
        requirements: Vec<Requirement> = ("all on-demand machines");
    }
}

impl PriceConfig {
    /// Its discounts and `prices`, without what is in a file.
    pub fn catalogue(&self) -> Catalogue {
        let discount =
            |rule: &DiscountRule| Discount { percent: rule.percent, requirements: rule.requirements.clone() };
        let own = self.prices.as_deref().and_then(|text| Prices::read(text).ok()).unwrap_or_default();
        Catalogue {
            own: Arc::new(own),
            discounts: self.discounts.iter().map(discount).collect(),
            ..Catalogue::default()
        }
    }

    /// `at` is the provider.
    pub(crate) fn check(&self, at: &Cursor<'_>) {
        let inline = at.key("prices");
        if self.prices.is_some() && self.prices_file.is_some() {
            inline.error(
                Code::Conflict,
                format!("{inline} and `prices_file` exclude each other"),
                "remove one of them",
            );
        }
        if let Some(text) = &self.prices {
            table(text, &inline, &inline.to_string());
        }
        let rules = at.key("discounts");
        for (at, rule) in rules.items().into_iter().flatten().zip(&self.discounts) {
            super::check_discount(&at, &rule.requirements);
        }
    }

    /// The catalogue with its file. That is read only for pools with `requirements`, because it may be on another host.
    pub(super) fn load(&self, at: &Cursor<'_>, read_file: ReadFile<'_>) -> Option<Catalogue> {
        let Some(path) = &self.prices_file else { return Some(self.catalogue()) };
        let at = at.key("prices_file");
        match read_file(path) {
            Ok(text) => Some(Catalogue {
                own: table(&text, &at, &path.display().to_string())?.into(),
                ..self.catalogue()
            }),
            Err(reason) => {
                at.error(Code::Unreadable, format!("cannot read {}: {reason}", path.display()), "");
                None
            }
        }
    }
}

/// `places` are the zones or the region of a pool, as far as they are known.
pub(super) fn check_places(own: &Prices, places: &[&str], at: &Cursor<'_>) {
    if own.is_empty() || places.is_empty() || places.iter().any(|place| own.apply_in(place)) {
        return;
    }
    let message = format!("{at}: none of the provider's own prices is for {}", places.join(", "));
    at.warning(Code::BadPrices, message, "use the prices of this region");
}

fn table(text: &str, at: &Cursor<'_>, name: &str) -> Option<Prices> {
    let plain = |text: &str| format!("{name}: {}", text.replace(char::is_control, " "));
    let prices = Prices::read(text)
        .map_err(|why| {
            at.error(Code::BadPrices, plain(&why), "`docs/guides/machines.md` describes the format")
        })
        .ok()?;
    prices.warnings.iter().for_each(|warning| at.warning(Code::BadPrices, plain(warning), ""));
    Some(prices)
}
