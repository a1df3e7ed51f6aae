# Unit tests of deploy/prometheus.yml, for `promtool test rules`. `.ci/release alerts` runs them.
rule_files: [../../deploy/prometheus.yml]
evaluation_interval: 15s
tests:
  - name: an overload names its place and its app, and ends with the peak
    interval: 15s
    input_series:
      - {series: 'throng_gateway_recently_shed_requests{instance="e1",queue="lane",target="core-2",app="news"}', values: 900x4 stale}
      - {series: 'throng_gateway_recently_shed_requests{instance="e1",queue="lane",target="core-2",app="shop"}', values: 40x4 stale}
      - {series: 'throng_gateway_recently_shed_requests{instance="e1",queue="handshake"}', values: 50x4 stale}
      - {series: 'throng_core_recently_shed_requests{instance="c1",queue="hook",app="shop"}', values: 10x4 stale}
      - {series: 'throng_core_recently_shed_requests{instance="c1",queue="search",app="shop"}', values: 9x4 stale}
    promql_expr_test:
      - expr: &overloaded sum by (instance, queue, target, app) (ALERTS{alertname="ThrongOverloaded",alertstate="firing"})
        eval_time: 30s
        exp_samples:
          - {labels: '{instance="e1",queue="lane",target="core-2",app="news"}', value: 1}
          - {labels: '{instance="e1",queue="handshake"}', value: 1}
          - {labels: '{instance="c1",queue="hook",app="shop"}', value: 1}
      - {expr: *overloaded, eval_time: 75s, exp_samples: []}
  - name: acks are slow if sends fail, and also on an edge that does not count its failures
    interval: 1m
    input_series:
      - {series: 'throng_gateway_ack_seconds_bucket{job="failing",le="1.0"}', values: 50x15}
      - {series: 'throng_gateway_ack_seconds_count{job="failing"}', values: 50x15}
      - {series: 'throng_gateway_failed_sends_total{job="failing"}', values: 0+100x15}
      - {series: 'throng_gateway_ack_seconds_bucket{job="older",le="1.0"}', values: 0+98x15}
      - {series: 'throng_gateway_ack_seconds_count{job="older"}', values: 0+100x15}
      - {series: 'throng_gateway_ack_seconds_bucket{job="calm",le="1.0"}', values: 0+999x15}
      - {series: 'throng_gateway_ack_seconds_count{job="calm"}', values: 0+1000x15}
      - {series: 'throng_gateway_failed_sends_total{job="calm"}', values: 0+1x15}
    promql_expr_test:
      - expr: sum by (job) (ALERTS{alertname="ThrongAcksSlow",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{job="failing"}', value: 1}, {labels: '{job="older"}', value: 1}]
  - name: slow acks raise no alert after a peak has ended, but do if they keep returning
    interval: 15s
    input_series:
      - {series: 'throng_gateway_ack_seconds_bucket{job="peak",le="1.0"}', values: 0+5000x28 140100+100x40}
      - {series: 'throng_gateway_ack_seconds_count{job="peak"}', values: 0+10000x28 280100+100x40}
      - {series: 'throng_gateway_ack_seconds_bucket{job="stalls",le="1.0"}', values: 0+100x11 1100+100x11 2200+100x11 3300+100x11 4400+100x11 5500+100x11}
      - {series: 'throng_gateway_ack_seconds_count{job="stalls"}', values: 0+100x71}
    promql_expr_test:
      - expr: max by (job) (max_over_time(ALERTS{alertname="ThrongAcksSlow",alertstate="firing"}[17m]))
        eval_time: 17m
        exp_samples: [{labels: '{job="stalls"}', value: 1}]
  - name: a node that is down is no cut, and the elections of one failover or a burst of loss raise no alert
    interval: 15s
    input_series:
      - {series: 'throng_core_info{job="a",instance="c2",core="core-2"}', values: 1x40}
      - {series: 'throng_core_peer_reached{job="a",instance="cut",peer="core-2"}', values: 0x40}
      - {series: 'throng_core_peer_reached{job="a",instance="down",peer="core-3"}', values: 0x40}
      - {series: 'throng_core_failed_elections_total{instance="failing",shard="1"}', values: 0+1x40}
      - {series: 'throng_core_failed_elections_total{instance="failover",shard="1"}', values: 0x12 9x28}
      - {series: 'throng_peer_sent_packets_total{instance="lossy"}', values: 0+1000x40}
      - {series: 'throng_peer_lost_packets_total{instance="lossy"}', values: 0+100x40}
      - {series: 'throng_peer_sent_packets_total{instance="burst"}', values: 0+1000x40}
      - {series: 'throng_peer_lost_packets_total{instance="burst"}', values: 0x16 900x24}
      - {series: 'throng_event_loop_lag_seconds_sum{instance="starved"}', values: 0+15x40}
      - {series: 'throng_event_loop_lag_seconds_count{instance="starved"}', values: 0+30x40}
    promql_expr_test:
      - expr: sum by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="ThrongCoreNodesPartitioned",instance="cut"}', value: 1}
          - {labels: '{alertname="ThrongElectionsFailing",instance="failing"}', value: 1}
          - {labels: '{alertname="ThrongPacketLoss",instance="lossy"}', value: 1}
          - {labels: '{alertname="ThrongEventLoopLagging",instance="starved"}', value: 1}
  - name: a store is unsafe if any node finds it so
    interval: 15s
    input_series:
      - {series: 'throng_core_file_store_unsafe{job="unsafe",instance="c1"}', values: 1x8}
      - {series: 'throng_core_file_store_unsafe{job="unsafe",instance="c2"}', values: 0x8}
      - {series: 'throng_core_file_store_unsafe{job="safe",instance="c1"}', values: 0x8}
    promql_expr_test:
      - expr: sum by (job) (ALERTS{alertname="ThrongFileStoreUnsafe",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{job="unsafe"}', value: 1}]
  - name: segments do not fill the map, and one failed step of sealing raises no alert
    interval: 1m
    input_series:
      - {series: 'throng_core_store_size_bytes{instance="sealed"}', values: 500x30}
      - {series: 'throng_core_store_map_used_bytes{instance="sealed"}', values: 10x30}
      - {series: 'throng_core_store_size_max_bytes{instance="sealed"}', values: 100x30}
      - {series: 'throng_core_store_size_bytes{instance="older"}', values: 90x30}
      - {series: 'throng_core_store_size_max_bytes{instance="older"}', values: 100x30}
      - {series: 'throng_core_sealing_errors_total{instance="failing"}', values: 0+1x30}
      - {series: 'throng_core_sealing_errors_total{instance="once"}', values: 0 1x29}
      - {series: 'throng_core_segment_purge_overdue_seconds{instance="late"}', values: 0+60x30}
    promql_expr_test:
      - expr: sum by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ThrongStoreNearlyFull",instance="older"}', value: 1}
          - {labels: '{alertname="ThrongSealingFailing",instance="failing"}', value: 1}
          - {labels: '{alertname="ThrongSegmentPurgeOverdue",instance="late"}', value: 1}
