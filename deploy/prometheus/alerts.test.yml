# promtool test rules deploy/prometheus/alerts.test.yml
rule_files:
  - alerts.yml
evaluation_interval: 15s

tests:
  # A healthy node and a stopping one: nothing fires.
  - interval: 15s
    input_series:
      - { series: 'up{job="cairn",instance="n1:8081"}', values: '1x80' }
      - { series: 'cairn_ready{instance="n1:8081"}', values: '1x40 0 0 1x38' }
      - { series: 'cairn_groups_without_leader{instance="n1:8081"}', values: '0x40 3 0x39' }
      - { series: 'cairn_disk_bytes{instance="n1:8081",kind="free"}', values: '50x80' }
      - { series: 'cairn_disk_bytes{instance="n1:8081",kind="size"}', values: '100x80' }
      - { series: 'cairn_group_follower_lag_entries{instance="n1:8081",partition="1",node="n2"}', values: '20x80' }
      - { series: 'cairn_memtables_frozen{instance="n1:8081"}', values: '1x80' }
      - { series: 'cairn_compaction_backlog_tables{instance="n1:8081"}', values: '4x80' }
      - { series: 'cairn_log_write_duration_seconds_bucket{instance="n1:8081",le="0.001"}', values: '0+100x80' }
      - { series: 'cairn_log_write_duration_seconds_bucket{instance="n1:8081",le="+Inf"}', values: '0+100x80' }
      - { series: 'cairn_event_loop_delay_seconds{instance="n1:8081",quantile="0.99"}', values: '0.005x80' }
      - { series: 'cairn_peer_up{instance="n1:8081",node="n2"}', values: '1x80' }
      - { series: 'cairn_peer_dropped_messages_total{instance="n1:8081"}', values: '0x80' }
      - { series: 'cairn_clock_seconds{instance="n1:8081"}', values: '0+15x80' }
      - { series: 'cairn_clock_offset_seconds{instance="n1:8081"}', values: '0x80' }
      - { series: 'cairn_backup_enabled{instance="n1:8081",cluster_id="c1"}', values: '1x80' }
      - { series: 'cairn_backup_restorable_timestamp_seconds{instance="n1:8081",cluster_id="c1"}', values: '0+15x80' }
      - { series: 'cairn_http_requests_total{instance="n1:8081",route="get",status="200"}', values: '0+1000x80' }
      - { series: 'cairn_http_requests_total{instance="n1:8081",route="get",status="503"}', values: '0+1x80' }
      - { series: 'cairn_http_requests_total{instance="n1:8081",route="management",status="503"}', values: '0+900x80' }
      - { series: 'cairn_etcd_requests_total{instance="n1:8081",kind="txn",code="ok"}', values: '0+1000x80' }
      - { series: 'cairn_etcd_requests_total{instance="n1:8081",kind="txn",code="forbidden"}', values: '0+900x80' }
      - { series: 'cairn_tcp_requests_total{instance="n1:8081",kind="get",code="ok"}', values: '0+1000x80' }
      - { series: 'cairn_tcp_requests_total{instance="n1:8081",code="shutting_down"}', values: '0x39 0+900x3' }
      - { series: 'cairn_etcd_requests_total{instance="n1:8081",code="shutting_down"}', values: '0x39 0+900x3' }
      - {
          series: 'cairn_tcp_requests_total{instance="n1:8081",kind="put",code="precondition_failed"}',
          values: '0+900x80',
        }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"}) or vector(0)
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: sum(count_over_time(ALERTS{alertstate="firing"}[20m])) or vector(0)
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 0 }]

  # A split that waits for a node, and one whose switch keeps failing, are stuck. A long copy is not.
  - interval: 1m
    input_series:
      - { series: 'cairn_split_age_seconds{instance="w1",cluster_id="waiting"}', values: '0+60x80' }
      - { series: 'cairn_split_age_seconds{instance="w2",cluster_id="waiting"}', values: '0+60x80' }
      - { series: 'cairn_split_age_seconds{instance="cut-off",cluster_id="waiting"}', values: '0x80' }
      - { series: 'cairn_split_bytes{instance="w1",cluster_id="waiting",kind="copied"}', values: '0x80' }
      - { series: 'cairn_split_age_seconds{instance="c1",cluster_id="copying"}', values: '0+60x80' }
      - { series: 'cairn_split_bytes{instance="c1",cluster_id="copying",kind="copied"}', values: '0+1000x80' }
      - { series: 'cairn_split_aborted_attempts_total{instance="c1",cluster_id="copying"}', values: '0x40 1x39' }
      - { series: 'cairn_split_age_seconds{instance="a1",cluster_id="aborting"}', values: '0+60x80' }
      - { series: 'cairn_split_bytes{instance="a1",cluster_id="aborting",kind="copied"}', values: '0+1000x80' }
      - { series: 'cairn_split_aborted_attempts_total{instance="a1",cluster_id="aborting"}', values: '0+1x80' }
      - { series: 'cairn_split_age_seconds{instance="d1",cluster_id="done"}', values: '0+60x20 0x59' }
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"}) or vector(0)
        eval_time: 1h
        exp_samples: [{ labels: '{}', value: 0 }]
      - expr: count by (alertname, cluster_id) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="CairnSplitStuck",cluster_id="waiting"}', value: 1 }
          - { labels: '{alertname="CairnSplitStuck",cluster_id="aborting"}', value: 1 }

  # The warning about the space for a split comes while the split still fits.
  - interval: 1m
    input_series:
      - { series: 'cairn_split_needed_disk_bytes{instance="tight"}', values: '40x20' }
      - { series: 'cairn_disk_bytes{instance="tight",kind="free"}', values: '60x20' }
      - { series: 'cairn_split_needed_disk_bytes{instance="roomy"}', values: '30x20' }
      - { series: 'cairn_disk_bytes{instance="roomy",kind="free"}', values: '70x20' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="CairnSplitNeedsSpace",instance="tight"}', value: 1 }]

  # Damage, slow nodes and certificates. A repair that makes progress is not critical.
  - interval: 1m
    input_series:
      - { series: 'cairn_damaged_replicas{instance="stuck",state="waiting"}', values: '2x80' }
      - { series: 'cairn_repaired_replicas_total{instance="stuck"}', values: '0x80' }
      - { series: 'cairn_damaged_replicas{instance="busy",state="repairing"}', values: '90-1x80' }
      - { series: 'cairn_repaired_replicas_total{instance="busy"}', values: '0+1x80' }
      - { series: 'cairn_damaged_tables_found_total{instance="repaired"}', values: '0x10 1x70' }
      - { series: 'cairn_damaged_metadata_found_total{instance="repaired"}', values: '0x10 1x70' }
      - { series: 'cairn_damaged_tables_found_total{instance="started"}', values: '1x80' }
      - { series: 'process_start_time_seconds{instance="started"}', values: '0x80' }
      - { series: 'cairn_tables_verified_timestamp_seconds{instance="started"}', values: '0x80' }
      - { series: 'cairn_tables_verified_timestamp_seconds{instance="overdue"}', values: '-2000000x80' }
      - { series: 'cairn_node_slow{instance="slow",cause="log"}', values: '1x80' }
      - { series: 'cairn_certificate_expiry_timestamp_seconds{instance="started"}', values: '0x80' }
      - { series: 'cairn_certificate_expiry_timestamp_seconds{instance="expiring"}', values: '259200x80' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - { labels: '{alertname="CairnDamageNotRepaired",instance="stuck"}', value: 1 }
          - { labels: '{alertname="CairnTableDamaged",instance="repaired"}', value: 1 }
          - { labels: '{alertname="CairnTableDamaged",instance="started"}', value: 1 }
          - { labels: '{alertname="CairnMetadataDamaged",instance="repaired"}', value: 1 }
          - { labels: '{alertname="CairnScrubOverdue",instance="overdue"}', value: 1 }
          - { labels: '{alertname="CairnNodeSlow",instance="slow"}', value: 1 }
          - { labels: '{alertname="CairnCertificateExpires",instance="expiring"}', value: 1 }

  # Zone c is cut off. Its node n3 is still scraped, and takes zone a for lost.
  - interval: 15s
    input_series:
      - { series: 'cairn_zone_nodes{instance="n1:8081",cluster_id="c1",zone="a",state="up"}', values: '1x80' }
      - { series: 'cairn_zone_nodes{instance="n2:8081",cluster_id="c1",zone="a",state="up"}', values: '1x80' }
      - { series: 'cairn_zone_nodes{instance="n3:8081",cluster_id="c1",zone="a",state="up"}', values: '0x80' }
      - { series: 'cairn_zone_nodes{instance="n1:8081",cluster_id="c1",zone="c",state="up"}', values: '0x80' }
      - { series: 'cairn_zone_nodes{instance="n2:8081",cluster_id="c1",zone="c",state="up"}', values: '0x80' }
      - { series: 'cairn_zone_nodes{instance="n3:8081",cluster_id="c1",zone="c",state="up"}', values: '1x80' }
      - { series: 'cairn_zone_may_fail{instance="n1:8081",cluster_id="c1",zone="a"}', values: '0x80' }
      - { series: 'cairn_zone_may_fail{instance="n3:8081",cluster_id="c1",zone="a"}', values: '0x80' }
      - { series: 'cairn_zone_may_fail{instance="n1:8081",cluster_id="c1",zone="c"}', values: '1x80' }
      - { series: 'cairn_zone_may_fail{instance="n3:8081",cluster_id="c1",zone="c"}', values: '0x80' }
    promql_expr_test:
      - expr: count by (alertname, zone) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="CairnZoneDown",zone="c"}', value: 1 }]
      - expr: count by (alertname, zone) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="CairnZoneDown",zone="c"}', value: 1 }
          - { labels: '{alertname="CairnZoneMustNotFail",zone="a"}', value: 1 }

  # Feeds. n1 delivers and ends after 12 minutes; n3 is cut off, and knows only old checkpoints.
  - interval: 15s
    input_series:
      - { series: 'cairn_feed_lag_seconds{instance="n1",cluster_id="c1",feed="slow"}', values: '0+15x48 stale' }
      - { series: 'cairn_feed_lag_seconds{instance="n2",cluster_id="c1",feed="slow"}', values: '0+15x80' }
      - { series: 'cairn_feed_state{instance="n3",cluster_id="c1",feed="slow",state="paused"}', values: '1x80' }
      - { series: 'cairn_feed_state{instance="n2",cluster_id="c1",feed="slow",state="paused"}', values: '0x80' }
      - { series: 'cairn_feed_lag_seconds{instance="n2",cluster_id="c1",feed="fine"}', values: '1x80' }
      - { series: 'cairn_feed_lag_seconds{instance="n3",cluster_id="c1",feed="fine"}', values: '0+15x80' }
      - { series: 'cairn_feed_lag_seconds{instance="n2",cluster_id="c1",feed="rest"}', values: '0+15x80' }
      - { series: 'cairn_feed_state{instance="n2",cluster_id="c1",feed="rest",state="paused"}', values: '1x80' }
      - { series: 'cairn_feed_failing{instance="n2",cluster_id="c1",feed="rest"}', values: '0x80' }
      - { series: 'cairn_feed_lag_seconds{instance="n2",cluster_id="c1",feed="old"}', values: '3600+15x80' }
      - { series: 'cairn_feed_state{instance="n2",cluster_id="c1",feed="old",state="paused"}', values: '1x80' }
      - { series: 'cairn_feed_lag_seconds{instance="n2",cluster_id="c1",feed="gone"}', values: '0+15x80' }
      - { series: 'cairn_feed_state{instance="n2",cluster_id="c1",feed="gone",state="paused"}', values: '1x80' }
      - { series: 'cairn_feed_failing{instance="n2",cluster_id="c1",feed="gone"}', values: '1x80' }
      - { series: 'cairn_feed_lag_seconds{instance="n2",cluster_id="c1",feed="lost"}', values: '90000x80' }
      - { series: 'cairn_feed_state{instance="n2",cluster_id="c1",feed="lost",state="lost"}', values: '1x80' }
    promql_expr_test:
      - expr: count by (alertname, feed) (ALERTS{alertstate="firing"})
        eval_time: 13m
        exp_samples:
          - { labels: '{alertname="CairnFeedBehind",feed="slow"}', value: 1 }
          - { labels: '{alertname="CairnFeedPaused",feed="old"}', value: 1 }
          - { labels: '{alertname="CairnFeedPaused",feed="gone"}', value: 1 }
          - { labels: '{alertname="CairnFeedLost",feed="lost"}', value: 1 }

  # A short outage, a first copy, and the old lag at a node of the source that is cut off fire nothing.
  - interval: 15s
    input_series:
      - { series: 'cairn_mirror_lag_seconds{instance="fine"}', values: '1x80' }
      - { series: 'cairn_mirror_state{instance="fine",state="offline"}', values: '0x80' }
      - { series: 'cairn_mirror_state{instance="fine",state="diverged"}', values: '0x80' }
      - { series: 'cairn_mirror_lag_seconds{instance="blip"}', values: '1x20 0+15x12 1x46' }
      - { series: 'cairn_mirror_state{instance="blip",state="offline"}', values: '0x20 1x12 0x46' }
      - { series: 'cairn_mirror_state{instance="new",state="copying"}', values: '1x80' }
      - { series: 'cairn_mirror_lag_seconds{instance="slow"}', values: '0+10x80' }
      - { series: 'cairn_mirror_state{instance="restarted",state="offline"}', values: '1x80' }
      - { series: 'cairn_mirror_lag_seconds{instance="apart"}', values: '0+15x80' }
      - { series: 'cairn_mirror_state{instance="apart",state="diverged"}', values: '1x80' }
      - { series: 'cairn_standby_lag_seconds{instance="n1",cluster_id="c1",standby="near"}', values: '1x80' }
      - { series: 'cairn_standby_lag_seconds{instance="n2",cluster_id="c1",standby="near"}', values: '0+15x80' }
      - { series: 'cairn_standby_lag_seconds{instance="n1",cluster_id="c1",standby="gone"}', values: '0+15x80' }
      - { series: 'cairn_mirror_unfenced_source{instance="n1",cluster_id="quick"}', values: '0x20 1x2 0x56' }
      - { series: 'cairn_mirror_unfenced_source{instance="n1",cluster_id="split"}', values: '0x20 1x59' }
      - { series: 'cairn_mirror_unfenced_source{instance="n2",cluster_id="split"}', values: '0x80' }
    promql_expr_test:
      - expr: count by (alertname, instance, standby) (count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="CairnMirrorBehind",instance="slow"}', value: 1 }
          - { labels: '{alertname="CairnMirrorBehind",instance="restarted"}', value: 1 }
          - { labels: '{alertname="CairnMirrorDiverged",instance="apart"}', value: 1 }
          - { labels: '{alertname="CairnStandbyBehind",standby="gone"}', value: 1 }
          - { labels: '{alertname="CairnFormerSourceUnfenced"}', value: 1 }

  # A plugin that ends once, and a trigger whose old checkpoint is that of a node that is cut off, fire nothing.
  - interval: 15s
    input_series:
      - { series: 'cairn_plugin_state{instance="n1:8081",plugin="once",state="running"}', values: '1x20 0 1x58' }
      - { series: 'cairn_plugin_restarts_total{instance="n1:8081",plugin="once"}', values: '0x20 1x59' }
      - { series: 'cairn_plugin_state{instance="n1:8081",plugin="loop",state="running"}', values: '1x80' }
      - { series: 'cairn_plugin_restarts_total{instance="n1:8081",plugin="loop"}', values: '0+1x80' }
      - { series: 'cairn_plugin_state{instance="n1:8081",plugin="stuck",state="running"}', values: '0x80' }
      - { series: 'cairn_plugin_restarts_total{instance="n1:8081",plugin="stuck"}', values: '0x80' }
      - { series: 'cairn_trigger_lag_seconds{instance="n1",cluster_id="c1",plugin="p",trigger="fine"}', values: '2x80' }
      - {
          series: 'cairn_trigger_lag_seconds{instance="n2",cluster_id="c1",plugin="p",trigger="fine"}',
          values: '0+15x80',
        }
      - { series: 'cairn_trigger_failing{instance="n2",cluster_id="c1",plugin="p",trigger="fine"}', values: '1x80' }
      - {
          series: 'cairn_trigger_lag_seconds{instance="n1",cluster_id="c1",plugin="p",trigger="slow"}',
          values: '0+15x80',
        }
      - { series: 'cairn_trigger_failing{instance="n1",cluster_id="c1",plugin="p",trigger="new"}', values: '1x80' }
      - { series: 'cairn_trigger_failing{instance="n1",cluster_id="c1",plugin="p",trigger="busy"}', values: '0x80' }
    promql_expr_test:
      - expr: count by (alertname, plugin, trigger) (count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="CairnPluginFailing",plugin="loop"}', value: 1 }
          - { labels: '{alertname="CairnPluginFailing",plugin="stuck"}', value: 1 }
          - { labels: '{alertname="CairnTriggerBehind",plugin="p",trigger="slow"}', value: 1 }
          - { labels: '{alertname="CairnTriggerBehind",plugin="p",trigger="new"}', value: 1 }
      - expr: count(ALERTS{alertstate="firing",trigger="slow"})
        eval_time: 5m
        exp_samples: [{ labels: '{}', value: 1 }]

  # Each other rule fires.
  - interval: 15s
    input_series:
      - { series: 'up{job="cairn",instance="n1:8081"}', values: '1x80' }
      - { series: 'up{job="cairn",instance="n3:8081"}', values: '0x80' }
      - { series: 'cairn_ready{instance="n1:8081"}', values: '0x80' }
      - { series: 'cairn_groups_without_leader{instance="n1:8081"}', values: '3x80' }
      - { series: 'cairn_writes_refused{instance="n1:8081",reason="disk_full"}', values: '1x80' }
      - { series: 'cairn_disk_bytes{instance="n1:8081",kind="free"}', values: '10x80' }
      - { series: 'cairn_disk_bytes{instance="n1:8081",kind="size"}', values: '100x80' }
      - { series: 'cairn_group_follower_lag_entries{instance="n1:8081",partition="1",node="n2"}', values: '20000x80' }
      - { series: 'cairn_memtables_frozen{instance="n1:8081"}', values: '2x80' }
      - { series: 'cairn_compaction_backlog_tables{instance="n1:8081"}', values: '13x80' }
      - { series: 'cairn_log_write_duration_seconds_bucket{instance="n1:8081",le="0.128"}', values: '0+10x80' }
      - { series: 'cairn_log_write_duration_seconds_bucket{instance="n1:8081",le="0.256"}', values: '0+100x80' }
      - { series: 'cairn_log_write_duration_seconds_bucket{instance="n1:8081",le="+Inf"}', values: '0+100x80' }
      - { series: 'cairn_event_loop_delay_seconds{instance="n1:8081",quantile="0.99"}', values: '0.5x80' }
      - { series: 'cairn_peer_up{instance="n1:8081",node="n3"}', values: '0x80' }
      - { series: 'cairn_peer_up{instance="n2:8081",node="n1"}', values: '1x80' }
      - { series: 'cairn_peer_dropped_messages_total{instance="n2:8081"}', values: '0+100x80' }
      - { series: 'cairn_peer_dropped_messages_total{instance="n1:8081"}', values: '0+100x80' }
      - { series: 'cairn_clock_seconds{instance="n1:8081"}', values: '30+15x80' }
      - { series: 'cairn_clock_offset_seconds{instance="n1:8081"}', values: '28800-1x80' }
      - { series: 'cairn_backup_enabled{instance="n1:8081",cluster_id="c1"}', values: '1x80' }
      - { series: 'cairn_backup_restorable_timestamp_seconds{instance="n1:8081",cluster_id="c1"}', values: '5x80' }
      # The backup of another cluster is all right.
      - { series: 'cairn_backup_enabled{instance="m1:8081",cluster_id="c2"}', values: '1x80' }
      - { series: 'cairn_backup_restorable_timestamp_seconds{instance="m1:8081",cluster_id="c2"}', values: '0+15x80' }
      - { series: 'cairn_http_requests_total{instance="n1:8081",route="get",status="200"}', values: '0+90x80' }
      - { series: 'cairn_http_requests_total{instance="n1:8081",route="get",status="503"}', values: '0+10x80' }
      - { series: 'cairn_etcd_requests_total{instance="n1:8081",kind="txn",code="ok"}', values: '0+90x80' }
      - { series: 'cairn_etcd_requests_total{instance="n1:8081",kind="txn",code="unavailable"}', values: '0+10x80' }
      - { series: 'cairn_tcp_requests_total{instance="n1:8081",kind="get",code="ok"}', values: '0+90x80' }
      - { series: 'cairn_tcp_requests_total{instance="n1:8081",kind="put",code="unavailable"}', values: '0+10x80' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="CairnNodeGone",instance="n3:8081"}', value: 1 }
          - { labels: '{alertname="CairnNoLeader",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnNotReady",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnWritesRefused",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnDiskFillsUp",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnFollowerBehind",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnFlushesBehind",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnCompactionsBehind",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnSlowDisk",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnLoopDelay",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnPeerNotReached",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnMessagesDropped",instance="n2:8081"}', value: 1 }
          - { labels: '{alertname="CairnClockOff",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnClockSetBack",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnBackupBehind"}', value: 1 }
          - { labels: '{alertname="CairnErrors",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnBinaryErrors",instance="n1:8081"}', value: 1 }
          - { labels: '{alertname="CairnEtcdErrors",instance="n1:8081"}', value: 1 }

  # Partial failures fire the alert of their protocol, alone or added to other errors. One broken stream does not.
  - interval: 15s
    input_series:
      - { series: 'cairn_http_requests_total{instance="alone",route="batch",status="409"}', values: '0+10x80' }
      - { series: 'cairn_partial_failures_total{instance="alone",protocol="http"}', values: '0+10x80' }
      - { series: 'cairn_tcp_requests_total{instance="alone",kind="get",code="ok"}', values: '0+10x80' }
      - { series: 'cairn_tcp_requests_total{instance="sum",kind="batch",code="ok"}', values: '0+1000x80' }
      - { series: 'cairn_tcp_requests_total{instance="sum",kind="batch",code="key_locked"}', values: '0+6x80' }
      - series: 'cairn_partial_failures_total{instance="sum",protocol="tcp",kind="batch",code="key_locked"}'
        values: '0+6x80'
      - { series: 'cairn_etcd_requests_total{instance="streams",kind="watch",code="ok"}', values: '500x80' }
      - { series: 'cairn_partial_failures_total{instance="streams",protocol="etcd"}', values: '0+1x80' }
      - { series: 'cairn_etcd_requests_total{instance="once",kind="watch",code="ok"}', values: '500x80' }
      - { series: 'cairn_partial_failures_total{instance="once",protocol="etcd"}', values: '1x20 2x59' }
    promql_expr_test:
      - expr: count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="CairnErrors",instance="alone"}', value: 1 }
          - { labels: '{alertname="CairnBinaryErrors",instance="sum"}', value: 1 }
          - { labels: '{alertname="CairnEtcdErrors",instance="streams"}', value: 1 }

  # Copies that stay missing fire an alert, and so does the earliest token of a cluster that expires soon.
  - interval: 1m
    input_series:
      - { series: 'cairn_missing_copies{instance="drained"}', values: '1x20' }
      - { series: 'cairn_missing_copies{instance="replaced"}', values: '1x5 0x14' }
      - { series: 'cairn_token_expiry_timestamp_seconds{instance="a1",cluster_id="soon"}', values: '1200000x20' }
      - { series: 'cairn_token_expiry_timestamp_seconds{instance="a2",cluster_id="soon"}', values: '7000000x20' }
      - { series: 'cairn_token_expiry_timestamp_seconds{instance="b1",cluster_id="later"}', values: '1220000x20' }
      - { series: 'cairn_token_expiry_timestamp_seconds{instance="c1",cluster_id="rotated"}', values: '86400x20' }
      - { series: 'cairn_tokens_expiring{instance="c1",cluster_id="rotated"}', values: '0x20' }
      - { series: 'cairn_token_expiry_timestamp_seconds{instance="d1",cluster_id="missed"}', values: '3600x20' }
      - { series: 'cairn_tokens_expiring{instance="d1",cluster_id="missed"}', values: '1x20' }
    promql_expr_test:
      - expr: count by (alertname, instance, cluster_id) (count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="CairnRedundancyLost",instance="drained"}', value: 1 }
          - { labels: '{alertname="CairnTokenExpiresSoon",cluster_id="soon"}', value: 1 }
          - { labels: '{alertname="CairnTokenExpiresSoon",cluster_id="missed"}', value: 1 }
