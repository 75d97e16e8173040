# Values for the Helm chart of prometheus-adapter: provides the metrics of the HorizontalPodAutoscaler.
rules:
  custom:
    - seriesQuery: rpcnet_server_calls{namespace!="",pod!=""}
      resources:
        overrides:
          namespace: { resource: namespace }
          pod: { resource: pod }
      metricsQuery: sum by (<<.GroupBy>>) (avg_over_time(<<.Series>>{<<.LabelMatchers>>}[1m]))
  external:
    # The calls that use or need a slot of a worker, as the directors count them.
    - seriesQuery: rpcnet_client_connections{namespace!=""}
      name: { as: rpcnet_slot_demand }
      resources:
        overrides:
          namespace: { resource: namespace }
      metricsQuery: >-
        (sum(avg_over_time(rpcnet_client_queued_calls{<<.LabelMatchers>>}[1m])) or vector(0))
        + (sum(avg_over_time(rpcnet_client_used_slots{<<.LabelMatchers>>}[1m])) or vector(0))
