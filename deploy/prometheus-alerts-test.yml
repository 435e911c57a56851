# Run with: promtool test rules prometheus-alerts-test.yml
rule_files: [prometheus-alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="quipu", instance="paris"}', values: "1x30" }
      - { series: 'up{job="quipu", instance="tokyo"}', values: "1x10 0x20" }
      - { series: 'quipu_home_up{instance="paris", site="tokyo"}', values: "1x10 0x20" }
      - { series: 'quipu_home_missing{instance="paris"}', values: "1x5 0x25" }
      - { series: 'quipu_ready{instance="paris"}', values: "1x30" }
      - { series: 'quipu_log_writable{instance="paris"}', values: "1x20 0x10" }
      - { series: 'quipu_shared_log_warnings{instance="paris"}', values: "0x10 1x20" }
      - { series: 'quipu_shared_log_up{instance="paris"}', values: "1x10 0x20" }
      - { series: 'quipu_peer_up{instance="paris", site="tokyo"}', values: "1x10 0x20" }
      - { series: 'quipu_peer_up{instance="paris", site="oslo"}', values: "1x30" }
      - { series: 'quipu_peer_lag_bytes{instance="paris", site="tokyo"}', values: "200000000x30" }
      - { series: 'quipu_peer_lag_bytes{instance="paris", site="oslo"}', values: "0x10 200000000x20" }
      - { series: 'quipu_clock_ok{instance="paris"}', values: "1x30" }
      - { series: 'quipu_clock_faults_total{instance="paris"}', values: "0x10 1x20" }
      - { series: 'quipu_clock_ok{instance="oslo"}', values: "1x24 0x5" }
      - { series: 'quipu_peer_clock_ok{instance="paris", site="oslo"}', values: "1x24 0x5" }
      - { series: 'quipu_starts{instance="paris"}', values: "49990+1x30" }
      - { series: 'quipu_memory_bytes{instance="paris"}', values: "95x30" }
      - { series: 'quipu_memory_limit_bytes{instance="paris"}', values: "100x30" }
      - { series: 'quipu_evicts{instance="paris"}', values: "0x30" }
      - { series: 'quipu_main_thread_seconds_total{instance="paris"}', values: "0+59x30" }
      - { series: 'quipu_connections_refused_total{instance="paris"}', values: "0x10 5x20" }
    alert_rule_test:
      - { eval_time: 9m, alertname: QuipuDown }
      - eval_time: 13m
        alertname: QuipuDown
        exp_alerts:
          - exp_labels: { severity: critical, job: quipu, instance: tokyo }
            exp_annotations:
              summary: tokyo does not answer
              description: Clients of this site must use another one. If it is a fixed home, strong keys and locks fail at all sites until it returns or the home is moved.
      - { eval_time: 10m, alertname: QuipuHomeUnavailable }
      - eval_time: 12m
        alertname: QuipuHomeUnavailable
        exp_alerts:
          - exp_labels: { severity: critical, instance: paris, site: tokyo }
            exp_annotations:
              summary: The home tokyo is unavailable to paris
              description: Locks, pops and scripts fail at this site. The line home_problem of INFO replication has the cause. If the home is lost, run quipu home SITE --force.
      - eval_time: 2m
        alertname: QuipuHomeMissing
        exp_alerts:
          - exp_labels: { severity: critical, instance: paris }
            exp_annotations:
              summary: The cluster of paris has no home
              description: Every site grants locks and pops elements on its own. Run quipu home SITE with the name of a site.
      - { eval_time: 8m, alertname: QuipuHomeMissing }
      - { eval_time: 30m, alertname: QuipuNotReady }
      - eval_time: 22m
        alertname: QuipuLogNotWritable
        exp_alerts:
          - exp_labels: { severity: critical, instance: paris }
            exp_annotations:
              summary: paris rejects writes because its write-ahead log cannot be written
              description: The disk is full or failing. INFO persistence shows the error (log_problem).
      - { eval_time: 10m, alertname: QuipuSharedLogDown }
      - eval_time: 13m
        alertname: QuipuSharedLogDown
        exp_alerts:
          - exp_labels: { severity: critical, instance: paris }
            exp_annotations:
              summary: paris cannot reach the shared log
              description: The site keeps serving, but its changes do not replicate. With --fsync log, it rejects writes.
      - { eval_time: 10m, alertname: QuipuSharedLogAtRisk }
      - eval_time: 13m
        alertname: QuipuSharedLogAtRisk
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The shared log of paris is at risk
              description: NATS has too few replicas, too little space, or a release that loses streams. Run quipu doctor.
      - { eval_time: 12m, alertname: QuipuSiteUnlinked }
      - eval_time: 17m
        alertname: QuipuSiteUnlinked
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, site: tokyo }
            exp_annotations:
              summary: paris has no link to tokyo
              description: Both sites keep serving, and their data diverges until the link is back. If the site will not return, run quipu forget.
      - eval_time: 25m
        alertname: QuipuSiteBehind
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, site: oslo }
            exp_annotations:
              summary: oslo is 190.7MiB behind paris
              description: The network between the sites, or the disk of oslo, cannot keep up with the write rate.
      - { eval_time: 9m, alertname: QuipuClockWrong }
      - eval_time: 12m
        alertname: QuipuClockWrong
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The clock of paris is wrong, or was in the last 10 minutes
              description: The site keeps the time of its cluster and cannot become the home. Correct the clock before the site restarts.
      - eval_time: 27m
        alertname: QuipuClockWrong
        exp_alerts:
          - exp_labels: { severity: warning, instance: oslo }
            exp_annotations:
              summary: The clock of oslo is wrong, or was in the last 10 minutes
              description: The site keeps the time of its cluster and cannot become the home. Correct the clock before the site restarts.
      - eval_time: 27m
        alertname: QuipuPeerClockWrong
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, site: oslo }
            exp_annotations:
              summary: paris finds the clock of oslo wrong
              description: That site cannot become the home. Correct its clock before it restarts.
      - { eval_time: 10m, alertname: QuipuManyStarts }
      - eval_time: 11m
        alertname: QuipuManyStarts
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The sites of paris's cluster were started more than 50,000 times
              description: No start is possible after 65,000. Copy the data to a new cluster.
      - eval_time: 6m
        alertname: QuipuMemoryFull
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: paris uses more than 90% of its memory limit
              description: At the limit, commands that allocate memory fail with OOM. Raise --maxmemory, or set --maxmemory-policy.
      - eval_time: 16m
        alertname: QuipuBusy
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The main thread of paris is busy
              description: Commands are queueing. INFO commandstats shows which ones use the CPU time.
      - eval_time: 12m
        alertname: QuipuClientsRefused
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: paris rejects connections
              description: The number of clients exceeds --maxclients or the limit on open files.
  - interval: 1m
    input_series:
      - series: quipu_disk_errors_total{instance="paris"}
        values: 0 0 1
      - series: quipu_output_limit_disconnections_total{instance="paris"}
        values: 0 0 1
      - series: quipu_clients_evicted_total{instance="tokyo"}
        values: 4 4 4
      - series: quipu_pubsub_dropped_total{instance="tokyo"}
        values: 0 0 9
    alert_rule_test:
      - eval_time: 2m
        alertname: QuipuMessagesDropped
        exp_alerts:
          - exp_labels: { severity: warning, instance: tokyo }
            exp_annotations:
              summary: tokyo drops published messages
              description: A subscriber or a link is too slow, or a link is down. The subscribers that missed messages are disconnected.
      - eval_time: 2m
        alertname: QuipuDiskErrors
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The disk of paris reports errors
              description: A write, an fsync or a snapshot has failed. The server's log has the error.
      - eval_time: 2m
        alertname: QuipuClientsDisconnected
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: paris disconnects clients that take too much memory
              description: The server's log names them. See client-output-buffer-limit and maxmemory-clients.
  - interval: 1m
    input_series:
      - { series: 'quipu_races_total{instance="paris", kind="add", prefix="cron:"}', values: "_x15 1x30" }
      - { series: 'quipu_races_total{instance="paris", kind="add", prefix="(other)"}', values: "0x45" }
      - { series: 'quipu_races_total{instance="paris", kind="increment", prefix="likes:"}', values: "0+9x45" }
    alert_rule_test:
      - eval_time: 17m
        alertname: QuipuRaces
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, kind: add, prefix: "cron:" }
            exp_annotations:
              summary: "paris has races of the kind add on the key prefix cron:"
              description: Concurrent writes at two sites got replies that one Redis would not give, so a job may have run twice or never. Run quipu doctor.
      - eval_time: 40m
        alertname: QuipuRaces
  - interval: 1m
    input_series:
      - { series: 'quipu_home_up{instance="oslo", site="AUTO"}', values: "1x5 0x25" }
      - { series: 'quipu_election_has_leader{instance="oslo"}', values: "1x5 0x25" }
      - { series: 'quipu_election_is_leader{instance="paris"}', values: "1x30" }
      - { series: 'quipu_election_is_leader{instance="tokyo"}', values: "0x30" }
      - { series: 'quipu_election_spare_voters{instance="paris"}', values: "1x5 0x25" }
      - { series: 'quipu_election_spare_voters{instance="tokyo"}', values: "1x5 0x25" }
      - { series: 'quipu_election_awaits_voters{instance="lima"}', values: "0x5 1x25" }
      - { series: 'quipu_election_leader_changes_total{instance="paris", range="0"}', values: "1x10 2 3 4x18" }
      - { series: 'quipu_election_leader_changes_total{instance="paris", range="1"}', values: "1x10 2+1x19" }
    alert_rule_test:
      - { eval_time: 5m, alertname: QuipuNoLeader }
      - eval_time: 7m
        alertname: QuipuNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, instance: oslo }
            exp_annotations:
              summary: oslo knows no leader
              description: Locks, pops and scripts fail at this site. The line home_problem of INFO replication names the missing voters. If a majority is lost for good, run quipu home SITE --force.
      - { eval_time: 9m, alertname: QuipuHomeUnavailable }
      - { eval_time: 9m, alertname: QuipuNoSpareVoter }
      - eval_time: 12m
        alertname: QuipuNoSpareVoter
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The leader paris has no spare voter
              description: The loss of one more voter stops strong keys and locks at all sites. Restart or replace the missing voter. quipu members names it.
      - { eval_time: 9m, alertname: QuipuFailoverSuspended }
      - eval_time: 12m
        alertname: QuipuFailoverSuspended
        exp_alerts:
          - exp_labels: { severity: warning, instance: lima }
            exp_annotations:
              summary: The cluster of lima has too few voters for failover
              description: Its home is fixed, so strong keys and locks fail if that site crashes. Add a site or a witness, and elections begin by themselves. To keep a fixed home, run quipu home SITE --fixed.
      - { eval_time: 13m, alertname: QuipuFrequentElections }
      - eval_time: 20m
        alertname: QuipuFrequentElections
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, range: "1" }
            exp_annotations:
              summary: paris has seen more than 5 changes of the leader in 15 minutes
              description: Decisions pause during each election. Look for a slow disk, a busy server or a failing link, and raise --failover-after if such delays are normal.
  - interval: 1m
    input_series:
      - { series: 'quipu_disk_low{instance="paris"}', values: "0x100 1x20" }
      - { series: 'quipu_disk_size_bytes{instance="paris"}', values: "1000x120" }
      - { series: 'quipu_disk_free_bytes{instance="paris"}', values: "300-2x120" }
      - { series: 'quipu_disk_size_bytes{instance="oslo"}', values: "1000x120" }
      - { series: 'quipu_disk_free_bytes{instance="oslo"}', values: "300x120" }
    alert_rule_test:
      - { eval_time: 100m, alertname: QuipuDiskLow }
      - eval_time: 110m
        alertname: QuipuDiskLow
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The disk of paris is nearly full
              description: When only its reserve is left, commands that add data fail with MISCONF. Enlarge the disk, or delete keys or other files.
      - eval_time: 70m
        alertname: QuipuDiskFilling
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The disk of paris will be full within a day
              description: Enlarge the disk, or delete keys or other files.
  - interval: 1m
    input_series:
      - { series: 'quipu_memory_limit_bytes{instance="paris"}', values: "100x30" }
      - { series: 'quipu_memory_bytes{instance="paris"}', values: "60x30" }
      - { series: 'quipu_ids_bytes{instance="paris"}', values: "45x9 35x9 45x10" }
      - { series: 'quipu_ids_kept_for_sites{instance="paris"}', values: "0x9 1x20" }
    alert_rule_test:
      - { eval_time: 9m, alertname: QuipuIdsGrowing }
      - { eval_time: 19m, alertname: QuipuIdsGrowing }
      - eval_time: 27m
        alertname: QuipuIdsGrowing
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: The IDs at paris wait for an absent site, and have no room to double
              description: Memory grows with every count that has an ID. Bring back the sites that quipu doctor names, or raise --maxmemory. If one will not return, run quipu forget and send QUIPU.EXPEL.
  - interval: 1m
    input_series:
      - { series: 'quipu_log_retention_limit_bytes{instance="paris"}', values: "200x20" }
      - { series: 'quipu_peer_lag_bytes{instance="paris", site="tokyo"}', values: "0+10x20" }
      - { series: 'quipu_peer_up{instance="paris", site="tokyo"}', values: "0x20" }
      - { series: 'quipu_peer_lag_bytes{instance="paris", site="oslo"}', values: "150x20" }
      - { series: 'quipu_peer_up{instance="paris", site="oslo"}', values: "1x20" }
    alert_rule_test:
      - { eval_time: 10m, alertname: QuipuLogNearLimit }
      - eval_time: 13m
        alertname: QuipuLogNearLimit
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, site: tokyo }
            exp_annotations:
              summary: tokyo lacks more than half of the write-ahead log that paris keeps for it
              description: Beyond that limit, the site needs a snapshot when it returns. Bring it back, raise --wal-retention and provide the disk space, or run quipu forget.
  - interval: 1m
    input_series:
      - { series: 'quipu_config_drift{instance="paris", check="peers"}', values: "0 1x20" }
      - { series: 'quipu_config_drift{instance="paris", check="settings"}', values: "0 1x20" }
      - { series: 'quipu_config_drift{instance="paris", check="modes"}', values: "0 1x20" }
      - { series: 'quipu_config_drift{instance="paris", check="users"}', values: "0 1x20" }
      - { series: 'quipu_config_drift{instance="paris", check="certificate"}', values: "0 1x20" }
      - { series: 'quipu_config_drift{instance="paris", check="ids"}', values: "0 1x20" }
    alert_rule_test:
      - { eval_time: 1m, alertname: QuipuForeignPeers }
      - eval_time: 20m
        alertname: QuipuForeignPeers
        exp_alerts:
          - exp_labels: { severity: critical, instance: paris, check: peers }
            exp_annotations:
              summary: A peer of paris belongs to another cluster
              description: The two clusters share no data, and a site without a majority of its peers decides nothing. Start the stray server with an empty data directory. quipu doctor names it.
      - { eval_time: 1m, alertname: QuipuSettingsDiffer }
      - eval_time: 20m
        alertname: QuipuSettingsDiffer
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, check: settings }
            exp_annotations:
              summary: The settings in effect at paris differ from its file
              description: The next restart changes them, or fails. quipu doctor names each setting. Restart one site at a time to follow the file, or correct the file.
      - { eval_time: 1m, alertname: QuipuModesDiffer }
      - eval_time: 20m
        alertname: QuipuModesDiffer
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, check: modes }
            exp_annotations:
              summary: The consistency modes at paris differ from its settings
              description: Keys that should be strong may be local. quipu doctor names the prefix, and the quipu home command that corrects it.
      - { eval_time: 1m, alertname: QuipuUsersDiffer }
      - eval_time: 20m
        alertname: QuipuUsersDiffer
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, check: users }
            exp_annotations:
              summary: The users at paris differ from its settings
              description: An old password may still be valid. Send ACL LOAD to follow the file, or put the lines of ACL LIST into it to keep the users. quipu doctor names them.
      - { eval_time: 1m, alertname: QuipuCertificate }
      - eval_time: 20m
        alertname: QuipuCertificate
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, check: certificate }
            exp_annotations:
              summary: A certificate of paris ends within 30 days, or cannot be used
              description: After its end, clients and sites cannot connect. Run quipu init --renew, and copy the new files. quipu doctor names the file and the cause.
      - { eval_time: 1m, alertname: QuipuIdsForgotten }
      - eval_time: 20m
        alertname: QuipuIdsForgotten
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris, check: ids }
            exp_annotations:
              summary: paris remembers no IDs
              description: Each retry of QUIPU.ONCE or QUIPU.INCRBY counts again. Raise remember-ids.
  # The clock of a test starts at 0, so this certificate expires after three days and ten minutes.
  - interval: 1m
    input_series:
      - { series: 'quipu_certificate_expiry_timestamp_seconds{instance="paris"}', values: "259800x20" }
    alert_rule_test:
      - { eval_time: 9m, alertname: QuipuCertificateExpiring }
      - eval_time: 11m
        alertname: QuipuCertificateExpiring
        exp_alerts:
          - exp_labels: { severity: critical, instance: paris }
            exp_annotations:
              summary: A certificate of paris expires in less than three days
              description: Clients and sites are about to lose their connections. Run quipu init --renew, and copy the new files.
  - interval: 1m
    input_series:
      - { series: 'quipu_slots_unserved{instance="paris"}', values: "0 4096 0 4096x5" }
    alert_rule_test:
      - { eval_time: 2m, alertname: QuipuSlotsUnserved }
      - eval_time: 5m
        alertname: QuipuSlotsUnserved
        exp_alerts:
          - exp_labels: { severity: critical, instance: paris }
            exp_annotations:
              summary: paris knows no server for 4096 hash slots
              description: Their keys fail with CLUSTERDOWN. quipu doctor names the ranges, and the machine to start or replace.
  - interval: 1m
    input_series:
      - { series: 'quipu_stock_lost_units{instance="paris"}', values: "0 300x10" }
    alert_rule_test:
      - { eval_time: 3m, alertname: QuipuStockLost }
      - eval_time: 8m
        alertname: QuipuStockLost
        exp_alerts:
          - exp_labels: { severity: warning, instance: paris }
            exp_annotations:
              summary: paris knows 300 units of stocks that no site can sell
              description: quipu doctor lists the keys, and quipu reclaim puts the units on sale again.
