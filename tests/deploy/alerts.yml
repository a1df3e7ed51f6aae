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
