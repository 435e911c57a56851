# Alerting rules for Quipu servers. In prometheus.yml: rule_files: [prometheus-alerts.yml]
groups:
  - name: quipu
    rules:
      - alert: QuipuDown
        expr: up{job="quipu"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Clients of this site must use another one. If it is a fixed home, strong keys and locks fail at all sites until it returns or the home is moved.
      - alert: QuipuHomeUnavailable
        expr: quipu_home_up{site!="AUTO"} == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The home {{ $labels.site }} is unavailable to {{ $labels.instance }}"
          description: Locks, pops and scripts fail at this site. The line home_problem of INFO replication has the cause. If the home is lost, run quipu home SITE --force.
      - alert: QuipuHomeMissing
        expr: quipu_home_missing == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster of {{ $labels.instance }} has no home"
          description: Every site grants locks and pops elements on its own. Run quipu home SITE with the name of a site.
      - alert: QuipuNoLeader
        expr: quipu_election_has_leader == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no leader"
          description: Locks, pops and scripts fail at this site. The line home_problem of INFO replication names the missing voters. If a majority is lost for good, run quipu home SITE --force.
      - alert: QuipuNoSpareVoter
        expr: quipu_election_spare_voters == 0 and quipu_election_is_leader == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The leader {{ $labels.instance }} has no spare voter"
          description: The loss of one more voter stops strong keys and locks at all sites. Restart or replace the missing voter. quipu members names it.
      - alert: QuipuFailoverSuspended
        expr: quipu_election_awaits_voters == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster of {{ $labels.instance }} has too few voters for failover"
          description: Its home is fixed, so strong keys and locks fail if that site crashes. Add a site or a witness, and elections begin by themselves. To keep a fixed home, run quipu home SITE --fixed.
      - alert: QuipuForeignPeers
        expr: quipu_config_drift{check="peers"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A peer of {{ $labels.instance }} belongs to another cluster"
          description: The two clusters share no data, and a site without a majority of its peers decides nothing. Start the stray server with an empty data directory. quipu doctor names it.
      - alert: QuipuSettingsDiffer
        expr: quipu_config_drift{check="settings"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The settings in effect at {{ $labels.instance }} differ from its file"
          description: The next restart changes them, or fails. quipu doctor names each setting. Restart one site at a time to follow the file, or correct the file.
      - alert: QuipuModesDiffer
        expr: quipu_config_drift{check="modes"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The consistency modes at {{ $labels.instance }} differ from its settings"
          description: Keys that should be strong may be local. quipu doctor names the prefix, and the quipu home command that corrects it.
      - alert: QuipuUsersDiffer
        expr: quipu_config_drift{check="users"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The users at {{ $labels.instance }} differ from its settings"
          description: An old password may still be valid. Send ACL LOAD to follow the file, or put the lines of ACL LIST into it to keep the users. quipu doctor names them.
      - alert: QuipuCertificate
        expr: quipu_config_drift{check="certificate"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} ends within 30 days, or cannot be used"
          description: After its end, clients and sites cannot connect. Run quipu init --renew, and copy the new files. quipu doctor names the file and the cause.
      - alert: QuipuCertificateExpiring
        expr: quipu_certificate_expiry_timestamp_seconds - time() < 3 * 24 * 3600
        labels: { severity: critical }
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires in less than three days"
          description: Clients and sites are about to lose their connections. Run quipu init --renew, and copy the new files.
      - alert: QuipuIdsForgotten
        expr: quipu_config_drift{check="ids"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} remembers no IDs"
          description: Each retry of QUIPU.ONCE or QUIPU.INCRBY counts again. Raise remember-ids.
      - alert: QuipuFrequentElections
        expr: increase(quipu_election_leader_changes_total[15m]) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has seen more than 5 changes of the leader in 15 minutes"
          description: Decisions pause during each election. Look for a slow disk, a busy server or a failing link, and raise --failover-after if such delays are normal.
      - alert: QuipuNotReady
        expr: quipu_ready == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been waiting for a snapshot from its cluster for 10 minutes"
          description: Commands fail with LOADING. The server's log says why it cannot join.
      - alert: QuipuLogNotWritable
        expr: quipu_log_writable == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} rejects writes because its write-ahead log cannot be written"
          description: The disk is full or failing. INFO persistence shows the error (log_problem).
      - alert: QuipuDiskLow
        # Each snapshot frees some space, so the state can come and go.
        expr: avg_over_time(quipu_disk_low[10m]) > 0.25
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full"
          description: When only its reserve is left, commands that add data fail with MISCONF. Enlarge the disk, or delete keys or other files.
      - alert: QuipuDiskFilling
        expr: predict_linear(quipu_disk_free_bytes[6h], 86400) < 0 and quipu_disk_free_bytes < 0.4 * quipu_disk_size_bytes
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: Enlarge the disk, or delete keys or other files.
      - alert: QuipuDiskErrors
        expr: increase(quipu_disk_errors_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} reports errors"
          description: A write, an fsync or a snapshot has failed. The server's log has the error.
      - alert: QuipuSharedLogDown
        expr: quipu_shared_log_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot reach the shared log"
          description: The site keeps serving, but its changes do not replicate. With --fsync log, it rejects writes.
      - alert: QuipuSharedLogAtRisk
        expr: quipu_shared_log_warnings > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The shared log of {{ $labels.instance }} is at risk"
          description: NATS has too few replicas, too little space, or a release that loses streams. Run quipu doctor.
      - alert: QuipuStockLost
        expr: quipu_stock_lost_units > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} knows {{ $value }} units of stocks that no site can sell"
          description: quipu doctor lists the keys, and quipu reclaim puts the units on sale again.
      - alert: QuipuSlotsUnserved
        expr: quipu_slots_unserved > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no server for {{ $value }} hash slots"
          description: Their keys fail with CLUSTERDOWN. quipu doctor names the ranges, and the machine to start or replace.
      - alert: QuipuSiteUnlinked
        expr: quipu_peer_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to {{ $labels.site }}"
          description: Both sites keep serving, and their data diverges until the link is back. If the site will not return, run quipu forget.
      - alert: QuipuLogNearLimit
        # The lag grows steadily, whereas quipu_log_retained_bytes grows only with each snapshot.
        expr: (quipu_peer_lag_bytes > ignoring (site) group_left quipu_log_retention_limit_bytes / 2) and quipu_peer_up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} lacks more than half of the write-ahead log that {{ $labels.instance }} keeps for it"
          description: Beyond that limit, the site needs a snapshot when it returns. Bring it back, raise --wal-retention and provide the disk space, or run quipu forget.
      - alert: QuipuSiteBehind
        expr: quipu_peer_lag_bytes > 100e6 and on (instance, site) quipu_peer_up == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} is {{ $value | humanize1024 }}B behind {{ $labels.instance }}"
          description: The network between the sites, or the disk of {{ $labels.site }}, cannot keep up with the write rate.
      - alert: QuipuClockWrong
        expr: quipu_clock_ok == 0 or increase(quipu_clock_faults_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ $labels.instance }} is wrong, or was in the last 10 minutes
          description: The site keeps the time of its cluster and cannot become the home. Correct the clock before the site restarts.
      - alert: QuipuPeerClockWrong
        expr: quipu_peer_clock_ok == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} finds the clock of {{ $labels.site }} wrong"
          description: That site cannot become the home. Correct its clock before it restarts.
      - alert: QuipuRaces
        # The series of a prefix begins with its first race, which increase() does not see.
        expr: >-
          increase(quipu_races_total{kind=~"count|add|remove|swap|revive|expiry|edit|watch|merge"}[10m]) > 0
          or (quipu_races_total{kind=~"count|add|remove|swap|revive|expiry|edit|watch|merge"} > 0 unless quipu_races_total offset 10m)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has races of the kind {{ $labels.kind }} on the key prefix {{ $labels.prefix }}"
          description: Concurrent writes at two sites got replies that one Redis would not give, so a job may have run twice or never. Run quipu doctor.
      - alert: QuipuManyStarts
        expr: quipu_starts > 50000
        labels: { severity: warning }
        annotations:
          summary: The sites of {{ $labels.instance }}'s cluster were started more than 50,000 times
          description: No start is possible after 65,000. Copy the data to a new cluster.
      - alert: QuipuMemoryFull
        expr: quipu_memory_bytes > 0.9 * quipu_memory_limit_bytes and quipu_memory_limit_bytes > 0 and quipu_evicts == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses more than 90% of its memory limit"
          description: At the limit, commands that allocate memory fail with OOM. Raise --maxmemory, or set --maxmemory-policy.
      - alert: QuipuIdsGrowing
        expr: quipu_memory_bytes + quipu_ids_bytes > quipu_memory_limit_bytes and quipu_memory_limit_bytes > 0 and quipu_ids_kept_for_sites > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The IDs at {{ $labels.instance }} wait for an absent site, and have no room to double
          description: Memory grows with every count that has an ID. Bring back the sites that quipu doctor names, or raise --maxmemory. If one will not return, run quipu forget and send QUIPU.EXPEL.
      - alert: QuipuBusy
        expr: rate(quipu_main_thread_seconds_total[5m]) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The main thread of {{ $labels.instance }} is busy
          description: Commands are queueing. INFO commandstats shows which ones use the CPU time.
      - alert: QuipuClientsRefused
        expr: increase(quipu_connections_refused_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects connections"
          description: The number of clients exceeds --maxclients or the limit on open files.
      - alert: QuipuMessagesDropped
        expr: increase(quipu_pubsub_dropped_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops published messages"
          description: A subscriber or a link is too slow, or a link is down. The subscribers that missed messages are disconnected.
      - alert: QuipuClientsDisconnected
        expr: increase(quipu_clients_evicted_total[5m]) > 0 or increase(quipu_output_limit_disconnections_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} disconnects clients that take too much memory"
          description: The server's log names them. See client-output-buffer-limit and maxmemory-clients.
