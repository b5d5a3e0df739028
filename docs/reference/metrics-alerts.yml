# Prometheus alert rules for Standin, explained in docs/reference/metrics.md. Each cluster is one job whose name
# begins with `standin`, as in `job_name: standin-web`. Every kind of problem that `standin status` shows has a
# rule: the rule selects the kind, or uses a more detailed metric and names the kind in a comment.
groups:
  - name: standin
    rules:
      - alert: StandinAddressUnserved # covers "unserved"
        expr: max by (job, address) (standin_address_served) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "No host serves {{ $labels.address }}"
          description: "Run `standin status` on any host of {{ $labels.job }} for the cause, and `standin why {{ $labels.address }}` for the history."
      - alert: StandinServiceUnavailable
        expr: max by (job) (standin_problem{kind="unavailable"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "An address of {{ $labels.job }} is on a host where its service does not work"
          description: "`standin status` names the address, the host, and the unit or check."
      - alert: StandinRouterUnreachable
        expr: max by (job, kind) (standin_problem{kind=~"no_route|router_silent"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "Clients in other networks may not reach an address of {{ $labels.job }}: {{ $labels.kind }}"
          description: "`standin status` names the address and its holder. Run `standin check --router` there."
      - alert: StandinClusterSilent
        expr: sum by (job) (up{job=~"standin.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No daemon of {{ $labels.job }} answers Prometheus"
          description: "The state of its addresses is unknown. Run `systemctl status standin` on one of the hosts."
      - alert: StandinHostNotHeard # covers "lost"
        # A host without a quorum is not believed while another has one: it is the one that is cut off.
        expr: min by (job, node) (standin_node_heard unless on(job, instance) (standin_lease_margin_seconds == 0 and on(job) standin_lease_margin_seconds > 0)) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Other hosts receive no heartbeats from {{ $labels.node }}"
          description: "The host, its daemon or its network is down. Other nodes serve its addresses if they have a majority."
      - alert: StandinPathDown # covers "path_down"
        expr: standin_path_up == 0 and ignoring(remote) standin_node_heard == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The heartbeat path from {{ $labels.instance }} to {{ $labels.remote }} is down"
          description: "Another path to {{ $labels.node }} still works. `standin status` names both ends: check that link and its firewall."
      - alert: StandinHostCannotServe # covers "unhealthy|banned"
        expr: standin_node_state{state=~"unhealthy|banned"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $labels.state }}"
          description: "`standin status` shows which health check fails, or which interface has no link."
      - alert: StandinCheckDown # covers "check_down|check_down_everywhere"
        expr: max by (job, check) (standin_check_alarm) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The check {{ $labels.check }} of {{ $labels.job }} is down"
          description: "`standin status` shows on which hosts it fails, and why."
      - alert: StandinAddressesAtRisk # covers "at_risk"
        expr: count by (job) (sum by (job, address) (standin_address_able) == 1 unless on(job, address) (standin_address_standby == 1 and standin_address_able == 0)) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} addresses of {{ $labels.job }} can be served by only one host"
          description: "They will be down if that host is lost. `standin status` names the addresses and the host. Hosts that Prometheus cannot reach are not counted."
      - alert: StandinNoStandby
        expr: max by (job) (standin_problem{kind=~"no_standby"}) > 0 unless on(job) ALERTS{alertname="StandinAddressesAtRisk"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "An address of {{ $labels.job }} has no eligible standby"
          description: "It will be down if its holder fails. `standin status` shows which check fails on the other hosts."
      - alert: StandinQuorumAtRisk
        expr: max by (job) (standin_problem{kind=~"no_spare_vote|quorum_depends_on_node|slow_link"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} loses its quorum if one more host fails"
          description: "No address would be served then. `standin status` shows which votes are missing."
      - alert: StandinHostCannotRestart
        expr: max by (job) (standin_problem{kind="cannot_restart"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A host of {{ $labels.job }} would not come back after a reboot"
          description: "Its configuration or key on disk is broken, or its service is not enabled. `standin status` names the host and the remedy."
      - alert: StandinStateNotWritable
        expr: max by (job) (standin_problem{kind="cannot_store"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A host of {{ $labels.job }} cannot write its state directory"
          description: "A restart there forgets drains and changes of the nodes. `standin status` has the host and the error."
      - alert: StandinLocalRoute
        expr: max by (job) (standin_problem{kind="local_route"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A host of {{ $labels.job }} answers for a virtual IP without a lease"
          description: "Another program, such as a cloud's guest agent, has added a local route. `standin status` has the host and the remedy."
      - alert: StandinRecorderStopped
        expr: max by (job) (standin_problem{kind="recorder_stopped"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The flight recorder has stopped on a host of {{ $labels.job }}"
          description: "An incident there could not be replayed. `standin status` has the host and the cause."
      - alert: StandinUnsafeFiles
        expr: max by (job, instance) (standin_problem{kind="unsafe_files"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Another user could become root on {{ $labels.instance }}"
          description: "That user can change the configuration or a command. `standin check` there has the file and the remedy."
      - alert: StandinHostCannotVote
        expr: max by (job) (standin_problem{kind=~"cannot_vote|nothing_arrives"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A host of {{ $labels.job }} runs, but cannot vote"
          description: "It receives nothing from the others. `standin status` names it: open the nodes' port there, for UDP and TCP."
      - alert: StandinTcpBlocked
        expr: max by (job) (standin_problem{kind=~"tcp_blocked|tcp_stalled"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "TCP is blocked between hosts of {{ $labels.job }}"
          description: "Commands for other nodes fail, and idle clients are not reset after a failover. `standin status` names the hosts, and the port to open or the MTU to check."
      - alert: StandinPairWithoutBeacons
        expr: max by (job) (standin_problem{kind="no_beacons"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The beacons of the pair {{ $labels.job }} have never passed"
          description: "It does not fail over when a host falls silent. Add a witness, or set `beacons = false`, which permits split brain if heartbeats fail."
      - alert: StandinAddressFlapping
        # The counters cover daemons that do not report flapping: those of CTDB clusters.
        expr: max by (job) (standin_problem{kind=~"flapping"}) > 0 or max by (job) (sum by (job, instance) (increase(standin_address_moves_total{cause=~"lost|unhealthy|no_link|no_majority"}[10m])) / count by (job, instance) (standin_address_able)) >= 3
        labels:
          severity: warning
        annotations:
          summary: "An address of {{ $labels.job }} keeps failing over"
          description: "`standin status` shows the last move, and `standin why ADDRESS` all of them. Repair the service, or make its check more tolerant."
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
      - alert: StandinDuplicateAddress
        expr: max by (job, kind) (standin_problem{kind=~"other_holder|split_brain|permit_refused|address_readded"}) > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Another device answers for an address of {{ $labels.job }}"
          description: "Clients may reach the wrong device. `standin status` names it: remove the address there."
      - alert: StandinOtherCluster
        expr: max by (job, kind) (standin_problem{kind=~"other_cluster"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Another cluster serves an address of {{ $labels.job }}"
          description: "`standin status` names its node. Let the hosts reach each other if they belong together, or change the address."
      - alert: StandinLinkSilent
        expr: max by (job, kind) (standin_problem{kind=~"link_silent"}) > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Hosts of {{ $labels.job }} no longer reach each other on the clients' link"
          description: "Clients may not reach the holder. `standin status` names the interface: check the switch ports."
      - alert: StandinNoQuorum
        expr: max by (job, kind) (standin_problem{kind=~"no_majority"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A host of {{ $labels.job }} has no quorum"
          description: "It serves no address. If no other host has a quorum, StandinAddressUnserved fires too. See `standin status` on each host, and `standin force-quorum` if the majority is down."
      - alert: StandinQuorumForced
        expr: max by (job, kind) (standin_problem{kind=~"quorum_forced"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} runs on a forced quorum"
          description: "Lost hosts that return out of its reach can cause split brain. Bring them back, or keep them off and remove them from `nodes`."
      - alert: StandinHostRejected
        expr: max by (job, kind) (standin_problem{kind=~"wrong_key|other_node_list|obsolete_version"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A host of {{ $labels.job }} runs, but cannot join: {{ $labels.kind }}"
          description: "Its cluster key, its `nodes` or its release differ from the others'. `standin status` names the host and the remedy."
      - alert: StandinConfigurationDiffers
        expr: max by (job, kind) (standin_problem{kind=~"config_differs|apply_unfinished|fewer_addresses|nodes_pending|former_partner|awaits_contact|not_voting|key_missing|timing_pending"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A configuration change of {{ $labels.job }} is incomplete: {{ $labels.kind }}"
          description: "`standin status` shows what differs. Run `standin apply` on the host that has the wanted files."
      - alert: StandinClaimFailing
        expr: max by (job) (standin_problem{kind="claim_failing"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A claim of {{ $labels.job }} fails"
          description: "The provider refuses calls or does not answer, so a failover may not work. `standin status` has the host and the error."
      - alert: StandinUnitFailed
        expr: max by (job) (max_over_time(standin_problem{kind="unit_failed"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "A systemd unit of {{ $labels.job }} has failed"
          description: "`standin status` or `standin why` has the host. See the unit's journal there."
      - alert: StandinUnitDoesNotStop
        expr: max by (job) (standin_problem{kind="unit_stopping"}) > 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "A systemd unit of {{ $labels.job }} does not stop"
          description: "Its host takes no address back meanwhile. `standin status` has the host and the unit."
      - alert: StandinStartFailed
        expr: max by (job) (standin_problem{kind="failed_start"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A service of {{ $labels.job }} did not start on a host"
          description: "A failover to that host may fail. `standin status` has the host and the remedy."
      - alert: StandinUnitExited
        expr: max by (job) (standin_problem{kind="unit_exited"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A unit of {{ $labels.job }} has no processes left"
          description: "Its address does not move, so clients may get no service. `standin status` has the host."
      - alert: StandinCheckCannotRun
        expr: max by (job) (standin_problem{kind="check_cannot_run"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A check of {{ $labels.job }} cannot run"
          description: "Its program is missing or not executable. `standin status` has the host."
      - alert: StandinRoleConflict
        expr: max by (job) (standin_problem{kind="role_conflict"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "Several hosts of {{ $labels.job }} claim one role"
          description: "A database may have two primaries. `standin status` has the check and the hosts."
      - alert: StandinNotReloaded
        expr: standin_problem{kind="not_reloaded"} > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The configuration on {{ $labels.instance }} was changed and not reloaded"
          description: "Its next start would use the changed files. Run `standin check` and `standin reload` there, or undo the edit."
      - alert: StandinHostDegraded
        expr: max by (job, kind) (standin_problem{kind=~"no_answer|starting|shutting_down|udp_blocked|unheard|disconnected|other_network|no_interface|group_split|node_list_not_stored|announcements_dropped|routes_failed|endpoint_down|interface_unreachable|fence_fallback|guard_missing|hook_failed|timing_too_short"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A host of {{ $labels.job }} is degraded: {{ $labels.kind }}"
          description: "`standin status` names the host and the remedy."
      - alert: StandinDrillUnfinished
        expr: max by (job, instance) (standin_problem{kind="drill_unfinished"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A drill was killed on {{ $labels.instance }}"
          description: "Its pins prevent failback, and may keep an address on a broken host. `standin status` there has the commands that undo it."
      - alert: StandinMaintenanceForgotten
        expr: max by (job, kind) (standin_problem{kind=~"drained|stopped|paused"}) > 0
        for: 4h
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.job }} has been in maintenance for four hours: {{ $labels.kind }}"
          description: "If the work is done, end the maintenance. `standin status` shows what is still in effect."
      - alert: StandinLogLinesDropped # covers "log_lines_dropped"
        expr: increase(standin_log_lines_dropped_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has dropped log lines"
          description: "Its log is not being read, or cannot be written. Check the journal and the disk."
      - alert: StandinWitnessCannotVote
        expr: standin_witness_vote_counts == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The vote of the Redis witness {{ $labels.instance }} does not count"
          description: "`INFO cluster` on the witness names the cause and the remedy."
      - alert: StandinRedisFailoverAtRisk
        expr: standin_witness_problem{kind=~"too-few-masters|host-majority|zone-majority|no-replica"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "One more loss would stop the Redis Cluster of {{ $labels.instance }}: {{ $labels.kind }}"
          description: "No replica could be elected. `INFO cluster` on the witness names the host and the remedy."
      - alert: StandinWitnessWeakensCluster
        expr: standin_witness_problem{kind=~"full-coverage|replica-migration|stray-replica|settings-unknown"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The Redis witness {{ $labels.instance }} may make its cluster less available: {{ $labels.kind }}"
          description: "`INFO cluster` on the witness names the Redis node and the setting to change."
