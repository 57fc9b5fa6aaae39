# Alert rules for Isthmus. Scrape every node, under any job name.
# docs/reference/metrics.md lists the series, and docs/operate/alerts.md says what to do.
groups:
  - name: isthmus-recording
    rules:
      - record: isthmus:volume_write_seconds:p99
        expr: histogram_quantile(0.99, sum by (volume, node, le) (rate(isthmus_volume_write_seconds_bucket[5m])))
      - record: isthmus:volume_wire_seconds:mean
        expr: rate(isthmus_volume_wire_seconds_sum[5m]) / rate(isthmus_volume_wire_seconds_count[5m])
      - record: isthmus:volume_peer_journal_seconds:mean
        expr: rate(isthmus_volume_peer_journal_seconds_sum[5m]) / rate(isthmus_volume_peer_journal_seconds_count[5m])

  - name: isthmus-volumes
    rules:
      - alert: IsthmusVolumeFrozen
        expr: max by (volume, node) (isthmus_volume_frozen_seconds) > 10
        labels: {severity: critical}
        annotations:
          summary: "I/O on {{ $labels.volume }} is stalled"
          description: "Requests to {{ $labels.volume }} on {{ $labels.node }} have not been answered for {{ $value | humanizeDuration }}."
          runbook: docs/operate/alerts.md#isthmusvolumefrozen
      - alert: IsthmusVolumeUnprotected
        expr: max by (volume) (isthmus_volume_unprotected_seconds unless isthmus_volume_maintenance == 1) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.volume }} is in sync at only one site"
          description: "The in-sync set of {{ $labels.volume }} has lacked a site for {{ $value | humanizeDuration }}. New writes are stored at only one site."
          runbook: docs/operate/alerts.md#isthmusvolumeunprotected
      - alert: IsthmusVolumeAtRisk
        expr: max by (volume) (isthmus_volume_at_risk_bytes) > 10737418240
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.volume }}: {{ $value | humanize1024 }}B would be lost with one site"
          description: "This much of {{ $labels.volume }} has changed since the other site's replica left the in-sync set."
          runbook: docs/operate/alerts.md#isthmusvolumeatrisk
      - alert: IsthmusVolumeLostWrites
        expr: time() - max by (volume) (isthmus_volume_last_loss_timestamp_seconds) < 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.volume }} may have lost acknowledged writes"
          description: "{{ $labels.volume }} may have gone back to older data {{ $value | humanizeDuration }} ago."
          runbook: docs/operate/alerts.md#isthmusvolumelostwrites
      - alert: IsthmusResyncStands
        expr: isthmus_volume_resync_left_bytes > 0 and delta(isthmus_volume_resync_left_bytes[10m]) >= 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Resync of {{ $labels.volume }} to {{ $labels.replica }} has stalled"
          description: "{{ $value | humanize1024 }}B remain, with no progress for ten minutes."
          runbook: docs/operate/alerts.md#isthmusresyncstands
      - alert: IsthmusVolumeSlow
        expr: isthmus:volume_write_seconds:p99 > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One write in a hundred to {{ $labels.volume }} takes over 100 ms"
          description: "The 99th percentile is {{ $value | humanizeDuration }}. Check both nodes' disks and the link."
          runbook: docs/operate/alerts.md#isthmusvolumeslow
      - alert: IsthmusRequestsFail
        expr: rate(isthmus_volume_failed_requests_total[5m]) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.volume }} are failing"
          description: "{{ $value }} errors per second on {{ $labels.node }}."
          runbook: docs/operate/alerts.md#isthmusrequestsfail
      - alert: IsthmusReplicaFault
        expr: isthmus_volume_fault > 0
        labels: {severity: critical}
        annotations:
          summary: "The replica of {{ $labels.volume }} on {{ $labels.node }} is unavailable"
          description: "It has a disk problem or has stopped. Run domain-ctl describe volume for the cause."
          runbook: docs/operate/alerts.md#isthmusreplicafault
      - alert: IsthmusChecksumErrors
        expr: increase(isthmus_volume_checksum_errors_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Bad blocks were found in {{ $labels.volume }} on {{ $labels.node }}"
          description: "{{ $value }} in the last hour. They are repaired from another replica. If this continues, replace the disk."
          runbook: docs/operate/alerts.md#isthmuschecksumerrors
      - alert: IsthmusBadBlocksStay
        expr: isthmus_volume_bad_blocks > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} bad blocks of {{ $labels.volume }} on {{ $labels.node }} are not repaired"
          description: "No in-sync replica has supplied these blocks intact, so reads of them fail."
          runbook: docs/operate/alerts.md#isthmusbadblocksstay
      - alert: IsthmusReplicasDiffer
        expr: isthmus_volume_differing_bytes > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The replica of {{ $labels.volume }} on {{ $labels.node }} differs from another in-sync one"
          description: "Isthmus can't tell which is correct. Run domain-ctl explain volume for the ranges and the repair commands."
          runbook: docs/operate/alerts.md#isthmusreplicasdiffer
      - alert: IsthmusDifferenceFound
        expr: increase(isthmus_volume_differing_blocks_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Blocks of {{ $labels.volume }} on {{ $labels.node }} differed from another in-sync replica"
          description: "No write explains it. Investigate the cause even if the blocks were repaired."
          runbook: docs/operate/alerts.md#isthmusdifferencefound
      - alert: IsthmusEpochsChangeOften
        expr: sum by (volume, node) (increase(isthmus_volume_epoch_changes_total{reason=~"shrink|growth|takeover"}[10m])) > 6
        labels: {severity: warning}
        annotations:
          summary: "Replicas of {{ $labels.volume }} keep leaving and rejoining"
          description: "{{ $value }} changes of the in-sync set in ten minutes. A link or a node is flapping."
          runbook: docs/operate/alerts.md#isthmusepochschangeoften

  - name: isthmus-nodes
    rules:
      - alert: IsthmusNodeDown
        # A target is a node if it said so within a week, or if its job's name does.
        expr: >-
          ((up == 0 and on (job, instance) max_over_time(isthmus_node_info[7d]))
          or up{job=~".*isthmus.*"} == 0)
          unless on (job, instance)
          (max_over_time(isthmus_node_info[7d]) and on (node) label_replace(isthmus_maintenance, "node", "$1", "peer", "(.*)"))
          or max by (peer) (isthmus_link_up) == 0 unless on (peer) isthmus_maintenance
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.peer $labels.instance }} is not responding"
          description: "No other node can reach it, or it can't be scraped."
          runbook: docs/operate/alerts.md#isthmusnodedown
      - alert: IsthmusStoreFillingUp
        expr: isthmus_store_free_bytes / isthmus_store_size_bytes < 0.2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.node }} is over 80 % full"
          description: "{{ $value | humanizePercentage }} is free. Plan to grow it."
          runbook: docs/operate/alerts.md#isthmusstorefillingup
      - alert: IsthmusStoreNearlyFull
        expr: isthmus_store_free_bytes / isthmus_store_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.node }} is nearly full"
          description: "{{ $value | humanizePercentage }} is free. A full replica leaves the in-sync set. If both sites are full, writes fail."
          runbook: docs/operate/alerts.md#isthmusstorenearlyfull
      - alert: IsthmusShortOfSpace
        expr: isthmus_volume_short_of_space > 0
        labels: {severity: critical}
        annotations:
          summary: "Writes to {{ $labels.volume }} fail for lack of space"
          description: "There is no space for more data on {{ $labels.node }}."
          runbook: docs/operate/alerts.md#isthmusshortofspace

  - name: isthmus-links
    rules:
      - alert: IsthmusLinkDown
        expr: isthmus_link_up == 0 unless on (peer) isthmus_maintenance
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} can't reach {{ $labels.peer }}"
          description: "Its probes are not answered."
          runbook: docs/operate/alerts.md#isthmuslinkdown
      - alert: IsthmusLinkPathFault
        expr: isthmus_link_path_fault == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The network drops some packets between {{ $labels.node }} and {{ $labels.peer }}"
          description: "Both nodes run. domain-ctl status names the protocol, port, direction or packet size."
          runbook: docs/operate/alerts.md#isthmuslinkpathfault
      - alert: IsthmusLatencyExceeded
        expr: isthmus_link_latency_exceeded > 0
        labels: {severity: warning}
        annotations:
          summary: "The link from {{ $labels.node }} to {{ $labels.peer }} is slower than max_rtt_ms"
          description: "Each write takes at least one round trip."
          runbook: docs/operate/alerts.md#isthmuslatencyexceeded
      - alert: IsthmusReplicasKeptOut
        expr: isthmus_link_replicas_kept_out > 0
        labels: {severity: warning}
        annotations:
          summary: "A slow link keeps replicas on {{ $labels.peer }} out of the in-sync sets of {{ $labels.node }}"
          description: "The link is, or recently was, slower than max_rtt_ms. New writes are stored at only one site."
          runbook: docs/operate/alerts.md#isthmusreplicaskeptout
      - alert: IsthmusLinkLossy
        expr: (rate(isthmus_link_probes_lost_total[5m]) / rate(isthmus_link_probes_total[5m]) > 0.02 or rate(isthmus_link_retransmits_total[5m]) > 5) unless on (peer) max_over_time(isthmus_maintenance[5m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The link from {{ $labels.node }} to {{ $labels.peer }} is losing packets"
          description: "Retransmissions are delaying writes."
          runbook: docs/operate/alerts.md#isthmuslinklossy

  - name: isthmus-kvdb
    rules:
      - alert: IsthmusKvdbWithoutLeader
        expr: min by (node) (isthmus_kvdb_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} sees no kvdb leader"
          description: "The node can't commit changes. Losing a replica now would freeze its volumes."
          runbook: docs/operate/alerts.md#isthmuskvdbwithoutleader
      - alert: IsthmusKvdbStopped
        expr: isthmus_kvdb_stopped == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "kvdb has stopped on {{ $labels.node }}"
          description: "The node can't vote or receive updates until its disk works again."
          runbook: docs/operate/alerts.md#isthmuskvdbstopped
      - alert: IsthmusKvdbElections
        expr: increase(isthmus_kvdb_elections_total[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "kvdb keeps electing new leaders"
          description: "{{ $value }} elections in 15 minutes, as seen by {{ $labels.node }}."
          runbook: docs/operate/alerts.md#isthmuskvdbelections
      - alert: IsthmusKvdbSlow
        expr: histogram_quantile(0.99, sum by (node, le) (rate(isthmus_kvdb_commit_seconds_bucket[10m]))) > 0.5 or rate(isthmus_kvdb_commits_failed_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "kvdb commits slowly, or not at all, for {{ $labels.node }}"
          description: "This delays failovers and the handling of lost replicas."
          runbook: docs/operate/alerts.md#isthmuskvdbslow

  - name: isthmus-schedules
    rules:
      - alert: IsthmusScheduleFailing
        expr: max by (schedule) (isthmus_schedule_failing) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last run of schedule {{ $labels.schedule }} failed"
          description: "Its newest snapshot or backup is older than planned. The older ones stay."
          runbook: docs/operate/alerts.md#isthmusschedulefailing

  - name: isthmus-backups
    rules:
      - alert: IsthmusBackupOld
        expr: min by (volume) (isthmus_backup_age_seconds) > 2 * 24 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The newest backup of volume {{ $labels.volume }} is missing, or more than two days old"
          description: "Losing the cluster now would lose everything written since that backup."
          runbook: docs/operate/alerts.md#isthmusbackupold
      - alert: IsthmusBackupFailed
        expr: max by (repository) (isthmus_backup_failed_volumes) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A backup to repository {{ $labels.repository }} failed"
          description: "Its retries failed too. The older backups stay."
          runbook: docs/operate/alerts.md#isthmusbackupfailed
      - alert: IsthmusRepositoryDamaged
        expr: max by (repository) (isthmus_repository_damaged) == 1
        labels: {severity: critical}
        annotations:
          summary: "Repository {{ $labels.repository }} is damaged"
          description: "A job found files that are missing or wrong. Some backups may not restore completely."
          runbook: docs/operate/alerts.md#isthmusrepositorydamaged
      - alert: IsthmusRepositoryUnchecked
        expr: min by (repository) (isthmus_repository_unchecked_seconds) > 35 * 24 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Repository {{ $labels.repository }} has not been checked for 35 days"
          description: "Damage there would be found only by a restore."
          runbook: docs/operate/alerts.md#isthmusrepositoryunchecked

  - name: isthmus-far-copies
    rules:
      - alert: IsthmusRpoOverTarget
        # The lowest, because a node that is cut off from kvdb sees no new points.
        expr: min by (protection) (isthmus_protection_rpo_seconds) > max by (protection) (isthmus_protection_rpo_target_seconds)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The RPO of protection {{ $labels.protection }} is over its target"
          description: "A failover now would lose the writes of the last {{ $value | humanizeDuration }}."
          runbook: docs/operate/alerts.md#isthmusrpoovertarget
      - alert: IsthmusRpoUnknown
        expr: max by (protection) (isthmus_protection_info) unless on (protection) isthmus_protection_rpo_seconds
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Protection {{ $labels.protection }} has had no known point for an hour"
          description: "Its first transfer has not finished, or the receiver has no point. There may be nothing to fail over to."
          runbook: docs/operate/alerts.md#isthmusrpounknown
      - alert: IsthmusProtectionCritical
        expr: max by (protection) (isthmus_protection_problems{severity="critical"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Protection {{ $labels.protection }} needs a decision"
          description: "Its volumes are out of service, or both clusters serve them. Run domain-ctl describe protection."
          runbook: docs/operate/alerts.md#isthmusprotectioncritical
      - alert: IsthmusPeerUnreachable
        expr: max by (peer) (isthmus_peer_reachable) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The paired cluster {{ $labels.peer }} does not answer"
          description: "No points are transferred, so the RPO of its protections grows. Clients are not affected."
          runbook: docs/operate/alerts.md#isthmuspeerunreachable

  - name: isthmus-jobs
    rules:
      - alert: IsthmusJobBlocked
        expr: max by (kind) (isthmus_jobs{state="blocked"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A job of kind {{ $labels.kind }} is blocked"
          description: "It waits for something, or makes no progress. A volume that is being restored takes no clients meanwhile."
          runbook: docs/operate/alerts.md#isthmusjobblocked

  - name: isthmus-certificates
    rules:
      - alert: IsthmusCertificateExpiring
        expr: max by (kind, name, id) (isthmus_certificate_expiring) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} certificate of {{ $labels.name }} expires soon"
          description: "Once it has expired, new connections that depend on it are refused."
          runbook: docs/operate/alerts.md#isthmuscertificateexpiring
      - alert: IsthmusCertificateAboutToExpire
        expr: min by (kind, name, id) (isthmus_certificate_seconds_left{kind!="client"} and isthmus_certificate_expiring == 1) < 3 * 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.kind }} certificate of {{ $labels.name }} has less than three days left"
          description: "A node with an expired certificate drops out at its next restart or lost connection."
          runbook: docs/operate/alerts.md#isthmuscertificateabouttoexpire
      - alert: IsthmusTokenExpiring
        expr: max by (name, id) (isthmus_token_expiring) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The token {{ $labels.id }} of {{ $labels.name }} expires soon"
          description: "Its user will be locked out, also during a failover. Renew it with domain-ctl create token."
          runbook: docs/operate/alerts.md#isthmustokenexpiring
      - alert: IsthmusCertificateFilesBad
        expr: isthmus_certificate_files_bad == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} can't use or write its certificate files"
          description: "It keeps its old certificate, does not renew it, and may not start again."
          runbook: docs/operate/alerts.md#isthmuscertificatefilesbad
