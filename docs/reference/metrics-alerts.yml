# Alert rules of Standin for Prometheus; docs/reference/metrics.md explains them. Each cluster is a job whose name begins with
# `standin`, as in `job_name: standin-web`.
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
          description: "`standin status` on any host of {{ $labels.job }} says what is out, `standin why {{ $labels.address }}` since when and why."
      - alert: StandinClusterSilent
        expr: sum by (job) (up{job=~"standin.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No daemon of {{ $labels.job }} answers Prometheus"
          description: "Nothing is known of its addresses. Look at one of the hosts: `systemctl status standin`."
      - alert: StandinHostNotHeard
        expr: min by (job, node) (standin_node_heard) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Other hosts do not hear {{ $labels.node }}"
          description: "The host, its daemon or its network is down. Its addresses are served by others."
      - alert: StandinHostCannotServe
        expr: standin_node_state{state=~"unhealthy|banned"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $labels.state }}"
          description: "`standin status` says which check fails, or which interface has no link."
      - alert: StandinAddressesAtRisk
        expr: count by (job) (sum by (job, address) (standin_address_able) == 1) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} addresses of {{ $labels.job }} have one host only"
          description: "They are out if that host is lost. `standin status` names them and it; hosts that Prometheus does not reach are not counted."
      - alert: StandinDaemonHangs
        expr: standin_state_age_seconds > 10
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "The daemon on {{ $labels.instance }} stands still"
          description: "It should have been started anew by systemd. Look at the host: `systemctl status standin`, its memory and its disk."
      - alert: StandinHostPauses
        expr: increase(standin_wake_delay_seconds_count[10m]) - ignoring(le) increase(standin_wake_delay_seconds_bucket{le="0.15"}[10m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} stood still for more than 150 ms, {{ $value | humanize }} times in ten minutes"
          description: "Others may take it for lost, and its addresses move. Look for what takes its processors: a snapshot of the virtual machine, for example."
