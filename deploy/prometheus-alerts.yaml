# Alerts for Prometheus, which must scrape the nodes as the job `quorate` (see prometheus.yaml).
# `quorate status --node ID` names most of these problems, and what to do. docs/monitoring.md has the rest.
#
# Most rules add up how long a problem has lasted, in steps of 15 s: `count_over_time((...)[15m:15s]) > 5 * 4` means
# "for more than 5 of the last 15 minutes". With `for: 5m`, one good or failed scrape would begin the wait anew.
groups:
  - name: quorate-nodes
    rules:
      - record: quorate:process:not_ready
        expr: quorate_ready == 0

      - record: quorate:machine:not_ready
        expr: up{job="quorate"} unless on (job, instance) quorate_ready == 1

      # One long outage, or more short ones than two planned restarts explain.
      # If a restart takes longer than 5 minutes, raise the limits here, and the `5m` in QuorateMembersNotUp.
      - alert: QuorateNodeNotReady
        expr: |
          count_over_time(quorate:process:not_ready[6m:15s]) > 5 * 4 or
          count_over_time(quorate:process:not_ready[30m:15s]) > 10 * 4 and count_over_time(quorate:process:not_ready[10m:15s])
          or on (job, instance) (
            count_over_time(quorate:machine:not_ready[6m:15s]) > 5 * 4 or
            count_over_time(quorate:machine:not_ready[30m:15s]) > 10 * 4 and count_over_time(quorate:machine:not_ready[10m:15s])
          )
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} is not ready, or Prometheus cannot scrape it.'

      - alert: QuorateNodeRestartsOften
        expr: changes(process_start_time_seconds{job="quorate"}[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has restarted {{ $value }} times in the last hour.'
          description: Its log says why it stopped, unless it was killed, such as for lack of memory.

      # During a rolling restart some member is nearly always down, so the time after a stop or a start does not count.
      # It does count if that node has stopped more than three times in an hour: a crash loop must not mute this alert.
      - alert: QuorateMembersNotUp
        expr: |
          count_over_time((
            max without () (quorate_members_down > 0 or quorate_members_suspect > 0)
            unless on (job) (changes(up{job="quorate"}[5m]) > 0 and changes(up{job="quorate"}[1h]) <= 3 * 2)
          )[15m:15s]) > 5 * 4
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} sees other members as down or suspect.'

      # Recorded, because `absent` in a subquery would also count the time before Prometheus started.
      - record: quorate:targets:absent
        expr: absent(up{job="quorate"})

      - alert: QuorateNoTargets
        expr: count_over_time(quorate:targets:absent[15m:15s]) > 5 * 4
        labels: { severity: critical }
        annotations:
          summary: Prometheus has no targets in the job quorate, so it would not notice a node that is down.

      - alert: QuorateProvisionalReads
        expr: count_over_time((quorate_provisional_reads == 1)[10m:15s]) > 1 * 4
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} serves reads from data that may be old.'
          description: It has found no metadata leader since its start.

      - alert: QuorateSlowNodeOrLink
        expr: count_over_time((quorate_findings > 0)[15m:15s]) > 5 * 4
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} reports a node or a link that is slow, or loses messages.'

      - alert: QuorateProcessPaused
        expr: count_over_time((quorate_paused_ratio > 0.2)[15m:15s]) > 5 * 4
        labels: { severity: warning }
        annotations:
          summary: The process of {{ or $labels.node $labels.instance }} is often paused or blocked.

  - name: quorate-replicas
    rules:
      - alert: QuorateCatchingUp
        expr: count_over_time((quorate_catching_up > 0)[20m:15s]) > 10 * 4
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has lost data, and does not serve some partitions yet.'

      - alert: QuorateReplicasDiverged
        expr: count_over_time((quorate_sync_diverged_seconds > 300)[15m:15s]) > 5 * 4
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has differed from another owner for minutes.'

      # At their limit the hints stop growing, and are refused. The ranges bridge pauses in the load.
      - record: quorate:hints:growing
        expr: delta(quorate_hints[10m]) > 0 or increase(quorate_hints_refused_total[10m]) > 0

      # Hints are refused, or have grown for 15 minutes. `irate` and `idelta` compare the last two scrapes, so the alert
      # cannot begin after the growth has ended.
      - alert: QuorateHintsPileUp
        expr: |
          count_over_time((irate(quorate_hints_refused_total[2m]) > 0)[15m:15s]) > 5 * 4 or
          count_over_time((
            (idelta(quorate_hints[2m]) > 0 or irate(quorate_hints_refused_total[2m]) > 0)
            and count_over_time(quorate:hints:growing[15m:15s]) >= 15 * 4
          )[10m:15s])
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} keeps more and more hints, or has no room for them.'
          description: Once quorate_hint_bytes reaches limits.hintBytes, writes that need this node are refused.

      - alert: QuorateRetainedDataFillsDisk
        expr: |
          count_over_time((
            quorate_retained_for_peer_bytes > ignoring (peer) group_left () quorate_disk_free_bytes / 2
          )[15m:15s]) > 5 * 4
        labels: { severity: warning }
        annotations:
          summary: What {{ or $labels.node $labels.instance }} retains for {{ $labels.peer }} nears its free disk space.
          description: Start or replace {{ $labels.peer }}.

  - name: quorate-disks
    rules:
      - alert: QuorateDiskFull
        expr: count_over_time((quorate_disk_full == 1)[10m:15s]) > 1 * 4
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} refuses writes, because its disk is nearly full.'

      - alert: QuorateDiskStalled
        expr: count_over_time((quorate_disk_stalled == 1)[10m:15s]) > 1 * 4
        labels: { severity: critical }
        annotations:
          summary: Writes to the disk of {{ or $labels.node $labels.instance }} take over a second.

      - alert: QuorateDiskSlow
        expr: count_over_time((quorate_flush_seconds > 0.1)[15m:15s]) > 5 * 4
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ or $labels.node $labels.instance }} is slow.

      - alert: QuorateDataDamaged
        expr: |
          count_over_time((
            max without () (quorate_damaged_keys > 0 or quorate_content_corrupt > 0 or quorate_hints_damaged > 0)
          )[15m:15s]) > 5 * 4
        labels: { severity: critical }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has damaged data that it has not been able to repair.'

      # The last part is for losses that a node finds as it starts: no scrape sees its counters grow.
      - alert: QuorateDiskLosesData
        expr: |
          increase(quorate_record_losses_total[1h]) > 0 or increase(quorate_content_mismatches_total[1h]) > 0 or
          count_over_time((
            max without () (quorate_record_losses_total > 0 or quorate_content_mismatches_total > 0)
            and time() - process_start_time_seconds < 3600
          )[10m:15s])
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} has found lost or altered data on its disk in the last hour.'

  - name: quorate-backups
    rules:
      - alert: QuorateFollowerStopped
        expr: max_over_time(quorate_follower_lag_seconds[10m]) > 50
        labels: { severity: warning }
        annotations:
          summary: '{{ or $labels.node $labels.instance }} knows of no recent moment that can be restored from the continuous backup.'

  - name: quorate-clocks
    rules:
      - alert: QuorateClockSkewed
        expr: count_over_time((abs(quorate_clock_lead_seconds) > 0.5)[15m:15s]) > 5 * 4
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ or $labels.node $labels.instance }} differs from that of most nodes. Synchronise it.

      # Fires at once, because the delay shrinks by a second each second.
      - alert: QuorateExpiryDelayed
        expr: quorate_expiry_delay_seconds > 5
        labels: { severity: warning }
        annotations:
          summary: The time of {{ or $labels.node $labels.instance }} was set back.
          description: New values and locks expire {{ $value | humanizeDuration }} later than their ttl says.
