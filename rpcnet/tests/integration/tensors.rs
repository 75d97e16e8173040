//! Tests the shapes, the encodings and the errors of tensors.

use std::error::Error;

use rpcnet::{
    __internal::encoding::{decode_message, encode_message},
    Tensor,
    prelude::*,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

type Outcome = Result<(), Box<dyn Error>>;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Input {
    Field {
        pixels: Tensor<f32>,
    },
    Direct(Tensor<u8>),
    Flat {
        id: u8,
        #[serde(flatten)]
        tensor: Tensor<u64>,
    },
}

#[rpcnet::service]
trait Model {
    async fn plain(&self, value: Vec<Tensor<f32>>) -> Result<Vec<Tensor<f32>>, String>;
    async fn tagged(&self, value: Input) -> Result<Input, String>;
}

struct Echo;

impl Model for Echo {
    async fn plain(&self, value: Vec<Tensor<f32>>) -> Result<Vec<Tensor<f32>>, String> {
        Ok(value)
    }

    async fn tagged(&self, value: Input) -> Result<Input, String> {
        Ok(value)
    }
}

#[test]
fn a_message_has_the_dtype_the_shape_and_little_endian_bytes() -> Outcome {
    let message = encode_message(&Tensor::new([1, 2], [1_i16, -2])?)?;
    assert_eq!(&message[..], b"\x83\xa5dtype\xa3i16\xa5shape\x92\x01\x02\xa4data\xc4\x04\x01\x00\xfe\xff");
    assert_eq!(decode_message::<Tensor<i16>>(&message)?.to_vec(), [1, -2]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tensors_of_any_shape_keep_their_bits_in_calls() -> Outcome {
    let server = Server::builder(ServerConfig::development().build()?).service(ModelServer::new(Echo)).start().await?;
    let client = ModelClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let image = Tensor::new([3, 224, 224], vec![0.5; 3 * 224 * 224])?;
    let tensors = vec![
        Tensor::new([], [f32::NAN])?,
        Tensor::new([2, 0, 3], [])?,
        Tensor::new([1; 32], [-0.0])?,
        Tensor::default(),
        image.clone(),
    ];
    assert_eq!(client.plain(tensors.clone()).await?, tensors);
    let tagged = Input::Field { pixels: image };
    assert_eq!(client.tagged(tagged.clone()).await?, tagged);
    Ok(())
}

#[test]
fn json_has_the_shape_and_flat_numbers_also_within_tag_and_flatten() -> Outcome {
    let pixels = Tensor::new([2, 1], [0.1, -0.0])?;
    for (input, text) in [
        (Input::Field { pixels }, r#"{"type":"Field","pixels":{"shape":[2,1],"values":[0.1,-0.0]}}"#),
        (Input::Direct(vec![7].into()), r#"{"type":"Direct","shape":[1],"values":[7]}"#),
        (
            Input::Flat { id: 1, tensor: vec![u64::MAX].into() },
            r#"{"type":"Flat","id":1,"shape":[1],"values":[18446744073709551615]}"#,
        ),
    ] {
        assert_eq!(serde_json::to_string(&input)?, text);
        assert_eq!(serde_json::from_str::<Input>(text)?, input);
        assert_eq!(decode_message::<Input>(&encode_message(&input)?)?, input);
    }
    Ok(())
}

#[test]
fn json_refuses_infinity_and_nan() {
    for value in [f64::NAN, f64::INFINITY] {
        let error = serde_json::to_string(&Tensor::from(vec![value])).expect_err("no JSON");
        assert!(error.to_string().contains("infinity or NaN"), "{error}");
    }
}

#[test]
fn invalid_tensors_are_refused_with_the_reason() -> Outcome {
    let huge = 1_u32 << 31;
    for (value, reason) in [
        (json!({"shape": [2, 3], "values": [1]}), "shape [2, 3] needs 6 elements, but has 1"),
        (json!({"shape": [], "values": []}), "needs 1 elements, but has 0"),
        (json!({"dtype": "f32", "shape": [1], "data": [0, 0, 0]}), "needs 4 bytes, but has 3"),
        (json!({"dtype": "i32", "shape": [1], "data": [0, 0, 0, 0]}), "a tensor of f32, but its dtype is"),
        (json!({"shape": [1], "data": [0, 0, 0, 0]}), "numbers in `values`"),
        (json!({"dtype": "f32", "shape": [0], "data": [], "values": []}), "either"),
        (json!({"shape": [huge, huge, huge], "values": []}), "too large"),
        (json!({"shape": [0, huge, huge], "values": []}), "too large"),
        (json!({"shape": vec![1; 33], "values": [1]}), "at most 32 dimensions"),
        (json!({"shape": [1], "values": [1e300]}), "outside the range of f32"),
        (json!({"values": [1]}), "shape"),
        (json!([1.5]), "a tensor of f32"),
    ] {
        let error = decode_message::<Tensor<f32>>(&encode_message(&value)?).expect_err("an invalid tensor");
        assert!(error.to_string().contains(reason), "{value}: {error}");
    }
    assert!(Tensor::new([1; 33], [1_u8]).is_err());
    assert!(Tensor::from(vec![1_u8, 2]).reshape([3]).is_err());
    Ok(())
}
