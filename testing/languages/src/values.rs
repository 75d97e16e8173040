//! Seeded random values of all patterns and libraries, which a client fetches and sends back.

use arbitrary::{Arbitrary, Unstructured};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{libraries::*, patterns::*};

/// Defines an enum with a variant for each type, and a function that creates the variant with an index.
macro_rules! samples {
    ($($variant:ident($Type:ty),)*) => {
        #[derive(Debug, Serialize, Deserialize, JsonSchema)]
        pub(crate) enum Sample {
            $($variant($Type),)*
        }

        const KINDS: &[fn(&mut Unstructured<'_>) -> arbitrary::Result<Sample>] =
            &[$(|bytes| <$Type>::arbitrary(bytes).map(Sample::$variant),)*];
    };
}

samples! {
    Unsigned(Unsigned), Signed(Signed), Floats(Floats), Texts(Texts), Blobs(Blobs), NestedOptions(NestedOptions),
    IntegerKeys(IntegerKeys), OtherKeys(OtherKeys), Unnamed(Unnamed), External(External), Internal(Internal),
    Adjacent(Adjacent), Untagged(Untagged), Open(Open), Flattened(Flattened), FlattenedEnum(FlattenedEnum),
    Renamed(Renamed), Defaults(Defaults), Recursive(Tree), Generic(Page<Page<Color>>), Transparent(Transparent),
    Standard(Standard), Keywords(Keywords), Größe(Größe), AnyValue(AnyValue), Chrono(Chrono), TimeCrate(TimeCrate),
    Jiff(Jiff), Record(Record), Job(Job), Sets(Sets), Hidden(Hidden), Update(Update), Adapted(Adapted),
    Operator(Operator),
}

#[rpcnet::service]
pub(crate) trait Values {
    /// Returns the number of kinds of samples. A seed selects its remainder.
    async fn kinds(&self) -> Result<u32, String>;
    async fn sample(&self, seed: u32) -> Result<Sample, String>;
    /// Fails unless `value` is the sample with this seed.
    async fn verify(&self, seed: u32, value: Sample) -> Result<(), String>;
    /// Returns the `Debug` text of a value.
    async fn show(&self, value: Sample) -> Result<String, String>;
}

pub(crate) struct Random;

impl Values for Random {
    async fn kinds(&self) -> Result<u32, String> {
        Ok(KINDS.len() as u32)
    }

    async fn sample(&self, seed: u32) -> Result<Sample, String> {
        let mut random = StdRng::seed_from_u64(seed.into());
        // Texts end at the first invalid byte, and sequences at the first even one. So most bytes are odd letters.
        let byte = |_| if random.random_bool(0.5) { random.random() } else { random.random_range(32..127) | 1 };
        let bytes: Vec<u8> = (0..300).map(byte).collect();
        KINDS[seed as usize % KINDS.len()](&mut Unstructured::new(&bytes)).map_err(|error| error.to_string())
    }

    async fn verify(&self, seed: u32, value: Sample) -> Result<(), String> {
        compare(&[value], &[self.sample(seed).await?])
    }

    async fn show(&self, value: Sample) -> Result<String, String> {
        Ok(format!("{value:?}"))
    }
}
