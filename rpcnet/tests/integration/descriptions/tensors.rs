//! Describes tensors, and compares their versions.

use rpcnet::{Tensor, reflection::ServiceDescription};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{check, described};

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type")]
enum Input<T> {
    Field {
        pixels: T,
        mask: Option<T>,
    },
    Direct(T),
    Flat {
        id: u8,
        #[serde(flatten)]
        inner: T,
    },
}

#[test]
fn fields_beside_a_tensor_are_described_exactly() {
    #[derive(Serialize, Deserialize)]
    struct Batch {
        pair: (Tensor<i64>, bool),
        #[serde(default)]
        limit: u8,
        #[serde(rename(serialize = "title"))]
        name: Option<String>,
    }
    let expected = r#"struct Batch {
        pair: (Tensor<i64>, bool),
        #[serde(default)] limit: u8,
        #[serde(rename(serialize = "title"))] name: Option<String>,
    }"#;
    check(&described!(Batch), expected);
}

#[test]
fn tensors_are_found_within_tag_and_flatten() {
    let expected = r#"#[serde(tag = "type")] enum Input<Tensor<f32>> {
        Field { pixels: Tensor<f32>, mask: Option<Tensor<f32>> },
        Direct { #[serde(flatten)] value: Tensor<f32> },
        Flat { id: u8, #[serde(flatten)] tensor: Tensor<f32> },
    }"#;
    check(&described!(Input<Tensor<f32>>), expected);
}

#[test]
fn another_element_type_or_a_list_is_a_breaking_change() {
    let new = described!(Tensor<f32>);
    assert_eq!(new.breaking_changes(&new), [""; 0]);
    for (old, name) in [(described!(Tensor<i32>), "Tensor<i32>"), (described!(Vec<f32>), "Vec<f32>")] {
        let expected = [
            format!("`swap.value`: sent as `{name}`, but the receiver expects `Tensor<f32>`"),
            format!("`swap response`: sent as `Tensor<f32>`, but the receiver expects `{name}`"),
        ];
        assert_eq!(old.for_lock_file().breaking_changes(&new), expected);
    }
}

#[test]
fn another_element_type_within_tag_and_flatten_is_a_breaking_change() {
    let old = described!(Input<Tensor<f32>>);
    assert_eq!([old.breaking_changes(&old), old.uncertain_changes(&old)].concat(), [""; 0]);
    let changes = old.breaking_changes(&described!(Input<Tensor<f64>>));
    for place in ["value.Field.pixels", "value.Field.mask", "value.Direct", "value.Flat"] {
        assert!(changes.iter().any(|change| change.contains(place)), "{place}: {changes:#?}");
    }
}

#[test]
fn earlier_versions_read_a_tensor_as_a_struct() -> Result<(), serde_json::Error> {
    let service = described!(Tensor<u8>);
    let encoded = serde_json::to_value(&service)?;
    assert_eq!(encoded["methods"][0]["response"], json!({"named": "rpcnet::Tensor<u8>"}));
    assert_eq!(encoded["types"]["rpcnet::Tensor<u8>"]["struct"]["named"][2], json!({"name": "data", "type": "binary"}));
    assert_eq!(serde_json::from_value::<ServiceDescription>(encoded)?, service);
    Ok(())
}
