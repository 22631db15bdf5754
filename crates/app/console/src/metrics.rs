//! Renders the Prometheus metrics.
//!
//! The submodules define each metric in a table, which also generates `docs/reference/metrics.md`. All values are
//! computed from the [`ReadModel`] at scrape time.

mod ostler;
mod ray;

use crate::read_model::{Counters, ReadModel};
use ostler_wire::Status;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use std::fmt;
use std::sync::Arc;

/// The OpenMetrics text format, which Prometheus supports since version 2.5.
pub(crate) const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The definition of one metric family.
struct Metric {
    /// The metric's name. The encoder appends `_total` for a counter.
    name: &'static str,
    kind: Kind,
    /// The label names. Each sample must give its label values in this order.
    labels: &'static [&'static str],
    help: &'static str,
    /// Computes the metric's current samples.
    samples: fn(&ScrapeData, &mut Samples),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// The data from which one scrape computes all metrics.
struct ScrapeData {
    status: Status,
    counters: Counters,
}

/// The samples of one metric.
#[derive(Default)]
struct Samples(Vec<Sample>);

/// The current value of one time series.
struct Sample {
    label_values: Vec<String>,
    /// The value of a counter or gauge, or the sum of a histogram.
    value: f64,
    /// For a histogram, the upper bound and the non-cumulative count of each bucket.
    buckets: Vec<(f64, u64)>,
}

impl Samples {
    fn add(&mut self, label_values: &[&str], value: f64) {
        self.add_histogram(label_values, value, Vec::new());
    }

    fn add_histogram(&mut self, label_values: &[&str], sum: f64, buckets: Vec<(f64, u64)>) {
        let label_values = label_values.iter().map(|&value| value.to_owned()).collect();
        self.0.push(Sample { label_values, value: sum, buckets });
    }
}

fn all_metrics() -> impl Iterator<Item = &'static Metric> {
    ostler::METRICS.iter().chain(ray::METRICS)
}

/// Renders all metrics in the OpenMetrics text format.
pub(crate) fn render(model: Arc<dyn ReadModel>) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(ModelCollector(model)));
    let mut text = String::new();
    encode(&mut text, &registry)?;
    Ok(text)
}

/// Computes all metrics from the read model when the registry is encoded.
#[derive(Debug)]
struct ModelCollector(Arc<dyn ReadModel>);

impl Collector for ModelCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let data = ScrapeData { status: self.0.status(), counters: self.0.counters() };
        for metric in all_metrics() {
            let mut samples = Samples::default();
            (metric.samples)(&data, &mut samples);
            let kind = match metric.kind {
                Kind::Counter => MetricType::Counter,
                Kind::Gauge => MetricType::Gauge,
                Kind::Histogram => MetricType::Histogram,
            };
            let mut family = encoder.encode_descriptor(metric.name, metric.help, None, kind)?;
            for Sample { label_values, value, buckets } in samples.0 {
                let labels: Vec<(&str, String)> = metric.labels.iter().copied().zip(label_values).collect();
                if labels.is_empty() {
                    encode_sample(&mut family, metric.kind, value, &buckets)?;
                } else {
                    encode_sample(&mut family.encode_family(&labels)?, metric.kind, value, &buckets)?;
                }
            }
        }
        Ok(())
    }
}

fn encode_sample(
    encoder: &mut MetricEncoder<'_>,
    kind: Kind,
    value: f64,
    buckets: &[(f64, u64)],
) -> Result<(), fmt::Error> {
    match kind {
        Kind::Counter => encoder.encode_counter::<NoLabelSet, f64, f64>(&value, None),
        Kind::Gauge => encoder.encode_gauge(&value),
        Kind::Histogram => {
            let count = buckets.iter().map(|(_, count)| count).sum();
            encoder.encode_histogram::<NoLabelSet>(value, count, buckets, None)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fmt::Write;

    /// Checks that the reference page matches the tables. `UPDATE_DOCS=1` regenerates it.
    #[test]
    fn the_page_of_metrics_is_fresh() {
        let page = page();
        let path = "../../../docs/reference/metrics.md";
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, &page).expect("the page can be written");
        }
        let found = std::fs::read_to_string(path).unwrap_or_default();
        assert!(found == page, "docs/reference/metrics.md is stale: run the tests with UPDATE_DOCS=1");
    }

    fn page() -> String {
        let mut page = String::from(
            "# Metrics\n\nGenerated from the code. `GET /metrics` serves them in the OpenMetrics text format, where \
             the names of counters end in `_total`.\n",
        );
        let parts: [(&str, &str, &[Metric]); 2] = [
            ("Ostler's own", "", ostler::METRICS),
            (
                "Metrics of Ray's autoscaler",
                "For workloads of kind `ray`, under the names that Ray's own autoscaler uses, so that existing \
                 dashboards keep working. `SessionName` is the cluster's session, `NodeType` the pool.\n\n",
                ray::METRICS,
            ),
        ];
        for (title, intro, metrics) in parts {
            let _ = write!(
                page,
                "\n## {title}\n\n{intro}| metric | type | labels | meaning |\n|---|---|---|---|\n"
            );
            for metric in metrics {
                let (suffix, kind) = match metric.kind {
                    Kind::Counter => ("_total", "counter"),
                    Kind::Gauge => ("", "gauge"),
                    Kind::Histogram => ("", "histogram"),
                };
                let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
                let _ = writeln!(
                    page,
                    "| `{}{suffix}` | {kind} | {} | {} |",
                    metric.name,
                    labels.join(", "),
                    metric.help
                );
            }
        }
        page
    }
}
