//! The words of the conditions of a RedisGroup and a RedisBackup.
//!
//! A status has the name of the variant, and users match it. So no variant may be renamed.

macro_rules! words {
    ($(#[$doc:meta])* $name:ident: $($word:ident),+) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($word),+
        }

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$word),+];

            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$word => stringify!($word)),+
                }
            }

            /// `None` for a word that this version doesn't know.
            pub fn parse(text: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|word| word.as_str() == text)
            }
        }
    };
}

words! {
    /// The type of a condition.
    Kind: Available, Ready, Reconciling, Stalled, Protected, Spread, DataKept, PasswordClean, Restored,
    RequestAccepted, PodsPublished, BackedUp, Following, VolumesGrown, TlsApplied, CanGrow, Complete
}

words! {
    /// Whether a condition holds.
    Status: True, False, Unknown
}

macro_rules! reasons {
    ($($reason:ident [$($kind:ident),+] $meaning:literal,)+) => {
        words! {
            /// Why a condition has its status.
            Reason: $($reason),+
        }

        impl Reason {
            /// The conditions that can have it. `Reconciling` and `Stalled` repeat the reason of `Ready`.
            pub const fn kinds(self) -> &'static [Kind] {
                match self {
                    $(Self::$reason => &[$(Kind::$kind),+]),+
                }
            }

            /// Its text in the reference.
            pub const fn meaning(self) -> &'static str {
                match self {
                    $(Self::$reason => $meaning),+
                }
            }
        }
    };
}

reasons! {
    PrimaryReady [Available] "the Service leads to a primary that is ready",
    NoPrimary [Available] "no primary is ready, or the Service leads to a replica",
    PrimarySilent [Available] "the primary doesn't answer the operator",
    WritesRefused [Available, Ready] "a primary lacks replicas in sync, has full memory or a full volume, or is stopping",
    SlotsServed [Available] "each slot has a primary that serves it",
    SlotsNotServed [Available] "a slot has no primary that serves it, or no instance is ready",
    SlotsUnknown [Available] "the operator has no reply from any instance",

    Ready [Ready] "the instances are as the spec describes them",
    Paused [Ready] "`spec.paused` is true",
    Applying [Ready] "the operator writes the group's objects",
    Scaling [Ready] "the number of instances changes",
    Resizing [Ready] "the instances get other resources while they run",
    UpdatingReplicas [Ready] "the replicas are replaced, one at a time",
    UpdatingPrimary [Ready] "the primary hands over its role and is replaced",
    SwitchingOver [Ready] "a requested switchover is open",
    Replacing [Ready] "a requested replacement of a Pod is open",
    ChangingPassword [Ready] "a request for a new password is open",
    RollingBack [Ready] "a requested rollback of the data is open",
    ConvertingFiles [Ready] "a server writes the append-only file that the next one loads",
    WaitingForDeletion [Ready] "objects or Pods of an earlier group with this name still exist",
    WaitingForSwitchover [Ready] "`update.primary` is `Manual`, and only the primary is not updated",
    WaitingForInstance [Ready] "an instance is starting or synchronizing",
    WaitingForPrimary [Ready] "the group or a shard has no primary yet",
    WaitingForRecord [Ready, Protected] "the vedettes must begin or end strict mode, or count an instance",
    StrictRefused [Ready, Protected] "a field of the spec conflicts with `failover.strictReplicas`",
    MemoryTooSmall [Ready] "the memory limit or `maxmemory` is below the size of the data",
    TooFewDatabases [Ready] "`databases` would be lower than the data or the files may need",
    VolumeFull [Ready] "a server can't write its append-only file or its snapshot",
    OnlyCopy [Ready] "an instance without a volume has data that the primary lacks",
    NotPersistent [Ready] "`replicas` is 0, but the servers save no file, so they keep running",
    VersionTooOld [Ready] "a replica can't read the primary's data",
    PodRefused [Ready] "a quota or a policy refuses a Pod",
    SecondOperator [Ready, PodsPublished] "two operators are installed for this namespace",
    TwoDisruptionBudgets [Ready] "a second PodDisruptionBudget selects the Pods, so none can be evicted",
    Unschedulable [Ready] "no node has room for a Pod",
    WaitingForVolume [Ready] "a Pod's volume isn't provisioned yet, or its node can't be used",
    NodeLost [Ready, Following] "a Pod's node doesn't answer",
    ImageUnavailable [Ready] "the image doesn't exist, or the registry refuses it",
    InstanceFails [Ready] "a container can't start, or keeps exiting",
    InstanceUnreachable [Ready] "the operator can't connect or log in to an instance",
    SettingRefused [Ready] "a line of `config`, the rules of a user or the client certificate is refused",
    PasswordMissing [Ready] "a user's Secret doesn't exist, or has no password",
    FleetWithoutPassword [Ready] "the fleet of the namespace has no password for the instances",
    CertificateMissing [Ready] "the Secret of `tls` doesn't exist or is incomplete",
    CertificateExpired [Ready] "the certificate in the Secret of `tls` has expired",
    CertificateRefused [Ready] "cert-manager isn't installed, or refuses the request",
    WaitingForCertificate [Ready] "cert-manager has not issued the certificate yet",
    WaitingForFleet [Ready] "the Pods of the vedettes don't mount the client certificate yet",
    WaitingForAddress [Ready] "a Service of `service.perInstance` has no address yet",
    OutsideUnsupported [Ready] "the servers can't announce the addresses of `service.perInstance`",
    WriteRefused [Ready, BackedUp, Following] "the API server refuses a write of the operator",
    NameTaken [Ready, BackedUp, Following] "an object with a needed name doesn't belong to the RedisGroup",
    WaitingForCutover [Ready] "you must start the cutover from `source`",
    Restoring [Ready] "the data of `source` haven't arrived yet",
    RestoreFailed [Ready] "the data of `source` couldn't be loaded",
    SourceMissing [Ready] "an object that `source` names doesn't exist or can't be used",
    SourceUnreachable [Ready] "the first instance has no link to `source.address`",
    SourceUnsuitable [Ready] "`source` doesn't fit the RedisGroup, or the volumes have other data",
    Synchronizing [Ready] "an instance copies the data of `source.address`, or of its shard's primary",
    WaitingForInstances [Ready] "a new Redis Cluster waits for its instances",
    Creating [Ready] "the shards of a new Redis Cluster get their slots",
    Joining [Ready] "an instance joins the Redis Cluster or its shard",
    Settling [Ready] "the instances of a Redis Cluster don't agree yet",
    RepairingAddresses [Ready] "the operator corrects old addresses in a Redis Cluster",
    Forgetting [Ready] "the operator removes a node that is gone from the Redis Cluster",
    Recovering [Ready] "the operator gives slots without an owner to an instance",
    HandingOver [Ready] "a shard's primary hands over its role",
    FailingOver [Ready] "a replica replaces a shard's failed primary",
    Resharding [Ready] "slots move, or wait for the instance that the message names",
    MigrationFailed [Ready] "a server has given up a move of slots",
    NotEnoughMemory [Ready] "the keys of the slots that move don't fit into their target",
    InstanceDown [Ready] "no server runs in a Pod of a Redis Cluster",
    InstanceSilent [Ready, Protected] "an instance doesn't answer the operator",
    OtherServer [Ready] "the server at a Pod's address has the name or the node id of another Pod",
    PrimaryDown [Ready] "a shard's primary is down, and no replica has replaced it yet",
    PrimaryLost [Ready] "a shard's primary is gone, and no instance has taken its slots yet",
    NoMajority [Ready] "too few primaries answer for an election",
    DataLost [Ready] "slots have lost their keys, and you must accept the loss",
    ForeignInstance [Ready] "an instance has the data of another Redis Cluster",
    UnassignedKeys [Ready] "a primary has keys and no slots",
    UnknownNode [Ready] "the Redis Cluster has a node that is none of its Pods",

    Protected [Protected] "no failover loses a write that WAIT has confirmed",
    FailoverWouldWait [Protected] "strict mode is in force, but a failover may wait for an instance",
    Preparing [Protected] "the servers don't have the directives of strict mode yet",
    WaitingForReplicas [Protected, PodsPublished] "too few replicas follow the primary",
    WaitingForSource [Protected, PodsPublished] "the restore or the takeover of `source` isn't complete",
    Stopped [Protected, PodsPublished] "`replicas` is 0",
    NotChecked [Protected] "the operator doesn't read the servers at present",
    SettingsDiffer [Protected] "a server has a directive that strict mode doesn't allow",
    StartsWithRole [Protected] "a Pod's command lets its server restart as a primary",
    UnknownReplica [Protected] "the primary has a replica that is not an instance of the group",

    Crowded [Spread] "one node runs all instances, most vedettes or half of the primaries",
    NoOtherNode [Spread] "Pods share a node, and no other node is usable",
    NodesUnknown [Spread] "Pods share a node, and the operator may not read nodes",
    SingleNode [Spread] "the Kubernetes cluster has only one node for Pods",

    RestartedEmpty [DataKept] "a shard's primary has restarted without its data",
    BackupNotRestored [DataKept] "the group has started empty, and its store has the backup of an earlier group",
    StoreUnread [DataKept] "the group has started empty, and its store can't be read",

    VolumeTooSmall [VolumesGrown] "a volume is smaller than `storage.size`, which can still be set back",

    WithinBounds [CanGrow] "the group needs nothing that it can't get",
    LoadUnknown [CanGrow] "the group is paused or stopped, or a primary doesn't answer the operator",
    AtBound [CanGrow] "the group needs more than `autoscale` allows",
    CacheAtBound [CanGrow] "the group has its largest size, and evicts keys",
    Uneven [CanGrow] "one shard is full or busy, and more shards wouldn't help it",
    NoRoom [CanGrow] "a quota or the nodes leave no room for larger or more Pods",
    VolumeCannotGrow [CanGrow] "more memory needs larger volumes, and they don't grow",
    GrowthWaits [CanGrow] "the group needs more, but an earlier change hasn't ended",

    TlsPending [TlsApplied] "an instance has no certificate yet, so `tls` can still be removed",

    LineFeed [PasswordClean] "a password ends with a line feed",

    Restored [Restored] "the data of `source` have arrived",

    RequestRefused [RequestAccepted] "the request in an annotation is impossible or malformed",

    Published [PodsPublished] "each selected Pod has its hash",
    Publishing [PodsPublished] "the operator hasn't written the hashes yet",
    HashRefused [PodsPublished] "there is no primary, or it refuses a write",
    KeyTaken [PodsPublished] "a key has a value that the operator didn't write",
    TooManyPods [PodsPublished] "more than 1,000 Pods are selected",
    PodsUnknown [PodsPublished] "the selector is invalid, or the Pods can't be listed",

    Verified [BackedUp] "the last backup is stored and verified",
    BackupFailed [BackedUp] "the last Job has failed",
    PodNotStarted [BackedUp, Following] "the Pod of a Job or of the follower can't start",
    SecretMissing [BackedUp, Following] "a Secret of `backup`, or a key in it, is missing",
    ScheduleRefused [BackedUp] "the API server refuses the CronJob",
    NoBackupYet [BackedUp] "no backup has ended yet",
    Suspended [BackedUp] "`backup.suspend` is true, or `replicas` is 0",
    JobsUnknown [BackedUp] "the operator can't read the Jobs",

    WritesStored [Following] "new writes become restorable",
    FollowerFailing [Following] "the follower reports an error",
    FollowerBehind [Following] "the newest restorable time is over 5 minutes older than `interval` allows",
    FollowerStarting [Following] "the follower has stored no writes yet",
    FollowerWaiting [Following] "the group is stopped, or waits for the data or the cutover of `source`",
    FollowerSilent [Following] "the follower doesn't answer the operator",
    FollowerUnknown [Following] "the operator can't read the follower's objects",

    Pending [Complete] "the Job of the RedisBackup can't be created yet",
    Running [Complete] "the Job of the RedisBackup hasn't ended",
    Complete [Complete] "the snapshot of the RedisBackup is stored and verified",
    Failed [Complete] "the RedisBackup has ended without a known snapshot",
}
