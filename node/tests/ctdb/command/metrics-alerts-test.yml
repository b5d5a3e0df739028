# `promtool test rules`: which alerts of docs/reference/metrics-alerts.yml fire, and when.
rule_files: [../../../../docs/reference/metrics-alerts.yml]
evaluation_interval: 15s
tests:
  # One of three hosts dies at 10:00. Its address is served by another, and one that only it could serve is out.
  - interval: 15s
    input_series:
      - series: up{job="standin",instance="a"}
        values: 1x120
      - series: up{job="standin",instance="b"}
        values: 1x120
      - series: up{job="standin",instance="c"}
        values: 1x40 0x80
      - series: standin_address_served{job="standin",instance="a",address="192.0.2.1",node="10.0.0.3"}
        values: 1x40 stale
      - series: standin_address_served{job="standin",instance="a",address="192.0.2.1",node="10.0.0.2"}
        values: _x41 1x79
      - series: standin_address_served{job="standin",instance="a",address="192.0.2.2",node="10.0.0.3"}
        values: 1x40 stale
      - series: standin_address_served{job="standin",instance="a",address="192.0.2.2",node=""}
        values: _x41 0x79
      # It was cut off with the lost host for a moment, and knows of no address.
      - series: standin_address_served{job="standin",instance="b",address="192.0.2.1",node=""}
        values: 0x120
      - series: standin_address_able{job="standin",instance="a",address="192.0.2.1"}
        values: 1x120
      - series: standin_address_able{job="standin",instance="b",address="192.0.2.1"}
        values: 1x120
      - series: standin_address_able{job="standin",instance="c",address="192.0.2.1"}
        values: 1x40 stale
      - series: standin_node_heard{job="standin",instance="a",node="10.0.0.3"}
        values: 1x40 0x80
      # The paths to a lost host are no alert of their own.
      - series: standin_path_up{job="standin",instance="a",node="10.0.0.3",remote="10.1.0.3"}
        values: 1x40 0x80
      - series: standin_node_state{job="standin",instance="a",state="unhealthy"}
        values: 0x120
      - series: standin_state_age_seconds{job="standin",instance="a"}
        values: 0.5x120
      - series: standin_wake_delay_seconds_count{job="standin",instance="a"}
        values: 0+150x120
      - series: standin_wake_delay_seconds_bucket{job="standin",instance="a",le="0.15"}
        values: 0+150x120
    promql_expr_test:
      - expr: count(ALERTS) or vector(0)
        eval_time: 10m
        exp_samples: [{ labels: "{}", value: 0 }]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="StandinAddressUnserved"}', value: 1 }
          - { labels: '{alertname="StandinHostNotHeard"}', value: 1 }
    alert_rule_test:
      - eval_time: 11m
        alertname: StandinAddressUnserved
        exp_alerts:
          - exp_labels: { severity: critical, job: standin, address: 192.0.2.2 }
            exp_annotations:
              summary: No host serves 192.0.2.2
              description: "Run `standin status` on any host of standin for the cause, and `standin why 192.0.2.2` for the history."
  # The others, one each.
  - interval: 15s
    input_series:
      - series: up{job="standin-web",instance="a"}
        values: 0x40
      - series: standin_address_able{job="standin",instance="a",address="192.0.2.1"}
        values: 1x40
      - series: standin_address_able{job="standin",instance="b",address="192.0.2.1"}
        values: 0x40
      - series: standin_node_heard{job="standin",instance="a",node="10.0.0.2"}
        values: 1x40
      - series: standin_path_up{job="standin",instance="a",node="10.0.0.2",remote="10.1.0.2"}
        values: 0x40
      - series: standin_node_state{job="standin",instance="b",state="unhealthy"}
        values: 1x40
      - series: standin_node_state{job="standin",instance="a",state="drained"}
        values: 1x40
      - series: standin_state_age_seconds{job="standin",instance="a"}
        values: 0+15x40
      - series: standin_wake_delay_seconds_count{job="standin",instance="a"}
        values: 0+150x40
      - series: standin_wake_delay_seconds_bucket{job="standin",instance="a",le="0.15"}
        values: 0+149x40
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="StandinClusterSilent"}', value: 1 }
          - { labels: '{alertname="StandinHostCannotServe"}', value: 1 }
          - { labels: '{alertname="StandinAddressesAtRisk"}', value: 1 }
          - { labels: '{alertname="StandinDaemonHangs"}', value: 1 }
          - { labels: '{alertname="StandinHostPauses"}', value: 1 }
          - { labels: '{alertname="StandinPathDown"}', value: 1 }
  # A check passes on the primary only, which is no alert, and from 10:00 on no host.
  - interval: 15s
    input_series:
      - series: standin_address_able{job="standin",instance="a",address="192.0.2.1"}
        values: 1x40 0x80
      - series: standin_address_able{job="standin",instance="b",address="192.0.2.1"}
        values: 0x120
      - series: standin_address_standby{job="standin",instance="b",address="192.0.2.1"}
        values: 1x120
      - series: standin_check_up{job="standin",instance="b",check="primary"}
        values: 0x120
      - series: standin_check_alarm{job="standin",instance="b",check="primary"}
        values: 0x40 1x80
    promql_expr_test:
      - expr: count(ALERTS) or vector(0)
        eval_time: 10m
        exp_samples: [{ labels: "{}", value: 0 }]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{ labels: '{alertname="StandinCheckDown"}', value: 1 }]
  # Another device has an address, and a key is wrong. Files differ for only five minutes, and a host is drained.
  - interval: 15s
    input_series:
      - series: standin_problem{job="standin",instance="a",kind="other_holder"}
        values: 1x120
      - series: standin_problem{job="standin",instance="b",kind="other_holder"}
        values: 1x120
      - series: standin_problem{job="standin",instance="a",kind="wrong_key"}
        values: 1x120
      - series: standin_problem{job="standin",instance="a",kind="config_differs"}
        values: 1x20 0x100
      - series: standin_problem{job="standin",instance="a",kind="drained"}
        values: 1x120
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="StandinDuplicateAddress"}', value: 1 }
          - { labels: '{alertname="StandinHostRejected"}', value: 1 }
  # One host's file stays edited. Another's is reloaded after five minutes.
  - interval: 15s
    input_series:
      - series: standin_problem{job="standin",instance="a",kind="not_reloaded"}
        values: 1x120
      - series: standin_problem{job="standin",instance="b",kind="not_reloaded"}
        values: 1x20 0x100
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="StandinNotReloaded",instance="a"}', value: 1 }]
  # Firewalls and risks. Host c is cut off, and its report of a is ignored. Only the counters show that standin-old flaps.
  - interval: 15s
    input_series:
      - series: standin_problem{job="standin",instance="a",kind="tcp_blocked"}
        values: 1x80
      - series: standin_problem{job="standin",instance="a",kind="no_beacons"}
        values: 1x80
      - series: standin_problem{job="standin",instance="a",kind="cannot_vote"}
        values: 1x80
      - series: standin_problem{job="standin",instance="a",kind="flapping"}
        values: 1x80
      - series: standin_problem{job="standin",instance="a",kind="no_standby"}
        values: 1x80
      - series: standin_problem{job="standin",instance="a",kind="no_spare_vote"}
        values: 1x80
      - series: standin_node_heard{job="standin",instance="a",node="10.0.0.3"}
        values: 0x80
      - series: standin_node_heard{job="standin",instance="c",node="10.0.0.1"}
        values: 0x80
      - series: standin_lease_margin_seconds{job="standin",instance="a"}
        values: 0.2x80
      - series: standin_lease_margin_seconds{job="standin",instance="c"}
        values: 0x80
      - series: standin_address_moves_total{job="standin-old",instance="a",cause="lost"}
        values: 0+1x80
      - series: standin_address_able{job="standin-old",instance="a",address="192.0.2.1"}
        values: 0x80
      - series: standin_witness_problem{instance="w",kind="host-majority"}
        values: 1x80
      - series: standin_witness_vote_counts{instance="w"}
        values: 0x80
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="StandinTcpBlocked"}', value: 1 }
          - { labels: '{alertname="StandinPairWithoutBeacons"}', value: 1 }
          - { labels: '{alertname="StandinHostCannotVote"}', value: 1 }
          - { labels: '{alertname="StandinAddressFlapping"}', value: 2 }
          - { labels: '{alertname="StandinNoStandby"}', value: 1 }
          - { labels: '{alertname="StandinQuorumAtRisk"}', value: 1 }
          - { labels: '{alertname="StandinHostNotHeard"}', value: 1 }
          - { labels: '{alertname="StandinRedisFailoverAtRisk"}', value: 1 }
          - { labels: '{alertname="StandinWitnessCannotVote"}', value: 1 }
