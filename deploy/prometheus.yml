# Prometheus alerting rules: add this file to rule_files. Scrape the `observe` address of each process in jobs whose names begin with `throng`.
groups:
  - name: throng
    rules:
      - alert: ThrongProcessGone
        expr: |-
          up{job=~"throng.*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "Check the process: systemctl status 'throng-*'. A shard keeps serving while a majority of its replicas is up: see throng ctl status."
      - alert: ThrongNotReady
        expr: |-
          throng_core_ready == 0 or throng_gateway_ready == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "Run throng ctl status: it lists each problem with a suggested fix."
      - alert: ThrongShardUnavailable
        expr: |-
          max by (job) (throng_core_unavailable_remote_shards) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "core nodes of {{ $labels.job }} reach no leader of {{ $value }} shards"
          description: "Run throng ctl status: it names the shards and their nodes. Start those nodes, or fix the network to them. If their disks are lost, it also names the recovery."
      - alert: ThrongReplicaStopped
        expr: |-
          throng_core_failed_shards > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has stopped replicas"
          description: "Read the node's log. The cause is usually a disk error; fix it and restart the node."
      - alert: ThrongReplicaStalled
        expr: |-
          throng_core_stalled_shards > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.instance }} do not advance"
          description: "Run throng ctl status, and check this node's disk and network. If its disk hangs, repair it or replace this node. Stop no other core node of these shards."
      - alert: ThrongDiskStalled
        expr: |-
          throng_core_disk_stalled == 1
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "the disk of {{ $labels.instance }} hangs"
          description: "Repair the disk or replace this node, and stop no other core node. If several nodes are affected, check the storage that they share."
      - alert: ThrongNodeHalted
        expr: |-
          throng_core_halted == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has halted, because its data must not be served"
          description: "Its /readyz and its log name the cause and the remedy. The node keeps its data."
      # No cluster of fewer than three nodes, or zones, can tolerate the failure of each.
      - alert: ThrongNodeFailureNotTolerated
        expr: |-
          count by (job) (min by (job, peer) (throng_core_node_may_fail) == 0)
          and count by (job) (count by (job, peer) (throng_core_node_may_fail)) >= 3
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} core nodes of {{ $labels.job }} cannot fail without a shard losing its quorum"
          description: "Stop no core node that throng ctl status does not clear. Start or replace the nodes that are down, and restart those that are drained."
      - alert: ThrongZoneFailureNotTolerated
        expr: |-
          min by (job, zone) (throng_core_zone_may_fail) == 0
          and on (job) count by (job) (count by (job, zone) (throng_core_zone_may_fail)) >= 3
          unless on (job) throng_core_node_may_fail == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "a shard of {{ $labels.job }} would lose its quorum with the zone {{ $labels.zone }}"
          description: "Run throng ctl status. Bring back the nodes that are down or drained, then run throng ctl shards balance, with --replicas 3 if the cluster has no replication factor."
      - alert: ThrongZonesViolated
        expr: |-
          max by (job) (throng_core_shards_violating_zones) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} shards of {{ $labels.job }} have too many replicas in one zone"
          description: "Run throng ctl shards balance."
      - alert: ThrongShardsFull
        expr: |-
          max by (job) (throng_core_full_pools) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "new channels of {{ $labels.job }} go to full shards, because no open shard has room"
          description: "Run throng ctl status, which names the pool. Add message shards with throng ctl shards add, or raise storage.shard_full_bytes."
      - alert: ThrongNodeDrained
        expr: |-
          throng_core_node_draining == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is drained but still runs"
          description: "Restart or remove it. Until then it leads no shard, and safety checks count it as down."
      - alert: ThrongShardMoveSlow
        expr: |-
          max by (job, shard) (throng_core_shard_move_age_seconds) > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the move of shard {{ $labels.shard }} began {{ $value | humanizeDuration }} ago"
          description: "Run throng ctl node list: it shows snapshot transfers. If none advances, repair the target, or move the replica elsewhere."
      - alert: ThrongErasureDelayed
        expr: |-
          max by (job) (throng_core_erasure_oldest_age_seconds) > 6 * 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "an erasure in {{ $labels.job }} is unfinished after {{ $value | humanizeDuration }}"
          description: "Run throng ctl status. An erasure waits for shards without a quorum, for snapshot transfers and for a running backup."
      - alert: ThrongShardsOutOfReach
        expr: |-
          throng_gateway_unreached_shards > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reach the leaders of {{ $value }} shards"
          description: "Run throng ctl status. If these shards have leaders, fix the network between the core nodes and this edge."
      - alert: ThrongCoreNodeOutOfReach
        expr: |-
          throng_gateway_core_reached == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.core }}"
          description: "If no edge reaches {{ $labels.core }}, start or replace it. If only this edge is affected, fix the network between the two."
      - alert: ThrongEdgeRelayed
        expr: |-
          max by (job, instance, core) (throng_gateway_core_relayed) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has no direct path to {{ $labels.core }}"
          description: "Service continues through another core node. Repair the network between the two, for UDP in both directions, and check the address that the edge has for that node."
      # A peer that is down exports no `throng_core_info`.
      - alert: ThrongCoreNodesPartitioned
        expr: |-
          throng_core_peer_reached == 0
          and on (job, peer) label_replace(throng_core_info, "peer", "$1", "core", "(.+)")
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} receives nothing from {{ $labels.peer }}, although both run"
          description: "Repair the network between them, for UDP in both directions. Until then, stop no core node that throng ctl status does not clear."
      - alert: ThrongPacketLoss
        expr: |-
          rate(throng_peer_lost_packets_total[1m]) / rate(throng_peer_sent_packets_total[1m]) > 0.05
          and rate(throng_peer_lost_packets_total[1m]) > 0.5
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the packets from {{ $labels.instance }} to {{ $labels.peer }} are lost"
          description: "Check that link for faults and congestion, and the receiver for UDP drops. A restart does not help."
      - alert: ThrongUdpDrops
        expr: |-
          rate(throng_udp_dropped_datagrams_total[1m]) > 10
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "the kernel drops {{ $value | humanize }} UDP datagrams per second that {{ $labels.instance }} does not read in time"
          description: "Set the sysctl net.core.rmem_max to at least 4194304 before the process's next start, and add CPU or edges. Do not restart it during a peak."
      - alert: ThrongEventLoopLagging
        expr: |-
          rate(throng_event_loop_lag_seconds_sum[5m]) / rate(throng_event_loop_lag_seconds_count[5m]) > 0.2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the tasks of {{ $labels.instance }} run {{ $value | humanizeDuration }} late"
          description: "Compare throng_process_cpu_seconds_total with the CPU that the process may use. Raise its limit, remove other load from the machine, or add nodes."
      - alert: ThrongDiskNearlyFull
        expr: |-
          throng_core_disk_free_bytes / throng_core_disk_size_bytes < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free space"
          description: "Free space or enlarge the disk. The node stops serving when it is full."
      # Segments are outside the memory map. An older release has none, and exports only the size of the whole store.
      - alert: ThrongStoreNearlyFull
        expr: |-
          (throng_core_store_map_used_bytes or throng_core_store_size_bytes) / throng_core_store_size_max_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the store of {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its size limit"
          description: "Raise storage.map_bytes if it is set and restart the node, or shrink the store with throng ctl compact. The node stops serving when the store reaches the limit."
      - alert: ThrongSealingFailing
        expr: |-
          increase(throng_core_sealing_errors_total[10m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps failing to write segments"
          description: "Fix the error in the node's log, which is usually a full disk. No data is lost, but the store grows faster, and removed text stays in the segments."
      - alert: ThrongSegmentPurgeOverdue
        expr: |-
          throng_core_segment_purge_overdue_seconds > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "removed text has stayed in the segments of {{ $labels.instance }} for {{ $value | humanizeDuration }} too long"
          description: "Wait for a backup or refill of this node to end. Otherwise check its log for sealing errors, or raise storage.seal_bytes_per_second."
      - alert: ThrongBackupOld
        expr: |-
          time() - (max by (job) (throng_core_last_backup_timestamp_seconds) > 0) > 26 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: "Run throng ctl backup, and check why the scheduled backup fails."
      - alert: ThrongNoBackup
        expr: |-
          max by (job) (throng_core_last_backup_timestamp_seconds) == 0 and on (job) max by (job) (throng_level) >= 3
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has never been backed up"
          description: "Run throng ctl backup, and schedule it daily."
      - alert: ThrongDiskSlow
        expr: |-
          rate(throng_core_store_synced_seconds_total[5m]) / rate(throng_core_store_synced_transactions_total[5m]) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "fsync latency on {{ $labels.instance }} is {{ $value }} s"
          description: "Check for other load on the disk, and replace it if there is none. Every ack waits for fsync on a quorum."
      - alert: ThrongDiskDelaysElections
        expr: |-
          throng_core_disk_sync_latency_seconds >= 0.3 unless throng_core_disk_stalled == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "fsync on {{ $labels.instance }} takes {{ $value | humanizeDuration }}, which delays elections and failover"
          description: "Remove other load from the disk, or replace it. Every vote waits for an fsync, so stop no other core node meanwhile."
      - alert: ThrongElectionsFailing
        expr: |-
          sum by (job, instance) (increase(throng_core_failed_elections_total[2m]) >= 3)
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps losing elections"
          description: "Run throng ctl status. Check the fsync latency of the core nodes and the network between them. Restarts only cause more elections."
      - alert: ThrongClockWrong
        expr: |-
          abs(throng_core_clock_ahead_seconds) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "clock skew on {{ $labels.instance }} is {{ $value }} s"
          description: "Check NTP. A node that is more than 0.5 s ahead of the majority stops leading shards."
      - alert: ThrongCertificateEnds
        expr: |-
          throng_core_certificate_end_timestamp_seconds{renews="by hand"} - time() < 14 * 86400
          or throng_gateway_certificate_end_timestamp_seconds{renews="by hand"} - time() < 14 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "a certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Replace the files. The process reloads them by itself."
      - alert: ThrongEdgeIdDuplicated
        expr: |-
          count by (job, edge) (throng_gateway_info) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} edges of {{ $labels.job }} run as {{ $labels.edge }}"
          description: "Give each edge its own id and certificate. The instance label of throng_gateway_info names them."
      # Names every app with over half the refusals of the worst one, because `topk` would alternate between two that are level.
      - alert: ThrongOverloaded
        expr: |-
          (throng_gateway_recently_shed_requests or throng_core_recently_shed_requests)
          > ignoring (app) group_left () max without (app) (throng_gateway_recently_shed_requests or throng_core_recently_shed_requests) / 2
          and ignoring (app) sum without (app) (throng_gateway_recently_shed_requests or throng_core_recently_shed_requests) >= 10
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is overloaded: its {{ $labels.queue }} queue{{ with $labels.target }} for {{ . }}{{ end }} refused {{ $value }} requests{{ with $labels.app }} of the app {{ . }}{{ end }} in 10 s"
          description: "Run throng ctl status: it names the remedy for this queue. Find the source with throng ctl limits top. A restart only adds load."
      # A failed attempt counts as a slow one. Edges up to 0.2.0 do not export their failures.
      # The short window ends the alert with its cause: the attempts of a peak dominate the long one for five more minutes.
      # With `for`, one good minute would restart the ten.
      - alert: ThrongAcksSlow
        expr: |-
          count_over_time((1 - sum by (job) (rate(throng_gateway_ack_seconds_bucket{le=~"1|1\\.0"}[5m]))
            / sum by (job) (
              rate(throng_gateway_ack_seconds_count[5m]) + rate(throng_gateway_failed_sends_total[5m])
              or rate(throng_gateway_ack_seconds_count[5m])
            ) > 0.01)[10m:1m]) >= 10
          unless sum by (job) (rate(throng_gateway_ack_seconds_bucket{le=~"1|1\\.0"}[1m]))
            / sum by (job) (
              rate(throng_gateway_ack_seconds_count[1m]) + rate(throng_gateway_failed_sends_total[1m])
              or rate(throng_gateway_ack_seconds_count[1m])
            ) > 0.995
        labels:
          severity: warning
        annotations:
          summary: "for 10 minutes, over 1 % of the attempts to send at {{ $labels.job }} have failed or taken over 1 s"
          description: "Run throng ctl status. If it shows no cause, throng ctl why names the slow stage of recent messages. Also check leader placement with throng ctl leaders."
      - alert: ThrongChannelLate
        expr: |-
          max by (job, instance) (throng_gateway_busy_channel_delay_seconds{stage="fanout"}) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a busy channel at {{ $labels.instance }} is delivered up to {{ $value | humanizeDuration }} after the commit"
          description: "Run throng ctl status: it names the channel and the slow stage."
      - alert: ThrongSubscribersLate
        expr: |-
          sum by (job, instance) (throng_gateway_busy_channel_late_subscribers) >= 10
          > sum by (job, instance) (throng_gateway_busy_channel_subscribers) / 4
          unless on (job, instance) throng_gateway_busy_channel_delay_seconds{stage="fanout"} > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} subscribers of busy channels at {{ $labels.instance }} are late, although the edge keeps up"
          description: "Run throng ctl edge to find the channels. Check the edge's bandwidth and the network to its clients."
      - alert: ThrongAppRateLimited
        expr: |-
          sum by (app, kind) (rate(throng_core_rate_limit_refused_total{scope="app"}[5m])) > 1
          or sum by (app, kind) (rate(throng_gateway_rate_limit_refused_total{scope="app"}[5m])) > 1
          or sum by (app, kind) (rate(throng_gateway_rate_limit_cached_total{scope="app"}[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the app {{ $labels.app }} is above its {{ $labels.kind }} limit"
          description: "Find the source with throng ctl limits top. Limit that group or user, or raise the limit of the app."
      - alert: ThrongEdgeNearlyFull
        expr: |-
          throng_gateway_connections > 0.9 * throng_gateway_connections_max
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} clients"
          description: "Add an edge, or raise connections_max if the machine has enough memory."
      - alert: ThrongInboxDelayed
        expr: |-
          throng_core_inbox_lag_seconds > 30
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "inbox references from {{ $labels.instance }} are {{ $value | humanizeDuration }} late"
          description: "Run throng ctl status. A session shard is down or overloaded; the references wait on disk."
      - alert: ThrongPushProviderFailing
        expr: |-
          max by (job, app, provider) (throng_core_push_provider_failing) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the push provider {{ $labels.provider }} of {{ $labels.app }} is failing"
          description: "Run throng ctl push status: it shows the provider's error. Pushes wait for up to 6 hours."
      - alert: ThrongPushDelayed
        expr: |-
          max by (job, app, provider) (throng_core_push_oldest_round_seconds) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the oldest push round of {{ $labels.provider }} of {{ $labels.app }} is {{ $value | humanizeDuration }} old"
          description: "Run throng ctl push status. The provider is paused, failing, at its rate or quota, or too slow, or a shard has no leader."
      - alert: ThrongPushQuotaUsed
        expr: |-
          max by (job, app, provider) (throng_core_push_quota_state) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the push provider {{ $labels.provider }} of {{ $labels.app }} has used its daily quota"
          description: "At most mentions by name are sent until midnight UTC+8. Lengthen the windows, or get a higher quota and raise daily_quota."
      - alert: ThrongPushWorkerDown
        expr: |-
          sum without (state) (throng_core_push_workers{state!="running"}) > 0
          or (throng_core_push_unserved_shards > 0 and on (job) count_over_time(throng_core_push_workers[6h]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} leads {{ $value }} management shards without a working push worker"
          description: "Run throng ctl push status. Give the node the same [push] section as the others, or fix the shard that it names."
      - alert: ThrongWebhookDelayed
        expr: |-
          max by (job, app, webhook) (throng_core_webhook_lag_seconds) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the webhook {{ $labels.webhook }} of {{ $labels.app }} is {{ $value | humanizeDuration }} behind"
          description: "Run throng ctl events status for that app: it shows the last error. Undelivered events expire after events.retention_seconds, 72 hours by default."
      - alert: ThrongHookFailing
        expr: |-
          max by (job, app) (throng_core_hook_failing) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "the pre-send hook of the app {{ $labels.app }} is failing"
          description: "Its on_failure now passes messages unreviewed or rejects them. Repair the app's receiver; the Server API shows the hook's last_error."
      - alert: ThrongFileStoreFailing
        expr: |-
          max by (job) (throng_core_file_store_failing) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "the file store of {{ $labels.job }} is failing"
          description: "Uploads cannot be completed; text messages are unaffected. Test the store with throng ctl files verify, and repair it or the network to it."
      - alert: ThrongFileStoreUnsafe
        expr: |-
          max by (job) (throng_core_file_store_unsafe) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "the file store of {{ $labels.job }} is unsafe"
          description: "An upload URL can copy another file or replace its own. throng ctl files verify names the fault; upgrade or replace the store."
      - alert: ThrongSearchEngineFailing
        expr: |-
          max by (job) (throng_core_search_engine_failing) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "the search engine of {{ $labels.job }} is failing"
          description: "Searches fail or miss messages; sends are unaffected. Fix the error that throng ctl search shows. The indexes then catch up by themselves."
      - alert: ThrongSearchesFailing
        expr: |-
          sum by (job) (rate(throng_core_searches_total{outcome=~"partial|failed"}[5m]))
            / sum by (job) (rate(throng_core_searches_total{outcome!="refused"}[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the searches fail or lack a shard"
          description: "Run throng ctl search: it shows the error of each index. If there is none, searches exceed search.timeout_ms or a shard has no leader."
      - alert: ThrongSearchIndexBehind
        expr: |-
          throng_core_search_lag_seconds > 300 unless delta(throng_core_search_pending_entries[10m]) < 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "a search index of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind, and is not catching up"
          description: "Run throng ctl search: it shows the last error. Check search.paused, the free disk space, and OpenSearch if it is the engine."
      - alert: ThrongFileDeletionsOverdue
        expr: |-
          sum by (job) (throng_core_file_deletions_overdue) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the objects of at least {{ $value }} deleted attachments are still in the file store"
          description: "Run throng ctl files verify: it tests the store, and shows whether the files must be claimed after a restore."
