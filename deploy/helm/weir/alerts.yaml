# Prometheus alerts for Weir. They expect one job per cluster, with a name that begins with "weir"; see prometheus.yaml.
groups:
  - name: weir-servers
    rules:
      - alert: WeirTargetDown
        expr: up{job=~"weir.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirtargetdown

      - alert: WeirNoLeader
        expr: max by (job) (weir_server_in_contact) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No server of {{ $labels.job }} has a leader, so work has stopped, except in failsafe mode."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirnoleader

      # Dead servers export nothing. Service discovery can drop their targets too, and then only their past samples show the cluster.
      - alert: WeirAllServersDown
        expr: |
          (max by (job) (up{job=~"weir.*"}) == 0 or max by (job) (max_over_time(weir_server_in_contact[1d])))
            unless on (job) weir_server_in_contact
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No server of {{ $labels.job }} can be scraped, so the cluster is probably down."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirallserversdown

      - alert: WeirServerOutOfContact
        expr: weir_server_in_contact == 0 and on (job) weir_server_leading == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.instance }} cannot reach the leader."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirserveroutofcontact

      - alert: WeirFrequentElections
        expr: sum by (job) (increase(weir_leader_terms_total[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has changed leaders more than five times in 15 minutes."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirfrequentelections

      - alert: WeirFollowerLagging
        expr: weir_leader_follower_lagging == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.server }} is behind the leader's log."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirfollowerlagging

      - alert: WeirStateDiffers
        expr: max by (job, server) (weir_server_state_differs) == 1
        labels: {severity: critical}
        annotations:
          summary: "The state of server {{ $labels.server }} differs from that of another server."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirstatediffers

      # A repair at startup precedes the first scrape, so the counter's value is used instead of its increase.
      - alert: WeirDataRepaired
        expr: weir_server_repairs_total > 0
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.instance }} has found damaged data, and replaced it."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirdatarepaired

      - alert: WeirDiskFull
        expr: weir_server_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "Server {{ $labels.instance }} cannot write, and does not count for the quorum."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirdiskfull

      - alert: WeirDiskLow
        expr: weir_server_disk_free_bytes < 2 * weir_server_disk_required_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.instance }} has less than twice the free space that it needs."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirdisklow

      - alert: WeirDiskSlow
        expr: histogram_quantile(0.99, rate(weir_server_disk_write_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 1 % of the synced writes of {{ $labels.instance }} take more than 0.1 s."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirdiskslow

      - alert: WeirSnapshotsFailing
        expr: increase(weir_server_snapshot_failures_total[15m]) > 1.5
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.instance }} repeatedly fails to store a snapshot."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirsnapshotsfailing

      - alert: WeirSnapshotStuck
        expr: weir_server_snapshot_running_seconds > 600
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.instance }} has been writing a snapshot for over 10 minutes."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirsnapshotstuck

  - name: weir-changefeeds
    rules:
      - alert: WeirChangefeedStopped
        expr: |
          max by (job, changefeed, reason) (
            weir_changefeed_health_since_timestamp_seconds{health="stopped", reason!~"CHANGEFEED_(PAUSED|REMOVING|CREATING)"}
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Changefeed {{ $labels.changefeed }} has stopped with {{ $labels.reason }}."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirchangefeedstopped

      - alert: WeirChangefeedRetrying
        expr: max by (job, changefeed) (weir_changefeed_health{health="retrying"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Changefeed {{ $labels.changefeed }} is stalled and retrying."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirchangefeedretrying

      - alert: WeirChangefeedSkipsTables
        expr: max by (job, changefeed) (weir_changefeed_skipped_tables) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Changefeed {{ $labels.changefeed }} does not replicate some of its tables."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirchangefeedskipstables

      - alert: WeirNodeCannotWork
        expr: max by (job, node) (weir_changefeed_suspect_nodes) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} cannot run a changefeed that other nodes can."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirnodecannotwork

      - alert: WeirReplicaDiffers
        expr: max by (job, changefeed) (weir_changefeed_differing_tables) > 0
        labels: {severity: critical}
        annotations:
          summary: "The sink of changefeed {{ $labels.changefeed }} differs from its source."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirreplicadiffers

      - alert: WeirReplicaNotVerified
        expr: max by (job, changefeed) (weir_concerns{reason="VERIFICATION_INCOMPLETE"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The scheduled verification of changefeed {{ $labels.changefeed }} is incomplete or a day overdue."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirreplicanotverified

      - alert: WeirChangefeedLagging
        expr: max by (job, changefeed) (weir_concerns{reason="CHANGEFEED_LAGGING"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Changefeed {{ $labels.changefeed }} is further behind its source than its lag threshold allows."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirchangefeedlagging

      - alert: WeirWatermarkStalled
        expr: |
          max by (job, changefeed) (weir_changefeed_watermark_still_seconds) > 60
            and on (job, changefeed) weir_changefeed_lag_seconds > 0
            and on (job, changefeed) weir_changefeed_health{health=~"ok|degraded"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The watermark of {{ $labels.changefeed }} does not advance, although its source has changes."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirwatermarkstalled

  - name: weir-groups
    rules:
      - alert: WeirGroupNeedsAction
        expr: max by (job, group, reason) (weir_group_concern) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} needs action, because of {{ $labels.reason }}."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirgroupneedsaction

      - alert: WeirShardFailing
        # A shard's reason changes between its retries, and its series pauses while it moves.
        expr: max by (job, group, shard) (max_over_time(weir_group_shard_problem[1m]))
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} of group {{ $labels.group }} fails or is stalled."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirshardfailing

      - alert: WeirGroupLagging
        expr: max by (job, group) (weir_group_lag_seconds > weir_group_lag_limit_seconds)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The work of group {{ $labels.group }} has waited for {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirgrouplagging

      - alert: WeirCheckpointOverdue
        expr: max by (job, group) (weir_group_checkpoint_overdue_seconds) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A checkpoint of group {{ $labels.group }} has been overdue for {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weircheckpointoverdue

      - alert: WeirGroupDegraded
        expr: max by (job, group) (weir_group_concern{reason!="GROUP_PAUSED"}) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has had problems with shards or workers for 15 minutes."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirgroupdegraded

  - name: weir-sources
    rules:
      - alert: WeirSourceNeedsAction
        expr: max by (job, changefeed, reason) (weir_changefeed_source_findings{needs_action="true"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The source of changefeed {{ $labels.changefeed }} has the problem {{ $labels.reason }}."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirsourceneedsaction

      - alert: WeirSourceRetainsWAL
        expr: max by (job, changefeed, reason) (weir_changefeed_source_findings{reason=~"SLOT_AT_RISK|WAL_RETAINED"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replication slot of changefeed {{ $labels.changefeed }} retains too much WAL."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirsourceretainswal

      - alert: WeirSourceNotInspected
        expr: max by (job, changefeed) (weir_changefeed_source_findings{reason="SOURCE_NOT_INSPECTED"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No agent can inspect the source of changefeed {{ $labels.changefeed }}."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirsourcenotinspected

  - name: weir-nodes
    rules:
      - alert: WeirNodeCannotWrite
        expr: weir_node_gate_open == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.instance }} has no lease."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirnodecannotwrite

      - alert: WeirNodesExpiring
        expr: sum by (job) (increase(weir_leader_expiries_total{outcome="applied"}[15m])) > 3.5
        labels: {severity: warning}
        annotations:
          summary: "Nodes of {{ $labels.job }} keep losing their leases."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirnodesexpiring

      - alert: WeirWritersMayOverlap
        expr: increase(weir_node_writes_late_total{sink="unfenced"}[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A write by {{ $labels.instance }} to a sink without fencing tokens outlasted its lease."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirwritersmayoverlap

      - alert: WeirNodeClockFault
        expr: |
          # The series begins at 1, which increase() would miss.
          weir_node_fenced_total{reason=~"CLOCK_.*"}
            unless weir_node_fenced_total == weir_node_fenced_total offset 1h
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.instance }} fenced itself with {{ $labels.reason }}."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirnodeclockfault

  - name: weir-concerns
    rules:
      # Whatever is red in the console raises an alert: this one, unless a more specific one fires for the same object.
      - alert: WeirNeedsAction
        expr: |
          max by (job, reason, server, node, group, changefeed) (weir_concerns{needs_action="true"})
            unless on (job, server, node, group, changefeed) ALERTS{alertname!="WeirNeedsAction", alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }}{{ $labels.node }}{{ $labels.group }}{{ $labels.changefeed }} has the problem {{ $labels.reason }}."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirneedsaction

  - name: weir-certificates
    rules:
      - alert: WeirCertificateExpiring
        expr: weir_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }}, or its CA, expires within 30 days."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weircertificateexpiring

      - alert: WeirPeerCertificateExpiring
        expr: min by (job, certificate) (weir_tls_peer_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "Certificate {{ $labels.certificate }} is in use, and it or its CA expires within 30 days."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weirpeercertificateexpiring

      - alert: WeirCertificateReloadFailed
        expr: weir_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its new certificate files, and would not start again."
          runbook_url: https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#weircertificatereloadfailed
