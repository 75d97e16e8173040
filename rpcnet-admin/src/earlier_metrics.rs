//! Passes the metrics of version 0.24 of the crate `metrics` to the recorder of the current version.

use std::sync::Arc;

use metrics::{Key, KeyName, Label, Level, Metadata, SharedString, Unit, with_recorder};
use metrics_0_24 as earlier;

pub(crate) fn install() -> Result<(), String> {
    earlier::set_global_recorder(Bridge).map_err(|error| format!("for `metrics` 0.24: {error}"))
}

struct Bridge;

/// Implements the methods for one type of metric.
macro_rules! forward {
    ($describe:ident, $register:ident, $Metric:ident) => {
        fn $describe(&self, name: earlier::KeyName, unit: Option<earlier::Unit>, description: earlier::SharedString) {
            let name = KeyName::from(name.as_str().to_owned());
            let unit = unit.and_then(|unit| Unit::from_string(unit.as_str()));
            with_recorder(|recorder| recorder.$describe(name, unit, SharedString::from(description.into_owned())));
        }

        fn $register(&self, key: &earlier::Key, _: &earlier::Metadata<'_>) -> earlier::$Metric {
            let current = with_recorder(|recorder| recorder.$register(&current_key(key), &METADATA));
            earlier::$Metric::from_arc(Arc::new(Current(current)))
        }
    };
}

impl earlier::Recorder for Bridge {
    forward!(describe_counter, register_counter, Counter);
    forward!(describe_gauge, register_gauge, Gauge);
    forward!(describe_histogram, register_histogram, Histogram);
}

fn current_key(key: &earlier::Key) -> Key {
    let labels = key.labels().map(|label| Label::new(label.key().to_owned(), label.value().to_owned()));
    Key::from_parts(key.name().to_owned(), labels.collect::<Vec<_>>())
}

/// A metric of the current version.
struct Current<M>(M);

impl earlier::CounterFn for Current<metrics::Counter> {
    fn increment(&self, value: u64) {
        self.0.increment(value);
    }

    fn absolute(&self, value: u64) {
        self.0.absolute(value);
    }
}

impl earlier::GaugeFn for Current<metrics::Gauge> {
    fn increment(&self, value: f64) {
        self.0.increment(value);
    }

    fn decrement(&self, value: f64) {
        self.0.decrement(value);
    }

    fn set(&self, value: f64) {
        self.0.set(value);
    }
}

impl earlier::HistogramFn for Current<metrics::Histogram> {
    fn record(&self, value: f64) {
        self.0.record(value);
    }
}

static METADATA: Metadata<'static> = Metadata::new(module_path!(), Level::INFO, None);
