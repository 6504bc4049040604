//! Kubernetes objects and settings for a `World`.

use crate::hosts::Family;

/// A Redis with three Pods, and a Service with vedette's label.
pub const REDIS: &str = "
apiVersion: v1
kind: Service
metadata:
  name: redis
  labels: {vedette.dev/group: mymaster}
  annotations: {vedette.dev/quorum: '2', vedette.dev/down-after-milliseconds: '1000'}
spec:
  selector: {app: redis}
  ports: [{port: 6379}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  serviceName: redis
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      terminationGracePeriodSeconds: 5
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: redis
          image: redis
          args: [--appendonly, 'yes', --replicaof, 127.0.0.1, '1']
          ports: [{containerPort: 6379}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
";

/// These arguments make a data node start as a replica without a primary, until it gets a role.
pub const GUARD: &str = ", --replicaof, 127.0.0.1, '1'";
/// The name of the Service for replicas.
pub const REPLICAS: &str = "redis-replicas";
/// The Service for replicas.
pub const REPLICA_SERVICE: &str = "
apiVersion: v1
kind: Service
metadata: {name: redis-replicas}
spec:
  ports: [{port: 6379}]
";
/// Volumes that outlive the Pods.
pub const CLAIMS: &str = "
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
";

/// Settings of a `World`.
pub struct Layout<'a> {
    /// The address family of all hosts.
    pub family: Family,
    /// The number of spare hosts for replacement Pods.
    pub spare: usize,
    /// How many hosts are free for the test's own purposes, from `World::OTHERS` on.
    pub others: usize,
    /// The StatefulSet and its Service, as YAML.
    pub objects: String,
    /// Additional lines of the members' configuration.
    pub lines: &'a [&'a str],
    /// Whether the API server logs what the members write.
    pub audited: bool,
}
