package clusterhealth

import "slices"

// Kind classifies a Problem.
type Kind string

// Problem kinds. Each needs an entry in kinds and a section in docs/guides/runbooks.md.
const (
	NoCluster         Kind = "no-cluster"
	Leaderless        Kind = "leaderless"
	Restoring         Kind = "restoring"
	OutOfService      Kind = "quarantined"
	NodeDown          Kind = "node-down"
	NodeUnresponsive  Kind = "node-unresponsive"
	NodeImpaired      Kind = "node-impaired"
	NodeFenced        Kind = "node-fenced"
	RejectingClients  Kind = "rejecting-clients"
	StartupFileFailed Kind = "startup-file-rejected"
	DiskLow           Kind = "disk-low"
	ReadFailing       Kind = "disk-read-failing"
	LogCorrupt        Kind = "corrupt-log"
	PartitionErrors   Kind = "partition-errors"
	SlowDisk          Kind = "slow-disk"
	CPUStarved        Kind = "cpu-starved"
	Waiting           Kind = "waiting"
	UnderReplicated   Kind = "under-replicated"
	Lagging           Kind = "lagging"
	StoreQuarantined  Kind = "store-quarantined"
	BackupFailing     Kind = "backup-failing"
	PoolNearlyFull    Kind = "pool-nearly-full"
	BackupPartial     Kind = "backup-partial"
	DuplicateAddress  Kind = "duplicate-address"
	SplitCluster      Kind = "split-cluster"
	SharedListener    Kind = "shared-listener"
	NotActive         Kind = "not-active"
	Moving            Kind = "moving"
	ConsumersBlocked  Kind = "consumers-blocked"
	TooFewReplicas    Kind = "too-few-replicas"
	RackQuorum        Kind = "rack-quorum"
	LeaderRacks       Kind = "leader-racks"
	TwoReplicas       Kind = "two-replicas"
	Cordoned          Kind = "cordoned"
	Throttled         Kind = "throttled"
	RebalancingPaused Kind = "rebalancing-paused"
	OwnershipPending  Kind = "ownership-pending"
	UploadStalled     Kind = "upload-stalled"
	RemoteReadFailing Kind = "remote-read-failing"
	WorkSuspended     Kind = "work-suspended"
	SchemaWorkOverdue Kind = "schema-work-overdue"
)

// Severity is the urgency of a problem that persists.
type Severity string

// Severities. The values are metric and alert labels.
const (
	Critical Severity = "critical" // clients fail or data is corrupt; restarts and load do not cause it
	Warning  Severity = "warning"  // redundancy, performance or a background task is degraded
	Info     Severity = "info"     // usually intended by an operator
)

// kindInfo holds the properties of a Kind.
type kindInfo struct {
	kind     Kind
	severity Severity
	harmless bool // leaves the cluster healthy
	reported bool // can be missed if a node's report is missing
}

// kinds lists all kinds in display order.
var kinds = []kindInfo{
	{kind: NoCluster, severity: Warning},
	{kind: SplitCluster, severity: Critical},
	{kind: Leaderless, severity: Critical},
	{kind: OutOfService, severity: Critical, reported: true},
	{kind: DuplicateAddress, severity: Critical},
	{kind: NodeDown, severity: Warning},
	{kind: NodeUnresponsive, severity: Warning},
	{kind: NodeImpaired, severity: Warning, reported: true},
	{kind: NodeFenced, severity: Warning, reported: true},
	{kind: DiskLow, severity: Critical, reported: true},
	{kind: RejectingClients, severity: Critical, reported: true},
	{kind: ReadFailing, severity: Critical, reported: true},
	{kind: LogCorrupt, severity: Critical, reported: true},
	{kind: PartitionErrors, severity: Critical, reported: true},
	{kind: Waiting, severity: Warning, reported: true},
	{kind: Restoring, severity: Info},
	{kind: UnderReplicated, severity: Warning},
	{kind: Lagging, severity: Warning, reported: true},
	{kind: SlowDisk, severity: Warning, harmless: true, reported: true},
	{kind: CPUStarved, severity: Warning, harmless: true, reported: true},
	{kind: SchemaWorkOverdue, severity: Warning, reported: true},
	{kind: StartupFileFailed, severity: Warning, harmless: true, reported: true},
	{kind: PoolNearlyFull, severity: Warning, harmless: true, reported: true},
	{kind: RemoteReadFailing, severity: Warning, harmless: true, reported: true},
	{kind: UploadStalled, severity: Warning, harmless: true, reported: true},
	{kind: OwnershipPending, severity: Warning, harmless: true, reported: true},
	{kind: BackupFailing, severity: Warning, harmless: true, reported: true},
	{kind: BackupPartial, severity: Warning, harmless: true, reported: true},
	{kind: ConsumersBlocked, severity: Warning, harmless: true, reported: true},
	{kind: StoreQuarantined, severity: Warning, harmless: true, reported: true},
	{kind: NotActive, severity: Info, harmless: true, reported: true},
	{kind: RackQuorum, severity: Info, harmless: true},
	{kind: LeaderRacks, severity: Info, harmless: true},
	{kind: TooFewReplicas, severity: Info, harmless: true},
	{kind: WorkSuspended, severity: Info, harmless: true, reported: true},
	{kind: TwoReplicas, severity: Info, harmless: true},
	{kind: SharedListener, severity: Info, harmless: true},
	{kind: Cordoned, severity: Info, harmless: true},
	{kind: RebalancingPaused, severity: Info, harmless: true},
	{kind: Throttled, severity: Info, harmless: true},
	{kind: Moving, severity: Info, harmless: true},
}

// Kinds returns all kinds in display order.
func Kinds() []Kind {
	all := make([]Kind, len(kinds))
	for i, info := range kinds {
		all[i] = info.kind
	}
	return all
}

// Severity returns the kind's severity. An unknown kind is a warning.
func (k Kind) Severity() Severity { return k.info().severity }

func (k Kind) rank() int {
	return slices.IndexFunc(kinds, func(info kindInfo) bool { return info.kind == k })
}

func (k Kind) info() kindInfo {
	if i := k.rank(); i >= 0 {
		return kinds[i]
	}
	return kindInfo{kind: k, severity: Warning}
}

// kindsByPhase lists the stall phases that have their own problem kind.
var kindsByPhase = map[Phase]Kind{
	Impaired: NodeImpaired, Fenced: NodeFenced, OutOfSpace: DiskLow, Archiving: UploadStalled,
	BackupFailed: BackupFailing, ReadingRemote: RemoteReadFailing, ClaimingBucket: OwnershipPending,
	BackupOmitting: BackupPartial, PoolFilling: PoolNearlyFull, RejectingConns: RejectingClients,
	ReadingLog: ReadFailing, FailingRequests: PartitionErrors, ApplyingFile: StartupFileFailed,
	CheckingSchemas: SchemaWorkOverdue, WaitingForDisk: SlowDisk, WaitingForCPU: CPUStarved,
	CorruptLog: LogCorrupt,
}

// backgroundPhases lists the stall phases that are reported as WorkSuspended.
var backgroundPhases = []Phase{EnforcingRetention, ExpiringProducers, Compacting, BalancingLeaders, MovingReplicas}

// transientKinds may resolve quickly if no other problem exists.
var transientKinds = []Kind{Leaderless, UnderReplicated}
