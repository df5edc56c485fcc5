# Run with: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: every alert fires during an incident from minute 10 to 39, and only then
    interval: 1m
    input_series:
      - {series: 'up{job="weir", instance="s3"}', values: 1x9 0x29 1x80}
      # The servers' targets disappear while an agent lives, and another cluster has never been up.
      - {series: 'weir_server_in_contact{job="weir-c", instance="c1"}', values: 1x9 stale _x29 1x80}
      - {series: 'up{job="weir-c", instance="agent"}', values: 1x120}
      - {series: 'up{job="weir-d", instance="d1"}', values: _x10 0x29 stale}
      - {series: 'weir_server_in_contact{job="weir-b", instance="b1"}', values: 1x9 0x29 1x80}
      - {series: 'weir_server_leading{job="weir-b", instance="b1"}', values: 1x9 0x29 1x80}
      - {series: 'weir_server_in_contact{job="weir", instance="s1"}', values: 1x120}
      - {series: 'weir_server_leading{job="weir", instance="s1"}', values: 1x120}
      - {series: 'weir_server_in_contact{job="weir", instance="s2"}', values: 1x9 0x29 1x80}
      - {series: 'weir_leader_terms_total{job="weir", instance="s1"}', values: 0x9 1+1x29 30x80}
      - {series: 'weir_leader_follower_lagging{job="weir", server="s2"}', values: 0x9 1x29 0x80}
      - {series: 'weir_server_state_differs{job="weir", instance="s1", server="s3"}', values: _x10 1x29 stale}
      - {series: 'weir_server_repairs_total{job="weir", instance="s2"}', values: 0x9 1x29 0x80}
      - {series: 'weir_server_disk_full{job="weir", instance="s2"}', values: 0x9 1x29 0x80}
      - {series: 'weir_server_disk_free_bytes{job="weir", instance="s2"}', values: 900x9 199x29 900x80}
      - {series: 'weir_server_disk_required_bytes{job="weir", instance="s2"}', values: 100x120}
      - {series: 'weir_server_disk_write_seconds_bucket{job="weir", instance="s2", le="0.1"}', values: 0+100x9 995+95x29 3850+100x80}
      - {series: 'weir_server_disk_write_seconds_bucket{job="weir", instance="s2", le="1"}', values: 0+100x120}
      - {series: 'weir_server_disk_write_seconds_bucket{job="weir", instance="s2", le="+Inf"}', values: 0+100x120}
      - {series: 'weir_server_snapshot_failures_total{job="weir", instance="s2"}', values: 0x9 1+1x29 30x80}
      - {series: 'weir_server_snapshot_running_seconds{job="weir", instance="s2"}', values: 0x9 0+60x29 0x80}
      - series: weir_changefeed_health_since_timestamp_seconds{job="weir", changefeed="a", health="stopped", reason="SLOT_LOST"}
        values: _x10 600x29 stale
      - {series: 'weir_changefeed_health{job="weir", changefeed="b", health="retrying"}', values: 0x9 1x29 0x80}
      - {series: 'weir_group_concern{job="weir", group="g", reason="NO_WORKER"}', values: _x10 1x29 stale}
      - {series: 'weir_group_concern{job="weir", group="h", reason="NODE_SUSPECT"}', values: _x10 0x29 stale}
      # One tenant's reason alternates, and a second tenant breaks later.
      - {series: 'weir_group_shard_problem{job="weir", group="k", shard="acme", reason="SHARD_FAILING"}', values: _x10 1x26 stale}
      - {series: 'weir_group_shard_problem{job="weir", group="k", shard="acme", reason="SHARD_RESTARTING"}', values: _x37 1x2 stale}
      - {series: 'weir_group_shard_problem{job="weir", group="k", shard="globex", reason="SHARD_STALLED"}', values: _x30 1x9 stale}
      - {series: 'weir_group_lag_seconds{job="weir", group="j"}', values: 60x10 61x28 0x80}
      - {series: 'weir_group_checkpoint_overdue_seconds{job="weir", group="j"}', values: 0x10 5x28 0x80}
      - {series: 'weir_group_lag_limit_seconds{job="weir", group="j"}', values: 60x120}
      - {series: 'weir_group_concern{job="weir", group="i", reason="GROUP_PAUSED"}', values: 0x120}
      - {series: 'weir_changefeed_skipped_tables{job="weir", changefeed="c"}', values: 0x9 2x29 0x80}
      - {series: 'weir_changefeed_suspect_nodes{job="weir", changefeed="c", node="n3"}', values: _x10 1x29 stale}
      - {series: 'weir_changefeed_differing_tables{job="weir", changefeed="c"}', values: 0x9 1x29 0x80}
      - {series: 'weir_concerns{job="weir", changefeed="c", reason="VERIFICATION_INCOMPLETE", needs_action="false"}', values: _x10 1x29 stale}
      - {series: 'weir_concerns{job="weir", changefeed="d", reason="CHANGEFEED_LAGGING", needs_action="true"}', values: _x10 1x29 stale}
      - {series: 'weir_concerns{job="weir", node="n2", reason="DRAIN_BLOCKED", needs_action="true"}', values: _x10 1x29 stale}
      - {series: 'weir_changefeed_health{job="weir", changefeed="d", health="ok"}', values: 1x120}
      - {series: 'weir_changefeed_lag_seconds{job="weir", changefeed="d"}', values: 1x9 61x29 1x80}
      - {series: 'weir_changefeed_watermark_still_seconds{job="weir", changefeed="d", held_by="node"}', values: 1x9 0+60x29 1x80}
      - series: weir_changefeed_source_findings{job="weir", changefeed="e", needs_action="true", reason="SLOT_LOST"}
        values: _x10 1x29 stale
      - series: weir_changefeed_source_findings{job="weir", changefeed="f", needs_action="false", reason="WAL_RETAINED"}
        values: _x10 1x29 stale
      - series: weir_changefeed_source_findings{job="weir", changefeed="g", needs_action="false", reason="SOURCE_NOT_INSPECTED"}
        values: _x10 1x29 stale
      - {series: 'weir_node_gate_open{job="weir", instance="n1"}', values: 1x9 0x29 1x80}
      - {series: 'weir_leader_expiries_total{job="weir", outcome="applied"}', values: 0x9 1+1x29 30x80}
      - {series: 'weir_node_writes_late_total{job="weir", instance="n1", sink="unfenced"}', values: 0x9 1x110}
      - {series: 'weir_node_fenced_total{job="weir", instance="n1", reason="CLOCK_STALLED"}', values: _x10 1x110}
      - {series: 'weir_tls_certificate_expiry_timestamp_seconds{job="weir", instance="n1"}', values: 2592600x39 31536000x80}
      - series: weir_tls_peer_certificate_expiry_timestamp_seconds{job="weir", instance="s1", certificate="g.worker.weir"}
        values: 2592600x39 31536000x80
      - {series: 'weir_tls_reload_failed{job="weir", instance="n1"}', values: 0x9 1x29 0x80}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count_over_time(ALERTS[10m])', exp_samples: []}
      - {eval_time: 120m, expr: ALERTS, exp_samples: []}
      - eval_time: 39m
        expr: sum without (job, severity, alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {value: 1, labels: '{alertname="WeirTargetDown", instance="s3"}'}
          - {value: 1, labels: '{alertname="WeirTargetDown", instance="d1"}'}
          - {value: 2, labels: '{alertname="WeirAllServersDown"}'}
          - {value: 1, labels: '{alertname="WeirNoLeader"}'}
          - {value: 1, labels: '{alertname="WeirServerOutOfContact", instance="s2"}'}
          - {value: 1, labels: '{alertname="WeirFrequentElections"}'}
          - {value: 1, labels: '{alertname="WeirFollowerLagging", server="s2"}'}
          - {value: 1, labels: '{alertname="WeirStateDiffers", server="s3"}'}
          - {value: 1, labels: '{alertname="WeirDataRepaired", instance="s2"}'}
          - {value: 1, labels: '{alertname="WeirDiskFull", instance="s2"}'}
          - {value: 1, labels: '{alertname="WeirDiskLow", instance="s2"}'}
          - {value: 1, labels: '{alertname="WeirDiskSlow", instance="s2"}'}
          - {value: 1, labels: '{alertname="WeirSnapshotsFailing", instance="s2"}'}
          - {value: 1, labels: '{alertname="WeirSnapshotStuck", instance="s2"}'}
          - {value: 1, labels: '{alertname="WeirChangefeedStopped", changefeed="a", reason="SLOT_LOST"}'}
          - {value: 1, labels: '{alertname="WeirChangefeedRetrying", changefeed="b"}'}
          - {value: 1, labels: '{alertname="WeirChangefeedSkipsTables", changefeed="c"}'}
          - {value: 1, labels: '{alertname="WeirNodeCannotWork", node="n3"}'}
          - {value: 1, labels: '{alertname="WeirReplicaDiffers", changefeed="c"}'}
          - {value: 1, labels: '{alertname="WeirReplicaNotVerified", changefeed="c"}'}
          - {value: 1, labels: '{alertname="WeirNeedsAction", node="n2", reason="DRAIN_BLOCKED"}'}
          - {value: 1, labels: '{alertname="WeirChangefeedLagging", changefeed="d"}'}
          - {value: 1, labels: '{alertname="WeirWatermarkStalled", changefeed="d"}'}
          - {value: 1, labels: '{alertname="WeirGroupNeedsAction", group="g", reason="NO_WORKER"}'}
          - {value: 1, labels: '{alertname="WeirShardFailing", group="k", shard="acme"}'}
          - {value: 1, labels: '{alertname="WeirShardFailing", group="k", shard="globex"}'}
          - {value: 1, labels: '{alertname="WeirGroupLagging", group="j"}'}
          - {value: 1, labels: '{alertname="WeirCheckpointOverdue", group="j"}'}
          - {value: 1, labels: '{alertname="WeirGroupDegraded", group="h"}'}
          - {value: 1, labels: '{alertname="WeirSourceNeedsAction", changefeed="e", reason="SLOT_LOST"}'}
          - {value: 1, labels: '{alertname="WeirSourceRetainsWAL", changefeed="f", reason="WAL_RETAINED"}'}
          - {value: 1, labels: '{alertname="WeirSourceNotInspected", changefeed="g"}'}
          - {value: 1, labels: '{alertname="WeirNodeCannotWrite", instance="n1"}'}
          - {value: 1, labels: '{alertname="WeirNodesExpiring"}'}
          - {value: 1, labels: '{alertname="WeirWritersMayOverlap", instance="n1", sink="unfenced"}'}
          - {value: 1, labels: '{alertname="WeirNodeClockFault", instance="n1", reason="CLOCK_STALLED"}'}
          - {value: 1, labels: '{alertname="WeirCertificateExpiring", instance="n1"}'}
          - {value: 1, labels: '{alertname="WeirPeerCertificateExpiring", certificate="g.worker.weir"}'}
          - {value: 1, labels: '{alertname="WeirCertificateReloadFailed", instance="n1"}'}
    alert_rule_test:
      - eval_time: 39m
        alertname: WeirChangefeedStopped
        exp_alerts:
          - exp_labels: {job: weir, changefeed: a, reason: SLOT_LOST, severity: critical}
            exp_annotations:
              summary: Changefeed a has stopped with SLOT_LOST.
              runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirchangefeedstopped

  - name: routine events and values at the thresholds fire nothing
    interval: 1m
    input_series:
      # A rolling restart, with an election.
      - {series: 'up{job="weir", instance="s1"}', values: 1x9 0 1x20}
      - {series: 'weir_server_in_contact{job="weir", instance="s1"}', values: 1x9 0 1 1x19}
      - {series: 'weir_server_in_contact{job="weir", instance="s2"}', values: 1x9 0 0 1x19}
      - {series: 'weir_server_leading{job="weir", instance="s1"}', values: 1x9 0 1x20}
      - {series: 'weir_leader_terms_total{job="weir", instance="s1"}', values: 9x9 0 1 2 3x18}
      - {series: 'weir_leader_follower_lagging{job="weir", server="s2"}', values: 0x9 1x3 0x17}
      - {series: 'weir_node_gate_open{job="weir", instance="n1"}', values: 1x9 0 1x20}
      # A lost node and its failover.
      - {series: 'weir_leader_expiries_total{job="weir", outcome="applied"}', values: 0x9 1x21}
      - {series: 'weir_leader_expiries_total{job="weir", outcome="refused"}', values: 0+1x30}
      - {series: 'weir_changefeed_health{job="weir", changefeed="moved", health="retrying"}', values: 0x9 1 1 0x19}
      - {series: 'weir_node_writes_late_total{job="weir", instance="n1", sink="fenced"}', values: 0x9 1x21}
      - {series: 'weir_node_fenced_total{job="weir", instance="n1", reason="INCARNATION_EXPIRED"}', values: _x10 1x20}
      # Paused, copying and idle changefeeds.
      - series: weir_changefeed_health_since_timestamp_seconds{job="weir", changefeed="paused", health="stopped", reason="CHANGEFEED_PAUSED"}
        values: 1x30
      - {series: 'weir_changefeed_health{job="weir", changefeed="copy", health="ok"}', values: 0x30}
      - {series: 'weir_changefeed_health{job="weir", changefeed="copy", health="copying"}', values: 1x30}
      - {series: 'weir_changefeed_lag_seconds{job="weir", changefeed="copy"}', values: 0+60x30}
      - {series: 'weir_changefeed_watermark_still_seconds{job="weir", changefeed="copy"}', values: 0+60x30}
      - {series: 'weir_changefeed_health{job="weir", changefeed="idle", health="ok"}', values: 1x30}
      - {series: 'weir_changefeed_lag_seconds{job="weir", changefeed="idle"}', values: 0x30}
      - {series: 'weir_changefeed_watermark_still_seconds{job="weir", changefeed="idle"}', values: 0+60x30}
      # A burst of writes at a source, and a restart of the source.
      - series: weir_changefeed_source_findings{job="weir", changefeed="burst", needs_action="false", reason="WAL_RETAINED"}
        values: _x10 1x3 stale
      - series: weir_changefeed_source_findings{job="weir", changefeed="restart", needs_action="false", reason="SOURCE_NOT_INSPECTED"}
        values: _x10 1x1 stale
      # Disks and certificates.
      - {series: 'weir_server_disk_free_bytes{job="weir", instance="s1"}', values: 200x30}
      - {series: 'weir_server_disk_required_bytes{job="weir", instance="s1"}', values: 100x30}
      - {series: 'weir_server_disk_write_seconds_bucket{job="weir", instance="s1", le="0.1"}', values: 0+995x30}
      - {series: 'weir_server_disk_write_seconds_bucket{job="weir", instance="s1", le="1"}', values: 0+1000x30}
      - {series: 'weir_server_disk_write_seconds_bucket{job="weir", instance="s1", le="+Inf"}', values: 0+1000x30}
      - {series: 'weir_server_snapshot_failures_total{job="weir", instance="s1"}', values: 0x9 1x21}
      - {series: 'weir_server_snapshot_running_seconds{job="weir", instance="s1"}', values: 0+60x10 0x20}
      - {series: 'weir_tls_reload_failed{job="weir", instance="s1"}', values: 0x9 1 0x20}
      # Another application.
      - {series: 'up{job="postgres", instance="db"}', values: 0x30}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count_over_time(ALERTS{alertstate="firing"}[31m])', exp_samples: []}
