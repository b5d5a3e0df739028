# Prometheus alert rules for Standin, explained in docs/reference/metrics.md. Each cluster is one job whose name
# begins with `standin`, as in `job_name: standin-web`.
groups:
  - name: standin
    rules:
      - alert: StandinAddressUnserved
        expr: max by (job, address) (standin_address_served) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "No host serves {{ $labels.address }}"
          description: "Run `standin status` on any host of {{ $labels.job }} for the cause, and `standin why {{ $labels.address }}` for the history."
      - alert: StandinClusterSilent
        expr: sum by (job) (up{job=~"standin.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No daemon of {{ $labels.job }} answers Prometheus"
          description: "The state of its addresses is unknown. Run `systemctl status standin` on one of the hosts."
      - alert: StandinHostNotHeard
        expr: min by (job, node) (standin_node_heard) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Other hosts receive no heartbeats from {{ $labels.node }}"
          description: "The host, its daemon or its network is down. Other nodes serve its addresses if they have a majority."
      - alert: StandinPathDown
        expr: standin_path_up == 0 and ignoring(remote) standin_node_heard == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The heartbeat path from {{ $labels.instance }} to {{ $labels.remote }} is down"
          description: "Another path to {{ $labels.node }} still works. `standin status` names both ends: check that link and its firewall."
      - alert: StandinHostCannotServe
        expr: standin_node_state{state=~"unhealthy|banned"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $labels.state }}"
          description: "`standin status` shows which health check fails, or which interface has no link."
      - alert: StandinCheckDown
        expr: max by (job, check) (standin_check_alarm) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The check {{ $labels.check }} of {{ $labels.job }} is down"
          description: "`standin status` shows on which hosts it fails, and why."
      - alert: StandinAddressesAtRisk
        expr: count by (job) (sum by (job, address) (standin_address_able) == 1 unless on(job, address) (standin_address_standby == 1 and standin_address_able == 0)) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} addresses of {{ $labels.job }} can be served by only one host"
          description: "They will be down if that host is lost. `standin status` names the addresses and the host. Hosts that Prometheus cannot reach are not counted."
      - alert: StandinDaemonHangs
        expr: standin_state_age_seconds > 10
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "The daemon on {{ $labels.instance }} hangs"
          description: "systemd should have restarted it. Check `systemctl status standin`, and the host's memory and disk."
      - alert: StandinHostPauses
        expr: increase(standin_wake_delay_seconds_count[10m]) - ignoring(le) increase(standin_wake_delay_seconds_bucket{le="0.15"}[10m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} stalled for more than 150 ms, {{ $value | humanize }} times in ten minutes"
          description: "Stalls can cause unnecessary failovers. Find what is taking its CPU time, for example a snapshot of the virtual machine."
