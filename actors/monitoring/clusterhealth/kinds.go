package clusterhealth

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Kind classifies a Problem. The values are a public interface, and are sent between nodes.
type Kind string

// Problem kinds. Each needs a row in kinds and a section in docs/guides/runbooks.md.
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
	UsersFileInvalid  Kind = "users-file-invalid"
	CertificateHost   Kind = "certificate-lacks-host"
	SettingsDiffer    Kind = "settings-differ"
	DiskLow           Kind = "disk-low"
	ReadFailing       Kind = "disk-read-failing"
	LogCorrupt        Kind = "corrupt-log"
	RepairWaiting     Kind = "repair-waiting"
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
	HistoryDiverged   Kind = "history-diverged"
	Incompatible      Kind = "incompatible-version"
	UpgradePending    Kind = "upgrade-pending"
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

	DeadLettersFailing   Kind = "dead-letters-failing"
	ProtectionIncomplete Kind = "protection-incomplete"
)

// Severity is the urgency of a problem that persists.
type Severity string

// Severities. The values are metric and alert labels.
const (
	Critical Severity = "critical" // clients fail or data is corrupt; restarts and load do not cause it
	Warning  Severity = "warning"  // redundancy, performance or a background task is degraded
	Info     Severity = "info"     // usually intended by an operator
)

// kindInfo holds all properties of a Kind.
type kindInfo struct {
	kind     Kind
	severity Severity
	label    string // completes "node 2 ..." or "3 partitions ..." in the console

	harmless    bool // leaves the cluster healthy
	reported    bool // can be missed if a node's report is missing
	transient   bool // may resolve within a second if no other problem exists
	unready     bool // makes its node fail the readiness check
	objectStore bool // an operation on the object store fails or waits

	// symptomRank is positive if another fault of the same node can explain the problem. Any fault
	// with a lower rank does.
	symptomRank int
	// sparesReplicas is set if the problem cannot cause the symptoms of its node.
	sparesReplicas bool

	// The finding for a root cause of this kind. A kind has no cause if package diagnosis derives its
	// findings from further evidence, or if the problem's reason includes the remedy. PARTITION in
	// a remedy stands for the problem's partition.
	cause, remedy string
	code          diagnosis.Code   // defaults to the kind
	supersededBy  []diagnosis.Code // more specific findings, of package diagnosis or an earlier kind
}

// kinds defines all kinds, in display order.
var kinds = []kindInfo{
	{
		kind: Incompatible, severity: Critical, label: "incompatible",
		cause: "nodes run builds that cannot communicate; their data is intact",
		remedy: "restart the changed nodes with the build of the others, or stop all nodes together and start " +
			"them with the new build",
	},
	{
		kind: NoCluster, severity: Warning, label: "no cluster",
		cause:  "this node is not a cluster member",
		remedy: "check its peers or join setting, and start the other nodes",
	},
	{
		kind: SplitCluster, severity: Critical, label: "in another cluster",
		cause: "configured peers run as separate clusters, so clients may write to either",
		remedy: "choose the cluster to keep and stop the nodes of the others; start each with its original data " +
			"directory or, if it has none, move its directory aside and start it with an empty one and with join",
	},
	{
		kind: HistoryDiverged, severity: Critical, label: "with a diverged history",
		reported: true, sparesReplicas: true,
		cause: "a rolled-back disk was used, so some acknowledged records exist on only one side",
		remedy: "follow the reported steps, and delete no data directory or displaced store until you have " +
			"exported its records with troupe salvage; see the runbook history-diverged",
	},
	{kind: Leaderless, severity: Critical, label: "leaderless", transient: true},
	{
		kind: OutOfService, severity: Critical, label: "with a replica out of service",
		reported: true,
		cause:    "replicas are quarantined",
		remedy: "check the disk; a replica is rebuilt automatically if its partition has a quorum; otherwise run " +
			"troupe salvage, and then troupe cluster recover if the partition remains offline",
	},
	{
		kind: DuplicateAddress, severity: Critical, label: "duplicate address",
		sparesReplicas: true,
		cause:          "nodes advertise the same address, so clients send requests to the wrong node",
		remedy:         "set advertised.listeners to an address that reaches only the node itself, and restart the node",
	},
	{kind: NodeDown, severity: Warning, label: "down"},
	{
		kind: NodeUnresponsive, severity: Warning, label: "unresponsive",
		symptomRank: 5,
		cause:       "a node is connected but unresponsive",
		remedy:      "check the node for CPU overload or a paused process",
	},
	{
		kind: NodeImpaired, severity: Warning, label: "impaired",
		reported: true, symptomRank: 3, unready: true,
		cause:  "a node is impaired and declines leadership",
		remedy: "check the reported disk, link or coordinator",
	},
	{
		kind: NodeFenced, severity: Warning, label: "fenced",
		reported: true, symptomRank: 4, unready: true,
		cause:  "a node is fenced and rejects clients",
		remedy: "check its disk and its link to the metadata leader",
	},
	{kind: DiskLow, severity: Critical, label: "low on disk space", reported: true},
	{
		kind: RejectingClients, severity: Critical, label: "rejecting clients",
		reported: true, unready: true,
		cause: "a node rejects clients",
		remedy: "correct the reported startup file or truststore; if the cluster differs from a correct file, run " +
			"troupe apply -f FILE against another node; if the node is still starting or has no OAuth signing keys, " +
			"check its log",
		supersededBy: []diagnosis.Code{diagnosis.Code(Incompatible)},
	},
	{
		kind: ReadFailing, severity: Critical, label: "disk reads failing",
		reported: true,
		cause:    "a node cannot read its data, so consumers of these records make no progress",
		remedy: "give the node's user access to the reported file, or raise the reported limit; no restart is " +
			"required",
	},
	{
		kind: LogCorrupt, severity: Critical, label: "corrupt log",
		reported: true,
		cause:    "no replica has an intact copy of some records, so consumers stop there, or a replica cannot start",
		remedy: "restore the reported file from a copy; otherwise follow the runbook corrupt-log, which gives up " +
			"these records",
	},
	{
		kind: RepairWaiting, severity: Critical, label: "waiting for a repair",
		reported: true,
		cause:    "a replica cannot read damaged records, but an intact copy may exist elsewhere",
		remedy:   "follow the advice in the evidence, and delete no records",
	},
	{
		kind: PartitionErrors, severity: Critical, label: "requests failing",
		reported: true, symptomRank: 7,
		cause:  "requests for a partition keep failing with a server error",
		remedy: "resolve the reported error; if its cause is unclear, restart the node, which moves its leaderships",
	},
	{
		kind: Waiting, severity: Warning, label: "stalled",
		reported: true, symptomRank: 6,
		cause:  "replica operations are stalled",
		remedy: "check the disks and peer connections of the listed nodes",
	},
	{
		kind: Restoring, severity: Info, label: "being restored",
		cause:  "topics are being restored, so their clients must wait",
		remedy: "if troupe backup restore is no longer running, repeat it or delete the topics",
	},
	{kind: UnderReplicated, severity: Warning, label: "under-replicated", transient: true},
	{
		kind: Lagging, severity: Warning, label: "with a lagging replica",
		reported: true, symptomRank: 8,
		cause:        "followers are lagging",
		remedy:       "check the disk and network load of their nodes",
		supersededBy: []diagnosis.Code{diagnosis.ReplicaLagging, diagnosis.BacklogGrowing, diagnosis.RecoveryStalled},
	},
	{
		kind: SlowDisk, severity: Warning, label: "slow disk",
		harmless: true, reported: true, symptomRank: 1,
		cause:  "a disk is slow or hung, which delays the writes that need it",
		remedy: "check the disk with iostat -x 1; move other workloads off it, raise its limits or replace it",
	},
	{
		kind: CPUStarved, severity: Warning, label: "short of CPU time",
		harmless: true, reported: true, symptomRank: 2,
		cause:  "a node is short of CPU time",
		remedy: "raise its CPU limit, or move other workloads off its machine; also check for swapping and paused VMs",
	},
	{
		kind: SchemaWorkOverdue, severity: Warning, label: "schema work overdue",
		reported: true, sparesReplicas: true,
		cause: "schema compilation or validation is overdue, so registry requests or validated writes time out",
		remedy: "reduce the load or simplify the schemas of the listed principal; restart the node if a job does " +
			"not end",
	},
	{
		kind: StartupFileFailed, severity: Warning, label: "startup file rejected",
		harmless: true, reported: true,
		cause: "a node serves clients, but cannot apply its startup file",
		remedy: "correct the file, which the node rereads within 15 seconds, or restart with the reported " +
			"--apply-allow; if the cluster differs from a correct file, run troupe apply -f FILE",
	},
	{
		kind: UsersFileInvalid, severity: Warning, label: "with an invalid users file",
		harmless: true, reported: true,
		cause:  "a node cannot load all of its PLAIN users file, and would not start with it",
		remedy: "correct the reported file, which the node rereads within seconds",
	},
	{
		kind: CertificateHost, severity: Warning, label: "with a certificate for other hosts",
		harmless: true, reported: true,
		cause:  "a certificate lacks the advertised host of its listener, so clients that verify it cannot connect",
		remedy: "add the host, as with troupe tls node N --host HOST, and install the new files on the node",
	},
	{
		kind: SettingsDiffer, severity: Warning, label: "settings differ",
		harmless: true,
		cause:    "nodes were started with different values of cluster-wide settings",
		remedy: "finish the rolling restart, or correct the configuration of the listed nodes and restart them; " +
			metadata.DynamicDefaultRemedy + "; before you decommission a node that will not return, give the " +
			"other nodes its values that must still apply",
	},
	{
		kind: PoolNearlyFull, severity: Warning, label: "resource pool nearly full",
		harmless: true, reported: true,
		cause: "a resource pool is nearly full, so clients may be delayed or rejected",
		remedy: "reduce the usage of its largest user, or raise the limit; most pools are a fraction of the memory " +
			"setting",
	},
	{
		kind: RemoteReadFailing, severity: Warning, label: "remote reads failing",
		harmless: true, reported: true, objectStore: true,
		cause:  "reads from the object store are failing, so consumers of these records make no progress",
		remedy: "restore access to the bucket, or restore a missing or corrupt object under the same key",
	},
	{
		kind: UploadStalled, severity: Warning, label: "upload stalled",
		harmless: true, reported: true, objectStore: true,
		cause:  "object store operations are failing, so tiered topics may fill the local disks",
		remedy: "troupe self-test --object-store URL   # on the listed node, with its credentials",
	},
	{
		kind: OwnershipPending, severity: Warning, label: "confirming bucket ownership",
		harmless: true, reported: true, objectStore: true,
		cause: "uploads, backups and object deletions wait until the restarted cluster has confirmed that it owns " +
			"its objects",
		remedy: "wait for about a minute; if the problem remains, check the node's access to the object store",
	},
	{
		kind: BackupFailing, severity: Warning, label: "backups failing",
		harmless: true, reported: true, objectStore: true,
		cause:  "backups are failing",
		remedy: "resolve the reported error, then run troupe backup create",
	},
	{
		kind: BackupPartial, severity: Warning, label: "backups omitting topics",
		harmless: true, reported: true, objectStore: true,
		cause:  "the latest restore point lacks selected topics",
		remedy: "troupe backup status   # lists the topics and the causes",
	},
	{
		kind: ConsumersBlocked, severity: Warning, label: "blocked by an open transaction",
		harmless: true, reported: true,
		code:   diagnosis.OpenTransaction,
		cause:  "an open transaction is blocking read_committed consumers",
		remedy: "troupe explain stuck PARTITION",
	},
	{
		kind: DeadLettersFailing, severity: Warning, label: "with failing dead-letter writes",
		harmless: true, reported: true,
		cause: "a share group cannot write dead letters, so it retains the rejected records, and stops at its " +
			"limit of records in flight",
		remedy: "resolve the reported error, or set errors.deadletterqueue.topic.name of the group to another " +
			"topic; the write is repeated within 30 seconds",
	},
	{kind: StoreQuarantined, severity: Warning, label: "store quarantined", harmless: true, reported: true},
	{kind: NotActive, severity: Info, label: "not active", harmless: true, reported: true},
	{kind: RackQuorum, severity: Info, label: "quorum depends on one rack", harmless: true},
	{kind: LeaderRacks, severity: Info, label: "leader racks not applied", harmless: true},
	{kind: TooFewReplicas, severity: Info, label: "below the replication factor", harmless: true},
	{kind: WorkSuspended, severity: Info, label: "background work suspended", harmless: true, reported: true},
	{kind: TwoReplicas, severity: Info, label: "two replicas", harmless: true},
	{kind: ProtectionIncomplete, severity: Info, label: "protection depends on defaults", harmless: true},
	{kind: SharedListener, severity: Info, label: "shared listener address", harmless: true},
	{kind: UpgradePending, severity: Info, label: "feature level can be raised", harmless: true},
	{kind: Cordoned, severity: Info, label: "cordoned", harmless: true},
	{kind: RebalancingPaused, severity: Info, label: "rebalancing paused", harmless: true},
	{kind: Throttled, severity: Info, label: "moves throttled", harmless: true},
	{kind: Moving, severity: Info, label: "reassigning", harmless: true},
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

// Label returns the kind's display text.
func (k Kind) Label() string { return k.info().label }

// FailsReadiness reports whether the kind makes its node unready. Such a node can remain in the
// ISR, but may be unable to persist a write or to serve clients.
func (k Kind) FailsReadiness() bool { return k.info().unready }

// ConcernsObjectStore reports whether the kind describes an operation on the object store.
func (k Kind) ConcernsObjectStore() bool { return k.info().objectStore }

// position returns the kind's index in kinds, or len(kinds) if it is unknown.
func (k Kind) position() int {
	for i := range kinds {
		if kinds[i].kind == k {
			return i
		}
	}
	return len(kinds)
}

func (k Kind) isKnown() bool { return k.position() < len(kinds) }

// info returns the kind's row, which must not be modified. It generates a row for a kind from a
// newer release.
func (k Kind) info() *kindInfo {
	if i := k.position(); i < len(kinds) {
		return &kinds[i]
	}
	return &kindInfo{
		kind: k, severity: Warning, label: string(k),
		cause:  "a node with a newer version reports the problem " + string(k),
		remedy: "run troupe cluster status with the --address of that node, which has the remedy",
	}
}

// Severity returns the urgency of the problem if it persists.
func (p Problem) Severity() Severity {
	hasAlert := slices.Contains([]Severity{Critical, Warning, Info}, p.reportedSeverity)
	if hasAlert && !p.Kind.isKnown() {
		return p.reportedSeverity
	}
	return p.Kind.Severity()
}

// Harmless reports whether the problem is informational and leaves the cluster healthy.
func (p Problem) Harmless() bool {
	if !p.Kind.isKnown() {
		return p.reportedHarmless
	}
	return p.Kind.info().harmless
}
