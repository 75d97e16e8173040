# Recording rules and alerts for programs with rpcnet-admin. ../RUNBOOK.md describes what to do about each alert.
# Test after changes: promtool test rules rules_test.yml
groups:
  # Short names for dashboards and autoscalers.
  - name: rpcnet
    rules:
      - record: rpc_requests_total
        expr: sum by (job, instance, rpc_method) (rpc_server_call_duration_seconds_count)
      - record: rpc_errors_total
        expr: >
          label_replace(
            sum by (job, instance, rpc_method, error_type) (rpc_server_call_duration_seconds_count{error_type!=""}),
            "type", "$1", "error_type", "(.*)")
      - record: rpc_latency_seconds_bucket
        expr: sum by (job, instance, rpc_method, le) (rpc_server_call_duration_seconds_bucket)
      - record: cluster_healthy_workers
        expr: rpcnet_cluster_workers

  - name: rpcnet-calls
    rules:
      # Cancelled calls, rate limits and errors of the application are part of normal operation, unless their class
      # blames the server. The calls that a rate limit refuses do not dilute other failures either.
      - alert: RpcnetCallsFail
        expr: >
          sum by (job, rpc_method) (
            rate(rpc_server_call_duration_seconds_count{error_type!~"|APPLICATION|CANCELLED|RESOURCE_EXHAUSTED"}[5m])
              or rate(rpc_server_call_duration_seconds_count{error_class=~"UNAVAILABLE|INTERNAL"}[5m]))
            / sum by (job, rpc_method) (
              rate(rpc_server_call_duration_seconds_count{error_type!="RESOURCE_EXHAUSTED"}[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls of {{ $labels.rpc_method }} fail in {{ $labels.job }}"
          runbook: RUNBOOK.md#rpcnetcallsfail
      # Needs `CallMetrics::client()`. A server sees nothing of calls that never reach it.
      - alert: RpcnetOutgoingCallsFail
        expr: >
          sum by (job, rpc_method) (
            rate(rpc_client_call_duration_seconds_count{error_type!~"|APPLICATION|CANCELLED|RESOURCE_EXHAUSTED"}[5m])
              or rate(rpc_client_call_duration_seconds_count{error_class=~"UNAVAILABLE|INTERNAL"}[5m]))
            / sum by (job, rpc_method) (
              rate(rpc_client_call_duration_seconds_count{error_type!="RESOURCE_EXHAUSTED"}[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls from {{ $labels.job }} to {{ $labels.rpc_method }} fail"
          runbook: RUNBOOK.md#rpcnetoutgoingcallsfail
      # Such calls never end, so no other metric counts them. Raise the limit if `no_cancel` handlers run that long.
      - alert: RpcnetHandlersHang
        expr: max by (job, instance, rpc_method) (rpcnet_server_overdue_seconds) > 30
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "a handler of {{ $labels.rpc_method }} in {{ $labels.instance }} is {{ $value | humanizeDuration }} overdue"
          runbook: RUNBOOK.md#rpcnethandlershang
      - alert: RpcnetMethodNeedsSlots
        expr: max by (job, rpc_method) (rpcnet_server_needs_slots) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "handlers of {{ $labels.rpc_method }} in {{ $labels.job }} wait until it is too late"
          runbook: RUNBOOK.md#rpcnetmethodneedsslots
      # Adjust the limit to what your callers need. Streams may last for any time.
      - alert: RpcnetCallsAreSlow
        expr: >
          histogram_quantile(0.99, sum by (job, rpc_method, le) (
            rate(rpc_server_call_duration_seconds_bucket{streaming=""}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "1% of the calls of {{ $labels.rpc_method }} take more than {{ $value | humanizeDuration }}"
          runbook: RUNBOOK.md#rpcnetcallsareslow
      - alert: RpcnetCallsAreRetried
        expr: >
          sum by (job) (rate(rpcnet_cluster_attempt_duration_seconds_count{attempt="retry"}[5m]))
            / sum by (job) (rate(rpcnet_cluster_attempt_duration_seconds_count{attempt="first"}[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} repeats {{ $value | humanizePercentage }} of its calls at other workers"
          runbook: RUNBOOK.md#rpcnetcallsareretried

  - name: rpcnet-servers
    rules:
      - alert: RpcnetProcessDown
        expr: up{job=~"rpcnet.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} does not respond"
          runbook: RUNBOOK.md#rpcnetprocessdown
      - alert: RpcnetServerRefuses
        expr: >
          sum by (job, instance, reason) (
            rate(rpcnet_server_refusals_total{reason=~"too_many_connections|too_many_calls|out_of_memory|address_blocked|response_discarded|expired"}[5m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses clients or calls: {{ $labels.reason }}"
          runbook: RUNBOOK.md#rpcnetserverrefuses
      - alert: RpcnetCallersAreDenied
        expr: sum by (job, instance) (rate(rpcnet_server_refusals_total{reason="permission_denied"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "a client of {{ $labels.instance }} calls methods that it may not call"
          runbook: RUNBOOK.md#rpcnetcallersaredenied
      - alert: RpcnetCallersAreIncompatible
        expr: >
          sum by (job, instance, reason) (
            rate(rpcnet_server_refusals_total{reason=~"certificate|version|unknown_method|unsupported"}[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing callers: {{ $labels.reason }}"
          runbook: RUNBOOK.md#rpcnetcallersareincompatible
      - alert: RpcnetCertificateExpires
        # Short-lived certificates, as of SPIRE, are replaced again and again. They alert in their last ten minutes.
        expr: >
          ((rpcnet_server_certificate_expiry_seconds or rpcnet_client_certificate_expiry_seconds) - time() < 7 * 86400
            unless on (job)
              (changes(rpcnet_server_certificate_expiry_seconds[3d]) > 1 or changes(rpcnet_client_certificate_expiry_seconds[3d]) > 1))
          or (rpcnet_server_certificate_expiry_seconds or rpcnet_client_certificate_expiry_seconds) - time() < 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "a certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: RUNBOOK.md#rpcnetcertificateexpires
      - alert: RpcnetAuthorityExpires
        expr: >
          (rpcnet_server_authority_expiry_seconds or rpcnet_client_authority_expiry_seconds) - time() < 14 * 86400
          unless on (job)
            (changes(rpcnet_server_certificate_expiry_seconds[3d]) > 1 or changes(rpcnet_client_certificate_expiry_seconds[3d]) > 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "an authority that {{ $labels.instance }} trusts expires in {{ $value | humanizeDuration }}"
          runbook: RUNBOOK.md#rpcnetauthorityexpires

  - name: rpcnet-cluster
    rules:
      - alert: RpcnetNoWorkers
        expr: rpcnet_cluster_workers == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is connected to no worker"
          runbook: RUNBOOK.md#rpcnetnoworkers
      - alert: RpcnetNodeFailed
        # Failed nodes are remembered for a day, so the alert ends after half an hour.
        expr: >
          max by (job) (rpcnet_cluster_nodes{state="failed"})
            > max by (job) (min_over_time(rpcnet_cluster_nodes{state="failed"}[30m]))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes of the cluster {{ $labels.job }} have failed without leaving"
          runbook: RUNBOOK.md#rpcnetnodefailed
      - alert: RpcnetClusterIsDivided
        # The second part finds halves of the same size. They agree on the number, but more nodes report it.
        expr: >
          max by (job) (rpcnet_cluster_nodes{state="alive"}) > min by (job) (rpcnet_cluster_nodes{state="alive"})
            or count by (job) (rpcnet_cluster_nodes{state="alive"}) > min by (job) (rpcnet_cluster_nodes{state="alive"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "the nodes of the cluster {{ $labels.job }} disagree about who is alive"
          runbook: RUNBOOK.md#rpcnetclusterisdivided
      - alert: RpcnetWorkerEjected
        expr: sum by (job, instance) (increase(rpcnet_cluster_worker_events_total{event="ejected"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has ejected a connected worker because too many calls have failed"
          runbook: RUNBOOK.md#rpcnetworkerejected
