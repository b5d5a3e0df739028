# `promtool test rules`: when the alerts of docs/reference/metrics-alerts.yml fire, and when they stay silent.
rule_files: [../../../docs/reference/metrics-alerts.yml]
evaluation_interval: 1m
tests:
  - name: a host dies at 10:00, and one of its two addresses finds no other
    interval: 1m
    input_series:
      - { series: 'up{job="standin",instance="a"}', values: 1x30 }
      - { series: 'up{job="standin",instance="c"}', values: 1x9 0x20 }
      - { series: 'standin_address_served{job="standin",instance="a",address="192.0.2.1",node="10.0.0.3"}', values: 1x9 stale }
      - { series: 'standin_address_served{job="standin",instance="a",address="192.0.2.1",node="10.0.0.2"}', values: _x10 1x20 }
      - { series: 'standin_address_served{job="standin",instance="a",address="192.0.2.2",node="10.0.0.3"}', values: 1x9 stale }
      - { series: 'standin_address_served{job="standin",instance="a",address="192.0.2.2",node=""}', values: _x10 0x20 }
      # One host's ignorance is no outage.
      - { series: 'standin_address_served{job="standin",instance="b",address="192.0.2.1",node=""}', values: 0x30 }
      - { series: 'standin_node_heard{job="standin",instance="a",node="10.0.0.3"}', values: 1x9 0x20 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
    alert_rule_test:
      - eval_time: 11m
        alertname: StandinAddressUnserved
        exp_alerts:
          - exp_labels: { severity: critical, job: standin, address: 192.0.2.2 }
            exp_annotations:
              summary: No host serves 192.0.2.2
              description: "Run `standin status` on any host of standin for the cause, and `standin why 192.0.2.2` for the history."
      - eval_time: 12m
        alertname: StandinTargetDown
        exp_alerts:
          - exp_labels: { severity: warning, job: standin, instance: c }
            exp_annotations:
              summary: Prometheus gets no metrics from c
              description: "The host or its daemon is down, a firewall closes the port of `metrics`, or the scrape job is wrong."
      - eval_time: 15m
        alertname: StandinAtRisk
        exp_alerts:
          - exp_labels: { severity: warning, job: standin, kind: lost, node: 10.0.0.3 }
            exp_annotations:
              summary: "standin is at risk: lost (10.0.0.3)"
              description: "`standin status` names the host and the remedy. If the problem has passed, see `standin why` and the daemons' logs."

  - name: a restart, a short drain and a quick edit raise nothing
    interval: 1m
    input_series:
      - { series: 'up{job="standin",instance="a"}', values: 1x30 }
      - { series: 'up{job="standin",instance="b"}', values: 1x5 0 1x24 }
      - { series: 'standin_node_heard{job="standin",instance="a",node="10.0.0.2"}', values: 1x5 0 1x24 }
      - { series: 'standin_address_served{job="standin",instance="a",address="192.0.2.1"}', values: 1x5 0 1x24 }
      - { series: 'standin_problem{job="standin",instance="a",kind="no_spare_vote"}', values: 0x5 1x10 0x14 }
      - { series: 'standin_problem{job="standin",instance="a",kind="drained"}', values: 1x30 }
      - { series: 'standin_problem{job="standin",instance="a",kind="not_reloaded"}', values: 1x3 0x26 }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: [] }

  - name: old risks hide neither another kind nor another host
    interval: 1m
    input_series:
      - { series: 'up{job="standin",instance="a"}', values: 1x30 }
      - { series: 'standin_problem{job="standin",instance="a",kind="cannot_restart"}', values: 1x30 }
      - { series: 'standin_problem{job="standin",instance="b",kind="cannot_restart"}', values: 1x30 }
      - { series: 'standin_problem{job="standin",instance="a",kind="no_standby"}', values: 0x19 1x10 }
      - { series: 'standin_node_state{job="standin",instance="a",state="unhealthy"}', values: 1x30 }
      - { series: 'standin_node_state{job="standin",instance="b",state="unhealthy"}', values: 0x19 1x10 }
    promql_expr_test:
      - expr: count by (kind, instance) (ALERTS{alertstate="firing"} unless ALERTS offset 10m)
        eval_time: 25m
        exp_samples:
          - { labels: '{kind="no_standby"}', value: 1 }
          - { labels: '{kind="unhealthy",instance="b"}', value: 1 }

  - name: a unit that has failed for a minute is reported
    interval: 1m
    input_series:
      - { series: 'up{job="standin",instance="a"}', values: 1x30 }
      - { series: 'standin_problem{job="standin",instance="a",kind="unit_failed"}', values: 0 1 0x28 }
    promql_expr_test:
      - expr: count by (kind) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{ labels: '{kind="unit_failed"}', value: 1 }]
      - { expr: ALERTS, eval_time: 15m, exp_samples: [] }

  - name: host c is cut off, so its report that a is lost does not count
    interval: 1m
    input_series:
      - { series: 'up{job="standin",instance="a"}', values: 1x10 }
      - { series: 'standin_node_heard{job="standin",instance="a",node="10.0.0.3"}', values: 0x10 }
      - { series: 'standin_node_heard{job="standin",instance="c",node="10.0.0.1"}', values: 0x10 }
      - { series: 'standin_lease_margin_seconds{job="standin",instance="a"}', values: 0.2x10 }
      - { series: 'standin_lease_margin_seconds{job="standin",instance="c"}', values: 0x10 }
    promql_expr_test:
      - expr: count by (node) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{node="10.0.0.3"}', value: 1 }]

  - name: the old data of a daemon that hangs hides no outage
    interval: 1m
    input_series:
      - { series: 'up{job="standin",instance="a"}', values: 1x10 }
      - { series: 'standin_address_served{job="standin",instance="a",address="192.0.2.1"}', values: 0x10 }
      - { series: 'standin_address_served{job="standin",instance="b",address="192.0.2.1"}', values: 1x10 }
      - { series: 'standin_state_age_seconds{job="standin",instance="b"}', values: 0+60x10 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="StandinAddressUnserved"}', value: 1 }
          - { labels: '{alertname="StandinDaemonHangs"}', value: 1 }

  - name: stalls of 400 ms count with the default timing and in CTDB mode, but not with a long timing
    interval: 1m
    input_series:
      - { series: 'up{job="standin",instance="default"}', values: 1x20 }
      - { series: 'standin_wake_delay_seconds_count{job="standin",instance="default"}', values: 0+600x20 }
      - { series: 'standin_wake_delay_seconds_bucket{job="standin",instance="default",le="0.15"}', values: 0+599x20 }
      - { series: 'standin_timing_measured_seconds{job="standin",instance="default",kind="stall"}', values: 0.4x20 }
      - { series: 'standin_timing_tolerated_seconds{job="standin",instance="default",kind="stall"}', values: 0.26x20 }
      - { series: 'standin_timing_tolerated_seconds{job="standin",instance="default",kind="round_trip"}', values: 0.5x20 }
      - { series: 'standin_wake_delay_seconds_count{job="standin",instance="long"}', values: 0+600x20 }
      - { series: 'standin_wake_delay_seconds_bucket{job="standin",instance="long",le="0.15"}', values: 0+599x20 }
      - { series: 'standin_timing_measured_seconds{job="standin",instance="long",kind="stall"}', values: 0.4x20 }
      - { series: 'standin_timing_tolerated_seconds{job="standin",instance="long",kind="stall"}', values: 2x20 }
      - { series: 'standin_wake_delay_seconds_count{job="standin",instance="ctdb"}', values: 0+600x20 }
      - { series: 'standin_wake_delay_seconds_bucket{job="standin",instance="ctdb",le="0.15"}', values: 0+599x20 }
    promql_expr_test:
      - expr: count by (kind, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{kind="stalls",instance="default"}', value: 1 }
          - { labels: '{kind="stalls",instance="ctdb"}', value: 1 }

  - name: a closed metrics port is no lack of standbys, in CTDB mode either
    interval: 1m
    input_series:
      - { series: 'up{job="standin",instance="a"}', values: 1x10 }
      - { series: 'up{job="standin",instance="b"}', values: 0x10 }
      - { series: 'standin_address_able{job="standin",instance="a",address="192.0.2.1"}', values: 1x10 }
      - { series: 'standin_problem{job="standin",instance="a",kind="no_standby"}', values: 0x10 }
      - { series: 'up{job="standin-ctdb",instance="a"}', values: 1x10 }
      - { series: 'up{job="standin-ctdb",instance="b"}', values: 0x10 }
      - { series: 'standin_address_able{job="standin-ctdb",instance="a",address="192.0.2.1"}', values: 1x10 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="StandinTargetDown"}', value: 2 }]

  - name: counters show flapping and a missing standby in CTDB mode, and other daemons judge for themselves
    interval: 1m
    input_series:
      - { series: 'up{job="standin-ctdb",instance="a"}', values: 1x20 }
      - { series: 'standin_address_able{job="standin-ctdb",instance="a",address="192.0.2.1"}', values: 1x20 }
      - { series: 'standin_address_able{job="standin-ctdb",instance="b",address="192.0.2.1"}', values: 0x20 }
      - { series: 'standin_address_moves_total{job="standin-ctdb",instance="a",cause="lost"}', values: 0+1x20 }
      - { series: 'standin_address_able{job="standin",instance="a",address="192.0.2.1"}', values: 1x20 }
      - { series: 'standin_address_moves_total{job="standin",instance="a",cause="lost"}', values: 0+1x20 }
      - { series: 'standin_problem{job="standin",instance="a",kind="no_standby"}', values: 0x20 }
      - { series: 'standin_problem{job="standin",instance="a",kind="flapping"}', values: 0x20 }
    promql_expr_test:
      - expr: count by (job, kind) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{job="standin-ctdb",kind="flapping"}', value: 1 }
          - { labels: '{job="standin-ctdb",kind="no_standby"}', value: 1 }

  - name: a job with the wrong name is reported
    interval: 1m
    input_series:
      - { series: 'up{job="failover",instance="a"}', values: 1x10 }
    alert_rule_test:
      - eval_time: 5m
        alertname: StandinTargetDown
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Prometheus gets no metrics from any job whose name begins with `standin`"
              description: "The host or its daemon is down, a firewall closes the port of `metrics`, or the scrape job is wrong."
