# Alert rules for the instances of RedisGroups. docs/alerts.md says what to do about each. The
# group "redis" also works with redis_exporter. Rules for the vedettes are in fleets.yaml.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: vedette-operator
  labels:
    app.kubernetes.io/name: vedette-operator
spec:
  groups:
    - name: redis
      rules:
        - alert: RedisInstanceDown
          expr: redis_up == 0
          for: 2m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.instance }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} does not answer"
            runbook_url: docs/alerts.md#redisinstancedown

        - alert: RedisReplicaDisconnected
          expr: redis_master_link_up == 0
          for: 2m
          labels:
            severity: warning
          annotations:
            summary: "The replica {{ $labels.instance }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} has no connection to its primary"
            runbook_url: docs/alerts.md#redisreplicadisconnected

        - alert: RedisMemoryAlmostFull
          expr: redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.instance }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} uses more than 90 % of maxmemory"
            runbook_url: docs/alerts.md#redismemoryalmostfull

        - alert: RedisDiskWriteFailed
          expr: redis_aof_last_write_status == 0 or redis_rdb_last_bgsave_status == 0
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "{{ $labels.instance }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} can't write its data to disk"
            runbook_url: docs/alerts.md#redisdiskwritefailed

        - alert: RedisConnectionsRejected
          expr: increase(redis_rejected_connections_total[5m]) > 0
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.instance }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} has reached maxclients"
            runbook_url: docs/alerts.md#redisconnectionsrejected

    - name: redis-cluster
      rules:
        - alert: RedisClusterSlotsNotServed
          expr: max by (group_namespace, group) (vedette_operator_slots_served) < 16384
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: "{{ $labels.group_namespace }}/{{ $labels.group }} serves only {{ $value }} of 16384 slots"
            runbook_url: docs/alerts.md#redisclusterslotsnotserved

        - alert: RedisClusterShardWithoutReplica
          expr: max by (group_namespace, group, shard) (vedette_operator_shard_replicas_in_sync and vedette_operator_shard_instances > 1 or vedette_operator_shard_replicas_in_sync and on (group_namespace, group) vedette_operator_wanted_instances > 1) == 0
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: "Shard {{ $labels.shard }} of {{ $labels.group_namespace }}/{{ $labels.group }} has no replica that is in sync"
            runbook_url: docs/alerts.md#redisclustershardwithoutreplica

        - alert: RedisClusterMoveStuck
          expr: max by (group_namespace, group) (vedette_operator_slots_to_move > 0 and changes(vedette_operator_slots_to_move[5m]) == 0)
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.group_namespace }}/{{ $labels.group }} has {{ $value }} slots to move, and moves none"
            runbook_url: docs/alerts.md#redisclustermovestuck

    - name: redis-group
      rules:
        - alert: RedisGroupWritesRefused
          expr: max by (group_namespace, group) (vedette_operator_group_reason{condition="Available",reason="WritesRefused"})
          for: 2m
          labels:
            severity: critical
          annotations:
            summary: "A primary of {{ $labels.group_namespace }}/{{ $labels.group }} refuses writes"
            runbook_url: docs/alerts.md#redisgroupwritesrefused

        - alert: RedisGroupBackupFailed
          expr: max by (group_namespace, group) (vedette_operator_group_condition{condition="BackedUp"}) == 0 unless on (group_namespace, group) vedette_operator_group_reason{condition="BackedUp",reason=~"NoBackupYet|Suspended"}
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "The backup of {{ $labels.group_namespace }}/{{ $labels.group }} has failed, or can't start"
            runbook_url: docs/alerts.md#redisgroupbackupfailed

        - alert: RedisGroupStalled
          expr: max by (group_namespace, group) (vedette_operator_group_condition{condition="Stalled"}) == 1
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: "The operator can't bring {{ $labels.group_namespace }}/{{ $labels.group }} to its spec without your help"
            runbook_url: docs/alerts.md#redisgroupstalled

        - alert: RedisGroupCannotGrow
          expr: max by (group_namespace, group) (vedette_operator_group_condition{condition="CanGrow"}) == 0 unless on (group_namespace, group) vedette_operator_group_reason{condition="CanGrow",reason="LoadUnknown"}
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.group_namespace }}/{{ $labels.group }} needs more memory, volume or shards than it can get"
            runbook_url: docs/alerts.md#redisgroupcannotgrow
