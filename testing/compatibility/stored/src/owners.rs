//! Users place their data by the owners of keys, so every release must name the same ones.

use std::collections::BTreeMap;

use rpcnet_cluster::{NodeId, key_owner, key_owners};

use crate::{TestResult, read};

#[test]
fn keys_keep_their_released_owners() -> TestResult {
    let released: BTreeMap<String, Vec<String>> = serde_json::from_str(&read("0e9b6484/owners.json")?)?;
    assert!(!released.is_empty());
    for (key, names) in released {
        let owners = names.iter().map(|name| NodeId::new(name)).collect::<Result<Vec<_>, _>>()?;
        assert_eq!(key_owner(&key, owners.iter().rev()), owners.first(), "{key:?}");
        assert_eq!(key_owners(&key, owners.iter().rev(), owners.len()), Vec::from_iter(&owners), "{key:?}");
    }
    Ok(())
}
