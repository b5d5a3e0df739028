# Prometheus alert rules for Standin, explained in docs/guides/monitoring.md. Each cluster is one job whose name
# begins with `standin`, as in `job_name: standin-web`.
#
# Every problem that `standin status` shows raises one of these alerts. Each kind of problem is an alert of its own,
# with the label `kind`, so an old problem does not hide a new one. docs/reference/problems.md explains the kinds.
groups:
  - name: standin
    interval: 15s
    rules:
      - alert: StandinAddressUnserved # covers "unserved"
        # This also works without a quorum. A daemon that hangs is not believed, because its data is old.
        expr: max by (job, address) (standin_address_served unless on(job, instance) standin_state_age_seconds > 10) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "No host serves {{ $labels.address }}"
          description: "Run `standin status` on any host of {{ $labels.job }} for the cause, and `standin why {{ $labels.address }}` for the history."

      - alert: StandinClientsAffected
        expr: max by (job, kind) (standin_problem{kind=~"unavailable|other_holder|split_brain|permit_refused|address_readded|link_silent|role_conflict"}) > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "Clients of {{ $labels.job }} may get no service, or reach the wrong host: {{ $labels.kind }}"
          description: "`standin status` names the address, the host and the remedy."

      - alert: StandinRouterUnreachable
        expr: max by (job, kind) (standin_problem{kind=~"no_route|router_silent"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "Clients in other networks may not reach an address of {{ $labels.job }}: {{ $labels.kind }}"
          description: "`standin status` names the address and its holder. Run `standin check --router` there."

      - alert: StandinClusterSilent
        expr: count by (job) (up{job=~"standin.*"}) unless on(job) (up == 1 unless on(job, instance) standin_state_age_seconds > 10)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No daemon of {{ $labels.job }} gives Prometheus current data"
          description: "The state of its addresses is unknown. Run `systemctl status standin` on one of the hosts."

      - alert: StandinNoQuorum
        expr: max by (job, kind) (standin_problem{kind="no_majority"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A host of {{ $labels.job }} has no quorum"
          description: "It serves no address. If no other host has a quorum, StandinAddressUnserved fires too. See `standin status` on each host, and `standin force-quorum` if the majority is down."

      - alert: StandinQuorumAtRisk
        expr: max by (job, kind) (standin_problem{kind=~"no_spare_vote|quorum_depends_on_node|slow_link"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} may lose its quorum if one more host fails: {{ $labels.kind }}"
          description: "No address would be served then. `standin status` shows which votes are missing."

      - alert: StandinAtRisk # covers "at_risk|lost|unhealthy|banned|check_down|check_down_everywhere|log_lines_dropped"
        expr: |
          # Every kind that has no other rule and no line below, also one that a later release adds.
          max by (job, kind) (standin_problem{
            kind!~"unserved|unavailable|other_holder|split_brain|permit_refused|address_readded|link_silent|role_conflict",
            kind!~"no_route|router_silent|no_majority|no_spare_vote|quorum_depends_on_node|slow_link|drained|stopped|paused",
            kind!~"at_risk|lost|unhealthy|banned|check_down|check_down_everywhere|log_lines_dropped",
            kind!~"not_reloaded|unsafe_files|drill_unfinished|unit_failed|flapping"
          }) > 0

          # These can end by themselves within five minutes.
          or max by (job, kind) (max_over_time(standin_problem{kind=~"unit_failed|flapping"}[10m])) > 0

          # One alert for each host or check.
          or max by (job, kind, instance) (standin_problem{kind=~"not_reloaded|unsafe_files|drill_unfinished"}) > 0
          or max by (job, kind, instance) (label_replace(standin_node_state{state=~"unhealthy|banned"}, "kind", "$1", "state", "(.*)")) > 0
          or label_replace(max by (job, check) (standin_check_alarm) > 0, "kind", "check_down", "", "")
          or label_replace(increase(standin_log_lines_dropped_total[10m]) > 0, "kind", "log_lines_dropped", "", "")

          # A host without a quorum is not believed while another has one: it is the one that is cut off.
          or label_replace(
            min by (job, node) (
              standin_node_heard unless on(job, instance) (standin_lease_margin_seconds == 0 and on(job) standin_lease_margin_seconds > 0)
            ) == 0,
            "kind", "lost", "", "")

          # More than three stalls of over 150 ms, unless the host's `timing` tolerates the longest.
          or label_replace(
            increase(standin_wake_delay_seconds_count[15m]) - ignoring(le) increase(standin_wake_delay_seconds_bucket{le="0.15"}[15m]) > 3
            unless on(job, instance) max_over_time(standin_timing_measured_seconds{kind="stall"}[15m]) <= standin_timing_tolerated_seconds,
            "kind", "stalls", "", "")

          # CTDB mode reports neither `flapping` nor `no_standby`. Standbys can be counted only while all hosts answer.
          or label_replace(
            max by (job) (
              sum by (job, instance) (increase(standin_address_moves_total{cause=~"lost|unhealthy|no_link|no_majority"}[15m]))
              / count by (job, instance) (standin_address_able)
            ) >= 3 unless on(job) standin_problem{kind="flapping"},
            "kind", "flapping", "", "")
          or label_replace(
            count by (job) (sum by (job, address) (standin_address_able) == 1) unless on(job) (standin_problem{kind="no_standby"} or up == 0),
            "kind", "no_standby", "", "")
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} is at risk: {{ $labels.kind }}{{ with or $labels.node $labels.check $labels.instance }} ({{ . }}){{ end }}"
          description: >-
            {{ if eq $labels.kind "stalls" }}The daemon stalls repeatedly, which can cause needless failovers. Find what takes the host's CPU time, or set a longer `timing`.
            {{- else }}`standin status` names the host and the remedy. If the problem has passed, see `standin why` and the daemons' logs.{{ end }}

      - alert: StandinTargetDown
        expr: up{job=~"standin.*"} == 0 or absent(up{job=~"standin.*"})
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus gets no metrics from {{ or $labels.instance \"any job whose name begins with `standin`\" }}"
          description: "The host or its daemon is down, a firewall closes the port of `metrics`, or the scrape job is wrong."

      - alert: StandinDaemonHangs
        expr: standin_state_age_seconds > 10
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "The daemon on {{ $labels.instance }} hangs"
          description: "systemd should have restarted it. Check `systemctl status standin`, and the host's memory and disk."

      - alert: StandinMaintenanceForgotten
        expr: max by (job, kind) (standin_problem{kind=~"drained|stopped|paused"}) > 0
        for: 4h
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.job }} has been in maintenance for four hours: {{ $labels.kind }}"
          description: "If the work is done, end the maintenance. `standin status` shows what is still in effect."

      - alert: StandinWitnessCannotVote
        expr: standin_witness_vote_counts == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The vote of the Redis witness {{ $labels.instance }} does not count"
          description: "`INFO cluster` on the witness names the cause and the remedy."

      - alert: StandinRedisFailoverAtRisk
        # Every kind except those that always cost the witness its vote.
        expr: standin_witness_problem{kind!~"state-lost|not-joined|no-slot|isolated|not-known|cannot-save|slow-disk"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The Redis Cluster of {{ $labels.instance }} may not survive the next failure: {{ $labels.kind }}"
          description: "`INFO cluster` on the witness names the Redis node and the remedy."
