# Run: promtool test rules rules_test.yml
rule_files: [rules.yml]
evaluation_interval: 30s

tests:
  - name: failing calls
    interval: 30s
    input_series:
      - series: 'rpc_server_call_duration_seconds_count{job="rpcnet", instance="a", rpc_method="Shop.order"}'
        values: 0+90x60
      - series: 'rpc_server_call_duration_seconds_count{job="rpcnet", instance="a", rpc_method="Shop.order", error_type="INTERNAL"}'
        values: 0+10x60
      # These are no failures of the server.
      - series: 'rpc_server_call_duration_seconds_count{job="rpcnet", instance="a", rpc_method="Shop.price"}'
        values: 0+10x60
      - series: 'rpc_server_call_duration_seconds_count{job="rpcnet", instance="a", rpc_method="Shop.price", error_type="APPLICATION"}'
        values: 0+90x60
      - series: 'rpc_server_call_duration_seconds_count{job="rpcnet", instance="a", rpc_method="Shop.price", error_type="APPLICATION", error_class="NOT_FOUND"}'
        values: 0+90x60
      - series: 'rpc_server_call_duration_seconds_count{job="rpcnet", instance="a", rpc_method="Shop.stock", error_type="APPLICATION", error_class="UNAVAILABLE"}'
        values: 0+90x60
    alert_rule_test:
      - alertname: RpcnetCallsFail
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, job: rpcnet, rpc_method: Shop.stock }
            exp_annotations:
              summary: 100% of the calls of Shop.stock fail in rpcnet
              runbook: RUNBOOK.md#rpcnetcallsfail
          - exp_labels: { severity: critical, job: rpcnet, rpc_method: Shop.order }
            exp_annotations:
              summary: 10% of the calls of Shop.order fail in rpcnet
              runbook: RUNBOOK.md#rpcnetcallsfail
    promql_expr_test:
      - expr: rpc_requests_total{rpc_method="Shop.order"}
        eval_time: 5m
        exp_samples:
          - labels: 'rpc_requests_total{job="rpcnet", instance="a", rpc_method="Shop.order"}'
            value: 1000
      - expr: rpc_errors_total{type="INTERNAL"}
        eval_time: 5m
        exp_samples:
          - labels: 'rpc_errors_total{job="rpcnet", instance="a", rpc_method="Shop.order", error_type="INTERNAL", type="INTERNAL"}'
            value: 100

  - name: outages that only callers see, and a rate limit that works
    interval: 30s
    input_series:
      - series: 'rpc_client_call_duration_seconds_count{job="shop", rpc_method="Stock.count", error_type="TLS"}'
        values: 0+10x60
      - series: 'rpc_client_call_duration_seconds_count{job="crawler", rpc_method="Stock.count", error_type="RESOURCE_EXHAUSTED"}'
        values: 0+900x60
      - series: 'rpc_server_call_duration_seconds_count{job="stock", rpc_method="Stock.count", error_type="RESOURCE_EXHAUSTED"}'
        values: 0+900x60
      - series: 'rpc_server_call_duration_seconds_count{job="stock", rpc_method="Stock.count"}'
        values: 0+10x60
      - series: 'rpcnet_server_refusals_total{job="stock", instance="a", reason="certificate"}'
        values: 0+1x60
      - series: 'rpcnet_server_overdue_seconds{job="stock", instance="a", rpc_method="Stock.reserve"}'
        values: 0+30x60
      - series: 'rpcnet_server_needs_slots{job="stock", instance="a", rpc_method="Stock.reserve"}'
        values: 1x60
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RpcnetOutgoingCallsFail", job="shop"}', value: 1 }
          - { labels: '{alertname="RpcnetCallersAreIncompatible", job="stock"}', value: 1 }
          - { labels: '{alertname="RpcnetHandlersHang", job="stock"}', value: 1 }
          - { labels: '{alertname="RpcnetMethodNeedsSlots", job="stock"}', value: 1 }

  - name: slow calls
    interval: 30s
    input_series:
      # Long streams are not slow calls.
      - series: 'rpc_server_call_duration_seconds_bucket{job="rpcnet", rpc_method="Shop.watch", streaming="responses", le="2"}'
        values: 0+0x60
      - series: 'rpc_server_call_duration_seconds_bucket{job="rpcnet", rpc_method="Shop.watch", streaming="responses", le="+Inf"}'
        values: 0+100x60
      - series: 'rpc_server_call_duration_seconds_bucket{job="rpcnet", rpc_method="Shop.order", le="1"}'
        values: 0+90x60
      - series: 'rpc_server_call_duration_seconds_bucket{job="rpcnet", rpc_method="Shop.order", le="2"}'
        values: 0+100x60
      - series: 'rpc_server_call_duration_seconds_bucket{job="rpcnet", rpc_method="Shop.order", le="+Inf"}'
        values: 0+100x60
    alert_rule_test:
      - alertname: RpcnetCallsAreSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: rpcnet, rpc_method: Shop.order }
            exp_annotations:
              summary: 1% of the calls of Shop.order take more than 1.9s
              runbook: RUNBOOK.md#rpcnetcallsareslow

  - name: retries
    interval: 30s
    input_series:
      - series: 'rpcnet_cluster_attempt_duration_seconds_count{job="rpcnet", attempt="first"}'
        values: 0+100x60
      - series: 'rpcnet_cluster_attempt_duration_seconds_count{job="rpcnet", attempt="retry"}'
        values: 0+10x60
    alert_rule_test:
      - alertname: RpcnetCallsAreRetried
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: rpcnet }
            exp_annotations:
              summary: rpcnet repeats 10% of its calls at other workers
              runbook: RUNBOOK.md#rpcnetcallsareretried

  - name: processes and refusals
    interval: 30s
    input_series:
      - series: 'up{job="rpcnet-workers", instance="a"}'
        values: 1x10 0x60
      - series: 'up{job="other", instance="b"}'
        values: 0x70
      - series: 'rpcnet_server_refusals_total{job="rpcnet", instance="a", server_port="7443", reason="too_many_calls"}'
        values: 0+5x70
      - series: 'rpcnet_server_refusals_total{job="rpcnet", instance="a", server_port="7443", reason="permission_denied"}'
        values: 0+5x70
      # Clients find another server.
      - series: 'rpcnet_server_refusals_total{job="rpcnet", instance="b", server_port="7443", reason="draining"}'
        values: 0+5x70
    alert_rule_test:
      - alertname: RpcnetProcessDown
        eval_time: 5m
        exp_alerts: []
      - alertname: RpcnetProcessDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: rpcnet-workers, instance: a }
            exp_annotations:
              summary: a of rpcnet-workers does not respond
              runbook: RUNBOOK.md#rpcnetprocessdown
      - alertname: RpcnetServerRefuses
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, job: rpcnet, instance: a, reason: too_many_calls }
            exp_annotations:
              summary: 'a refuses clients or calls: too_many_calls'
              runbook: RUNBOOK.md#rpcnetserverrefuses
      - alertname: RpcnetCallersAreDenied
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: rpcnet, instance: a }
            exp_annotations:
              summary: a client of a calls methods that it may not call
              runbook: RUNBOOK.md#rpcnetcallersaredenied

  - name: certificates
    interval: 30s
    input_series:
      - series: 'rpcnet_server_certificate_expiry_seconds{job="rpcnet", instance="a", server_port="7443"}'
        values: 87300x60
      - series: 'rpcnet_server_certificate_expiry_seconds{job="rpcnet", instance="b", server_port="7443"}'
        values: 8730000x60
      - series: 'rpcnet_client_certificate_expiry_seconds{job="rpcnet", instance="a", certificate="gateway.shop"}'
        values: 8730000x60
      - series: 'rpcnet_client_certificate_expiry_seconds{job="rpcnet", instance="b", certificate="gateway.shop"}'
        values: 87300x60
      - series: 'rpcnet_server_authority_expiry_seconds{job="rpcnet", instance="b", server_port="7443"}'
        values: 87300x60
    alert_rule_test:
      - alertname: RpcnetAuthorityExpires
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: rpcnet, instance: b, server_port: 7443 }
            exp_annotations:
              summary: an authority that b trusts expires in 1d 0h 0m 0s
              runbook: RUNBOOK.md#rpcnetauthorityexpires
      - alertname: RpcnetCertificateExpires
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: rpcnet, instance: a, server_port: 7443 }
            exp_annotations:
              summary: a certificate of a expires in 1d 0h 0m 0s
              runbook: RUNBOOK.md#rpcnetcertificateexpires
          - exp_labels: { severity: warning, job: rpcnet, instance: b, certificate: gateway.shop }
            exp_annotations:
              summary: a certificate of b expires in 1d 0h 0m 0s
              runbook: RUNBOOK.md#rpcnetcertificateexpires

  - name: short-lived certificates
    interval: 1m
    input_series:
      # It lasts an hour, and is replaced twice, after 30 minutes each.
      - series: 'rpcnet_server_certificate_expiry_seconds{job="rpcnet", instance="a"}'
        values: 3600x29 5400x29 7200x70
      - series: 'rpcnet_server_authority_expiry_seconds{job="rpcnet", instance="a"}'
        values: 86400x130
    alert_rule_test:
      - { alertname: RpcnetCertificateExpires, eval_time: 80m, exp_alerts: [] }
      - { alertname: RpcnetAuthorityExpires, eval_time: 80m, exp_alerts: [] }
      - alertname: RpcnetCertificateExpires
        eval_time: 117m
        exp_alerts:
          - exp_labels: { severity: warning, job: rpcnet, instance: a }
            exp_annotations:
              summary: a certificate of a expires in 3m 0s
              runbook: RUNBOOK.md#rpcnetcertificateexpires

  - name: cluster
    interval: 30s
    input_series:
      - series: 'rpcnet_cluster_workers{job="rpcnet", instance="director"}'
        values: 3x10 0x60
      - series: 'rpcnet_cluster_nodes{job="rpcnet", instance="a", state="alive"}'
        values: 4x10 2x60
      - series: 'rpcnet_cluster_nodes{job="rpcnet", instance="b", state="alive"}'
        values: 4x10 3x60
      - series: 'rpcnet_cluster_nodes{job="rpcnet", instance="a", state="failed"}'
        values: 0x10 2x60
      - series: 'rpcnet_cluster_worker_events_total{job="rpcnet", instance="director", event="ejected"}'
        values: 0x10 1x60
    alert_rule_test:
      - alertname: RpcnetNoWorkers
        eval_time: 5m
        exp_alerts: []
      - alertname: RpcnetNoWorkers
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: rpcnet, instance: director }
            exp_annotations:
              summary: director is connected to no worker
              runbook: RUNBOOK.md#rpcnetnoworkers
      - alertname: RpcnetNodeFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: rpcnet }
            exp_annotations:
              summary: 2 nodes of the cluster rpcnet have failed without leaving
              runbook: RUNBOOK.md#rpcnetnodefailed
      - alertname: RpcnetNodeFailed
        eval_time: 36m
        exp_alerts: []
      - alertname: RpcnetClusterIsDivided
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: rpcnet }
            exp_annotations:
              summary: the nodes of the cluster rpcnet disagree about who is alive
              runbook: RUNBOOK.md#rpcnetclusterisdivided
      - alertname: RpcnetWorkerEjected
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: rpcnet, instance: director }
            exp_annotations:
              summary: director has ejected a connected worker because too many calls have failed
              runbook: RUNBOOK.md#rpcnetworkerejected

  # Each node counts two living nodes, but four report to Prometheus.
  - name: a cluster that is divided into halves
    interval: 30s
    input_series:
      - series: 'rpcnet_cluster_nodes{job="rpcnet", instance="a", state="alive"}'
        values: 4x10 2x30
      - series: 'rpcnet_cluster_nodes{job="rpcnet", instance="b", state="alive"}'
        values: 4x10 2x30
      - series: 'rpcnet_cluster_nodes{job="rpcnet", instance="c", state="alive"}'
        values: 4x10 2x30
      - series: 'rpcnet_cluster_nodes{job="rpcnet", instance="d", state="alive"}'
        values: 4x10 2x30
    alert_rule_test:
      - alertname: RpcnetClusterIsDivided
        eval_time: 4m
        exp_alerts: []
      - alertname: RpcnetClusterIsDivided
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: rpcnet }
            exp_annotations:
              summary: the nodes of the cluster rpcnet disagree about who is alive
              runbook: RUNBOOK.md#rpcnetclusterisdivided
