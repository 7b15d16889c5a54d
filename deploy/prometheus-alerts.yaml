# Alerts for Prometheus, which must scrape the nodes as the job `quorate` (see prometheus.yaml).
# `npx quorate status --node ID` names most of these problems, and what to do. docs/monitoring.md has the rest.
groups:
  - name: quorate-nodes
    rules:
      # One rule for both, so that it also fires for a node that fails at every start.
      # Raise `for`, here and in the next rule, if a restart takes longer.
      - alert: QuorateNodeNotReady
        expr: up{job="quorate"} == 0 or quorate_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} is not ready, or Prometheus cannot scrape it.'

      # During a rolling restart some member is nearly always down, so each stop or start begins the wait anew.
      - alert: QuorateMembersNotUp
        expr: quorate_members_down + quorate_members_suspect > 0 unless on (job) changes(up{job="quorate"}[90s]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} sees other members as down or suspect.'

      - alert: QuorateNoTargets
        expr: absent(up{job="quorate"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Prometheus has no targets in the job quorate, so it would not notice a node that is down.

      - alert: QuorateProvisionalReads
        expr: quorate_provisional_reads == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} serves reads from data that may be old.'
          description: It has found no metadata leader since its start.

      - alert: QuorateSlowNodeOrLink
        expr: quorate_findings > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} reports a node or a link that is slow, or loses messages.'

      - alert: QuorateProcessPaused
        expr: quorate_paused_ratio > 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The process of {{ or $labels.node $labels.instance }} is often paused or blocked.

  - name: quorate-replicas
    rules:
      - alert: QuorateCatchingUp
        expr: quorate_catching_up > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has lost data, and does not serve some partitions yet.'

      - alert: QuorateReplicasDiverged
        expr: quorate_sync_diverged_seconds > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has differed from another owner for minutes.'

      # At their limit the hints stop growing, which must not end the alert.
      - alert: QuorateHintsPileUp
        expr: delta(quorate_hints[5m]) > 0 or increase(quorate_hints_refused_total[5m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} keeps more and more hints, or has no room for them.'
          description: Once quorate_hint_bytes reaches limits.hintBytes, writes that need this node are refused.

      - alert: QuorateRetainedDataFillsDisk
        expr: quorate_retained_for_peer_bytes > ignoring (peer) group_left () quorate_disk_free_bytes / 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: What {{ or $labels.node $labels.instance }} retains for {{ $labels.peer }} nears its free disk space.
          description: Start or replace {{ $labels.peer }}.

  - name: quorate-disks
    rules:
      - alert: QuorateDiskFull
        expr: quorate_disk_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} refuses writes, because its disk is nearly full.'

      - alert: QuorateDiskStalled
        expr: quorate_disk_stalled == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Writes to the disk of {{ or $labels.node $labels.instance }} take over a second.

      - alert: QuorateDiskSlow
        expr: quorate_flush_seconds > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ or $labels.node $labels.instance }} is slow.

      - alert: QuorateDataDamaged
        expr: quorate_damaged_keys + quorate_content_corrupt + quorate_hints_damaged > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has damaged data that it has not been able to repair.'

      # The second part is for losses that a node finds as it starts: no scrape sees its counters grow.
      - alert: QuorateDiskLosesData
        expr: |
          increase(quorate_record_losses_total[1h]) + increase(quorate_content_mismatches_total[1h]) > 0 or
          (quorate_record_losses_total + quorate_content_mismatches_total > 0
            and time() - process_start_time_seconds < 3600)
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has found lost or altered data on its disk in the last hour.'

  - name: quorate-clocks
    rules:
      - alert: QuorateClockSkewed
        expr: abs(quorate_clock_lead_seconds) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ or $labels.node $labels.instance }} differs from that of most nodes. Synchronise it.

      # No `for`, because the delay shrinks by a second each second.
      - alert: QuorateExpiryDelayed
        expr: quorate_expiry_delay_seconds > 5
        labels: { severity: warning }
        annotations:
          summary: The time of {{ or $labels.node $labels.instance }} was set back.
          description: New values and locks expire {{ $value | humanizeDuration }} later than their ttl says.
