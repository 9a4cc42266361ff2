# Alerts. Act on "critical" at once, on "warning" the same day.
#   promtool check rules deploy/prometheus/alerts.yml
#   promtool test rules deploy/prometheus/alerts.test.yml
groups:
  - name: cairn
    rules:
      - alert: CairnNodeGone
        expr: up{job="cairn"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not answer. If another node fails, the cluster may stop serving.'

      - alert: CairnNoLeader
        expr: cairn_groups_without_leader > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} knows no leader for {{ $value }} of the partitions, so reads and writes fail there. Look for nodes that are down or cannot be reached.'

      - alert: CairnNotReady
        expr: cairn_ready == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} runs but is not ready. GET /readyz?verbose says why.'

      - alert: CairnWritesRefused
        expr: cairn_writes_refused > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} refuses writes: {{ $labels.reason }}.'

      - alert: CairnDamageNotRepaired
        expr: sum by (instance) (cairn_damaged_replicas) > 0 unless on (instance) increase(cairn_repaired_replicas_total[5m]) > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has {{ $value }} damaged replicas, and their repair makes no progress. Run `cairn cluster status`.'

      # A repair may end between two scrapes. Damage that is found at a start is counted before the first scrape.
      - alert: CairnTableDamaged
        expr: |
          cairn_damaged_tables > 0
            or increase(cairn_damaged_tables_found_total[6h]) > 0
            or (cairn_damaged_tables_found_total > 0 and time() - process_start_time_seconds < 6 * 3600)
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has found a damaged table. Check its disk, even if the repair has finished.'

      - alert: CairnMetadataDamaged
        expr: increase(cairn_damaged_metadata_found_total[6h]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has found a damaged manifest or another metadata file. Check its log and its disk.'

      - alert: CairnScrubOverdue
        expr: |
          time() - cairn_tables_verified_timestamp_seconds > 21 * 86400
            unless (cairn_tables_verified_timestamp_seconds == 0 and time() - process_start_time_seconds < 21 * 86400)
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has not verified all its tables for three weeks. Run `cairn node verify`.'

      - alert: CairnNodeSlow
        expr: max by (instance) (cairn_node_slow) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has a full disk, or is much slower than its peers. `cairn cluster status` shows the cause.'

      - alert: CairnCertificateExpires
        expr: (cairn_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has a certificate or a CA that expires within 14 days. Its log names the file.'

      # Only the nodes on which a token is in use report its expiry.
      - alert: CairnTokenExpiresSoon
        expr: min by (cluster_id) (cairn_token_expiry_timestamp_seconds unless cairn_tokens_expiring == 0) - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A token that is in use in cluster {{ $labels.cluster_id }} expires in {{ $value | humanizeDuration }}. Find it with `cairn token list`.'

      - alert: CairnDiskFillsUp
        expr: cairn_disk_bytes{kind="free"} / ignoring(kind) cairn_disk_bytes{kind="size"} < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left. Compactions need free space.'

      - alert: CairnFollowerBehind
        expr: max by (instance, node) (cairn_group_follower_lag_entries) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.node }} is {{ $value }} entries behind {{ $labels.instance }}. If another node fails, writes wait until it has caught up.'

      - alert: CairnFlushesBehind
        expr: cairn_memtables_frozen >= 2
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} gets writes faster than it can flush them, so it slows them down. Look at its disk and CPU.'

      - alert: CairnCompactionsBehind
        expr: cairn_compaction_backlog_tables >= 12
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has a compaction backlog of {{ $value | humanize }} tables, and is throttling writes.'

      - alert: CairnSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(cairn_log_write_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The p99 latency of synced log writes is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'

      - alert: CairnLoopDelay
        expr: cairn_event_loop_delay_seconds{quantile="0.99"} > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Requests wait {{ $value | humanizeDuration }} for the main thread of {{ $labels.instance }}. It needs more CPU, or a request is too large.'

      - alert: CairnPeerNotReached
        expr: cairn_peer_up == 0 and on (instance) up{job="cairn"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot reach {{ $labels.node }}.'

      # The delay leaves time to replace a node.
      - alert: CairnRedundancyLost
        expr: cairn_missing_copies > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports that data lacks {{ $value }} of its copies. The next failure or restart of a node may stop reads and writes. Run `cairn cluster status`. If the cluster is meant to be smaller, run `cairn cluster accept-copies`.'

      # A node that is cut off takes all other zones for lost, so the median of the nodes counts.
      - alert: CairnZoneDown
        expr: quantile by (cluster_id, zone) (0.5, cairn_zone_nodes{state="up"}) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'No node of zone {{ $labels.zone }} of cluster {{ $labels.cluster_id }} answers. `cairn cluster status` says whether another zone may fail.'

      # It waits longer than a restart of a node takes.
      - alert: CairnZoneMustNotFail
        expr: max by (cluster_id, zone) (cairn_zone_may_fail) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster_id }} would not survive the loss of zone {{ $labels.zone }}. `cairn doctor --management HOST:8081` says why.'

      - alert: CairnSplitNeedsSpace
        expr: cairn_split_needed_disk_bytes / ignoring(kind) cairn_disk_bytes{kind="free"} > 0.6
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'A split needs {{ $value | humanizePercentage }} of the free disk space of {{ $labels.instance }}. If the data will grow, add nodes or split while it fits.'

      # A node that is cut off may not know of the split, so the median of the nodes counts. A long copy is all right.
      - alert: CairnSplitStuck
        expr: |
          quantile by (cluster_id) (0.5, cairn_split_age_seconds) > 3600
            unless (sum by (cluster_id) (changes(cairn_split_bytes{kind="copied"}[15m])) > 0
              unless sum by (cluster_id) (increase(cairn_split_aborted_attempts_total[1h])) > 4)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The split of cluster {{ $labels.cluster_id }} was requested {{ $value | humanizeDuration }} ago, and makes no progress. `cairn cluster split` says why.'

      # Messages to a node that is down are dropped too. CairnPeerNotReached reports that.
      - alert: CairnMessagesDropped
        expr: rate(cairn_peer_dropped_messages_total[5m]) > 1 and on (instance) min by (instance) (min_over_time(cairn_peer_up[5m])) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} drops {{ $value | humanize }} messages a second to other nodes. The network or one of the nodes is too slow.'

      # Compares with the clock of Prometheus. The delay of a scrape adds to the difference.
      - alert: CairnClockOff
        expr: abs(cairn_clock_seconds - timestamp(cairn_clock_seconds)) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off, so keys expire at the wrong time. Check NTP.'

      - alert: CairnClockSetBack
        expr: cairn_clock_offset_seconds > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The revisions of {{ $labels.instance }} are {{ $value | humanizeDuration }} ahead of the wall clock, which was set back. Check NTP.'

      # The error alerts include partial failures, whose label `protocol` lets `or` keep the series of both sides.
      # A stream can break long after it was counted as a request, so the ratio needs an upper bound.
      - alert: CairnErrors
        expr: |
          clamp_max(sum by (instance) (
            rate(cairn_http_requests_total{status=~"5..",route!="management"}[5m])
              or rate(cairn_partial_failures_total{protocol="http"}[5m])
          ) / sum by (instance) (rate(cairn_http_requests_total{route!="management"}[5m])), 1) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} answers {{ $value | humanizePercentage }} of its HTTP requests with a server error.'

      # These codes have a 5xx status over HTTP. `shutting_down` is left out, because a planned restart causes it.
      - alert: CairnBinaryErrors
        expr: |
          clamp_max(sum by (instance) (
            rate(cairn_tcp_requests_total{code=~"internal|disk_.*|corruption|key_locked|overloaded|unavailable|not_leader|not_ready|deadline_exceeded"}[5m])
              or rate(cairn_partial_failures_total{protocol="tcp"}[5m])
          ) / sum by (instance) (rate(cairn_tcp_requests_total[5m])), 1) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} answers {{ $value | humanizePercentage }} of its requests over the binary protocol with a server error.'

      - alert: CairnEtcdErrors
        expr: |
          clamp_max(sum by (instance) (
            rate(cairn_etcd_requests_total{code=~"internal|disk_.*|corruption|key_locked|overloaded|unavailable|not_leader|not_ready|deadline_exceeded"}[5m])
              or rate(cairn_partial_failures_total{protocol="etcd"}[5m])
          ) / sum by (instance) (rate(cairn_etcd_requests_total[5m])), 1) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} answers {{ $value | humanizePercentage }} of its calls of the etcd API with a server error.'

      # Only the node that keeps the backup knows how far it reaches. The first copy may take a while.
      - alert: CairnBackupBehind
        expr: |
          max by (cluster_id) (cairn_backup_enabled) == 1
            unless (time() - max by (cluster_id) (cairn_backup_restorable_timestamp_seconds) < 120)
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'The backup of cluster {{ $labels.cluster_id }} lacks recent writes. `cairn backup status` says why.'

      # Every node reports lag and state of a feed, so these alerts outlast a takeover. A node that is
      # cut off has an old checkpoint and an old state, so the lowest value counts.
      - alert: CairnFeedBehind
        expr: |
          min by (cluster_id, feed) (cairn_feed_lag_seconds) > 300
            unless on (cluster_id, feed) min by (cluster_id, feed, state) (cairn_feed_state{state=~"paused|lost"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The feed {{ $labels.feed }} of cluster {{ $labels.cluster_id }} is {{ $value | humanizeDuration }} behind. `cairn feed show {{ $labels.feed }}` says why.'

      # An error has paused the feed, or a user has for more than an hour.
      - alert: CairnFeedPaused
        expr: |
          min by (cluster_id, feed) (cairn_feed_state{state="paused"}) == 1
            and (max by (cluster_id, feed) (cairn_feed_failing) == 1 or min by (cluster_id, feed) (cairn_feed_lag_seconds) > 3600)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The feed {{ $labels.feed }} of cluster {{ $labels.cluster_id }} is paused, and the nodes keep old versions for it. Resume or delete it.'

      - alert: CairnFeedLost
        expr: max by (cluster_id, feed) (cairn_feed_state{state="lost"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The sink of the feed {{ $labels.feed }} of cluster {{ $labels.cluster_id }} lacks changes whose history is gone. The feed delivers nothing until it is resumed.'

      # Each node answers stale reads by itself, and edges may share a cluster id, so these go by instance.
      # A first copy has no lag yet. A mirror that has started offline may not know its lag.
      - alert: CairnMirrorBehind
        expr: |
          max by (instance) (cairn_mirror_lag_seconds > 60 or cairn_mirror_state{state="offline"} == 1)
            unless on (instance) cairn_mirror_state{state="diverged"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is more than a minute behind its source, or does not reach it. `cairn mirror status` says why.'

      - alert: CairnMirrorDiverged
        expr: max by (instance) (cairn_mirror_state{state="diverged"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has diverged from its source, and has stopped replicating. Save the writes that only it has, and start it with an empty data directory.'

      # A source that can be reached is fenced within seconds.
      - alert: CairnFormerSourceUnfenced
        expr: max by (cluster_id) (cairn_mirror_unfenced_source) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster_id }} was promoted by force, and has not demoted the old source. Both may take writes: keep clients away from the old one.'

      # A node of the source that is cut off has an old revision of the standby, so the lowest lag counts.
      - alert: CairnStandbyBehind
        expr: min by (cluster_id, standby) (cairn_standby_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The standby {{ $labels.standby }} of cluster {{ $labels.cluster_id }} is {{ $value | humanizeDuration }} behind. A forced promotion would lose the writes of that time.'

      # The pause between starts grows to 30 s, and a plugin that fails at once is `running` for moments. So its
      # restarts count too.
      - alert: CairnPluginFailing
        expr: |
          sum by (instance, plugin) (increase(cairn_plugin_restarts_total[10m])) > 3
            or sum by (instance, plugin) (cairn_plugin_state{state="running"}) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The plugin {{ $labels.plugin }} on {{ $labels.instance }} is down, or keeps restarting. `cairn plugin list` says why.'

      # This fires before the default history of 10 minutes is gone. A node that is cut off has an old checkpoint, so
      # the lowest lag counts. A trigger has no lag before its first checkpoint, so its errors count until then.
      - alert: CairnTriggerBehind
        expr: |
          min by (cluster_id, plugin, trigger) (cairn_trigger_lag_seconds) > 120
            or (max by (cluster_id, plugin, trigger) (cairn_trigger_failing) == 1
              unless max by (cluster_id, plugin, trigger) (cairn_trigger_lag_seconds))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The trigger {{ $labels.trigger }} of the plugin {{ $labels.plugin }} in cluster {{ $labels.cluster_id }} is more than 2 minutes behind, or fails in its first run. `cairn plugin list` says why.'
