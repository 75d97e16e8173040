//! Stored dashboards and alerts depend on the names, types and labels of metrics.

#[test]
fn released_metrics_keep_their_names_types_and_labels() {
    let current = [rpcnet::metrics::METRICS, rpcnet_cluster::metrics::METRICS, rpcnet_http::metrics::METRICS];
    let released: Vec<_> = include_str!("../../metrics.txt").lines().filter(|line| !line.starts_with('#')).collect();
    assert!(!released.is_empty());
    for line in released {
        let [name, exported, kind, ref labels @ ..] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("malformed line: {line}");
        };
        let metric = current.into_iter().flatten().find(|metric| metric.name() == name);
        let metric = metric.unwrap_or_else(|| panic!("the released metric `{name}` is missing"));
        assert_eq!((&*metric.prometheus_name(), metric.kind()), (exported, kind));
        assert!(labels.iter().all(|label| metric.labels().contains(label)), "`{name}` lacks one of {labels:?}");
    }
}
