package clusterhealth

// Kind classifies a Problem.
type Kind string

// Problem kinds. See kindsBySeverity for their ranking.
const (
	NoCluster         Kind = "no-cluster"
	Leaderless        Kind = "leaderless"
	Restoring         Kind = "restoring"
	OutOfService      Kind = "quarantined"
	NodeDown          Kind = "node-down"
	NodeUnresponsive  Kind = "node-unresponsive"
	NodeImpaired      Kind = "node-impaired"
	NodeFenced        Kind = "node-fenced"
	ListenerSuspended Kind = "listener-suspended"
	DiskLow           Kind = "disk-low"
	Waiting           Kind = "waiting"
	UnderReplicated   Kind = "under-replicated"
	Lagging           Kind = "lagging"
	StoreQuarantined  Kind = "store-quarantined"
	BackupFailing     Kind = "backup-failing"
	PoolNearlyFull    Kind = "pool-nearly-full"
	BackupPartial     Kind = "backup-partial"
	NotActive         Kind = "not-active"
	Moving            Kind = "moving"
	ConsumersBlocked  Kind = "consumers-blocked"
	TooFewReplicas    Kind = "too-few-replicas"
	RackQuorum        Kind = "rack-quorum"
	TwoReplicas       Kind = "two-replicas"
	Cordoned          Kind = "cordoned"
	Throttled         Kind = "throttled"
	RebalancingPaused Kind = "rebalancing-paused"
	OwnershipPending  Kind = "ownership-pending"
	UploadStalled     Kind = "upload-stalled"
	RemoteReadFailing Kind = "remote-read-failing"
	WorkSuspended     Kind = "work-suspended"
)

var kindsBySeverity = []Kind{
	NoCluster, Leaderless, OutOfService, NodeDown, NodeUnresponsive, NodeImpaired, NodeFenced, DiskLow,
	ListenerSuspended, Waiting, Restoring,
	UnderReplicated, Lagging, PoolNearlyFull, RemoteReadFailing, UploadStalled, OwnershipPending,
	BackupFailing, BackupPartial, ConsumersBlocked, StoreQuarantined, NotActive, RackQuorum, TooFewReplicas,
	WorkSuspended, TwoReplicas, Cordoned, RebalancingPaused, Throttled, Moving,
}

// kindsByPhase lists the stall phases that have their own problem kind.
var kindsByPhase = map[Phase]Kind{
	Impaired: NodeImpaired, Fenced: NodeFenced, OutOfSpace: DiskLow, Archiving: UploadStalled,
	BackupFailed: BackupFailing, ReadingRemote: RemoteReadFailing, ClaimingBucket: OwnershipPending,
	BackupOmitting: BackupPartial, PoolFilling: PoolNearlyFull, RejectingConns: ListenerSuspended,
}

// backgroundPhases lists the stall phases that are reported as WorkSuspended.
var backgroundPhases = []Phase{EnforcingRetention, ExpiringProducers, Compacting, BalancingLeaders, MovingReplicas}

// informationalKinds are reported but do not mark the cluster unhealthy.
var informationalKinds = []Kind{
	RemoteReadFailing, UploadStalled, OwnershipPending, BackupFailing, ConsumersBlocked, StoreQuarantined, NotActive,
	BackupPartial, RackQuorum, TooFewReplicas, Moving, PoolNearlyFull, TwoReplicas, Cordoned, RebalancingPaused,
	Throttled, WorkSuspended,
}

// transientKinds may resolve quickly if no other problem exists.
var transientKinds = []Kind{Leaderless, UnderReplicated}
