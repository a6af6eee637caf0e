package clusterhealth

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// diagnose applies the shared diagnosis rules to an assessment, and appends a finding for each kind
// of problem that only node reports reveal.
func (snap Snapshot) diagnose(c *Cluster) []diagnosis.Finding {
	all := []diagnosis.Finding{}
	if !c.Healthy {
		all = append(all, snap.evidence(c).Diagnose()...)
	}

	index := map[diagnosis.Code]int{}
	for _, cause := range c.Causes() {
		f, ok := reportedFinding(cause.Problem)
		isAlreadyDiagnosed := cause.Kind == Lagging &&
			diagnosis.Has(all, diagnosis.ReplicaLagging, diagnosis.BacklogGrowing, diagnosis.RecoveryStalled)
		if !ok || isAlreadyDiagnosed {
			continue
		}

		i, seen := index[f.Code]
		if !seen {
			i = len(all)
			index[f.Code] = i
			all = append(all, f)
		}
		if len(all[i].Evidence) < maxEvidenceLines {
			all[i].Evidence = append(all[i].Evidence, cause.describe())
		}
	}
	return all
}

// maxEvidenceLines limits the problems quoted in one finding.
const maxEvidenceLines = 5

func (snap Snapshot) evidence(c *Cluster) diagnosis.Cluster {
	e := diagnosis.Cluster{Observer: int32(snap.Self), NoMetadataLeader: snap.MetaLeader < 0}
	for _, n := range c.Nodes {
		outage := snap.Outages[n.ID]
		node := diagnosis.Node{ID: int32(n.ID), Connected: n.Up, Downtime: outage.Duration, Stopped: outage.Graceful}
		node.EmptyDisk = snap.emptyDisks[n.ID]
		node.DiskLost = n.State == metadata.Replacing.String()
		for _, s := range snap.Reports[n.ID].Stalls {
			if s.Phase == OutOfSpace {
				node.DiskLow = s.Detail
			}
		}
		node.Recovery = snap.unexplainedRecovery(c, n.ID)
		e.Nodes = append(e.Nodes, node)
	}

	// Leadership can change during the assessment, so consider only the partitions with problems.
	affected := map[string]bool{}
	for _, x := range c.Problems {
		affected[x.Partition] = true
	}

	snap.forEachPartition(func(part *metadata.Partition) {
		if part.RaftGroup == metadata.MetaRaftGroup {
			e.Voters = nodeIDs(VoterNodes(part))
		} else if affected[PartitionName(part)] {
			p := snap.PartitionEvidence(part)
			p.OutOfSync = slices.DeleteFunc(p.OutOfSync, func(id int32) bool {
				return snap.isLagExplained(metadata.NodeID(id), part)
			})
			e.Partitions = append(e.Partitions, p)
		}
	})
	return e
}

// unexplainedRecovery returns a node's recovery progress, or nil if the node is not
// recovering or has a fault with its own finding.
func (snap Snapshot) unexplainedRecovery(c *Cluster, node metadata.NodeID) *backlog.Recovery {
	i := slices.IndexFunc(c.Recovering, func(r backlog.Recovery) bool { return r.Node == int32(node) })
	hasFault := snap.faults.at(faultLocation{node: node}) >= 0
	if i < 0 || hasFault {
		return nil
	}
	return &c.Recovering[i]
}

// isLagExplained reports whether a replica has a fault other than its lag. That fault has its own
// finding, and waiting for the replica would not help.
func (snap Snapshot) isLagExplained(node metadata.NodeID, part *metadata.Partition) bool {
	i := snap.faults.ofReplica(node, PartitionName(part))
	return i >= 0 && snap.faults.problems[i].Kind != Lagging
}

// PartitionEvidence returns the replication state of a partition. Only AwaitedNodes requires
// reports.
func (snap Snapshot) PartitionEvidence(part *metadata.Partition) diagnosis.Partition {
	e := diagnosis.Partition{Leader: -1, Voters: nodeIDs(VoterNodes(part))}
	e.Topic, e.Partition = part.Topic, part.Index
	if l := snap.leaderWithQuorum(part); l.Known {
		e.Leader = int32(l.Node)
		e.InSync = len(l.InSync)
		e.OutOfSync = nodeIDs(notInSync(part, l))
	} else if awaited := snap.awaitedNodes(part); awaited != nil {
		e.AwaitedNodes = nodeIDs(awaited)
	}
	if t := snap.Image.Topics[part.Topic]; t != nil && part.RaftGroup != metadata.MetaRaftGroup {
		e.MinISR = t.MinISR(part)
	}
	return e
}

// findStalledLeaders returns the new leaders that have been unable to commit for StallThresholdMS.
// Such a leader is not announced, so its partition appears to have none.
func (snap Snapshot) findStalledLeaders() map[storage.RaftGroupID]metadata.NodeID {
	leaders := map[storage.RaftGroupID]metadata.NodeID{}
	for _, node := range slices.Sorted(maps.Keys(snap.Reports)) {
		for _, s := range snap.Reports[node].Stalls {
			if s.Phase == BecomingLeader {
				leaders[s.RaftGroup] = node
			}
		}
	}
	return leaders
}

// awaitedNodes returns the recovering followers of a partition with a stalled new leader.
func (snap Snapshot) awaitedNodes(part *metadata.Partition) (awaited []metadata.NodeID) {
	leader, isStalled := snap.stalledLeaders[part.RaftGroup]
	if !isStalled {
		return nil
	}

	up := snap.votersUp(part)
	for _, r := range snap.Reports[snap.MetaLeader].Recovering {
		if node := metadata.NodeID(r.Node); node != leader && slices.Contains(up, node) {
			awaited = append(awaited, node)
		}
	}
	return awaited
}

func nodeIDs(nodes []metadata.NodeID) []int32 {
	ids := make([]int32, len(nodes))
	for i, n := range nodes {
		ids[i] = int32(n)
	}
	return ids
}

// reportedKinds holds the cause and remedy of the problems that package diagnosis does not cover.
var reportedKinds = map[Kind]struct{ cause, remedy string }{
	NoCluster: {"this node is not a cluster member", "check its peers or join setting, and start the other nodes"},
	OutOfService: {
		"replicas are quarantined",
		"check the disk; a replica is rebuilt automatically if its partition has a quorum; " +
			"otherwise run troupe salvage, and then troupe cluster recover if the partition remains offline",
	},
	NodeUnresponsive: {"a node is connected but unresponsive", "check the node for CPU overload or a paused process"},
	BackupFailing:    {"backups are failing", "resolve the reported error, then run troupe backup create"},
	NodeImpaired:     {"a node is impaired and declines leadership", "check the reported disk, link or coordinator"},
	NodeFenced:       {"a node is fenced and rejects clients", "check its disk and its link to the metadata leader"},
	Waiting:          {"replica operations are stalled", "check the disks and peer connections of the listed nodes"},
	Lagging:          {"followers are lagging", "check the disk and network load of their nodes"},
	ConsumersBlocked: {"an open transaction is blocking read_committed consumers", "troupe explain stuck PARTITION"},
	RejectingClients: {
		"a node rejects clients",
		"correct the reported startup file or truststore; if the node is still starting, check its log",
	},
	StartupFileFailed: {
		"a node serves clients, but cannot apply its startup file",
		"correct the file, which the node rereads within 15 seconds, or restart with the reported --apply-allow",
	},
	SplitCluster: {
		"configured peers run as separate clusters, so clients may write to either",
		"choose the cluster to keep and stop the nodes of the others; start each with its original data directory " +
			"or, if it has none, move its directory aside and start it with an empty one",
	},
	DuplicateAddress: {
		"nodes advertise the same address, so clients send requests to the wrong node",
		"set advertised.listeners to an address that reaches only the node itself, and restart the node",
	},
	ReadFailing: {
		"a node cannot read its data, so consumers of these records make no progress",
		"give the node's user access to the reported file, or raise the reported limit; no restart is required",
	},
	LogCorrupt: {
		"the only copy of some records is corrupt, so consumers stop there",
		"restore the reported file from a copy; otherwise stop the node and run troupe salvage",
	},
	PartitionErrors: {
		"requests for a partition keep failing with a server error",
		"resolve the reported error; if its cause is unclear, restart the node, which moves its leaderships",
	},
	SlowDisk: {
		"a disk is slow or hung, which delays the writes of its node",
		"check the disk with iostat -x 1; move other workloads off it, raise its limits or replace it",
	},
	CPUStarved: {
		"a node is short of CPU time",
		"raise its CPU limit, or move other workloads off its machine; also check for swapping and paused VMs",
	},
	Restoring: {
		"topics are being restored, so their clients must wait",
		"if troupe backup restore is no longer running, repeat it or delete the topics",
	},
	RemoteReadFailing: {
		"reads from the object store are failing, so consumers of these records make no progress",
		"restore access to the bucket, or restore a missing or corrupt object under the same key",
	},
	OwnershipPending: {
		"uploads, backups and object deletions wait until the restarted cluster has confirmed that it owns its objects",
		"wait for about a minute; if the problem remains, check the node's access to the object store",
	},
	SchemaWorkOverdue: {
		"schema compilation or validation is overdue, so registry requests or validated writes time out",
		"reduce the load or simplify the schemas of the listed principal; restart the node if a job does not end",
	},
	PoolNearlyFull: {
		"a resource pool is nearly full, so clients may be delayed or rejected",
		"reduce the usage of its largest user, or raise the limit; most pools are a fraction of the memory setting",
	},
	BackupPartial: {
		"the latest restore point lacks selected topics", "troupe backup status   # lists the topics and the causes",
	},
	UploadStalled: {
		"object store operations are failing, so tiered topics may fill the local disks",
		"troupe self-test --object-store URL   # on the listed node, with its credentials",
	},
}

func reportedFinding(x Problem) (diagnosis.Finding, bool) {
	text, ok := reportedKinds[x.Kind]
	code := diagnosis.Code(x.Kind)
	switch {
	case x.Kind == ConsumersBlocked && x.Partition == "":
		code = diagnosis.Rebalancing
		text.cause = "a group member is blocking a rebalance"
		text.remedy = "restart the consumer, or wait for its removal"
	case x.Kind == ConsumersBlocked:
		code = diagnosis.OpenTransaction
		text.remedy = "troupe explain stuck " + x.Partition
		if strings.HasPrefix(x.Reason, hangingReasonPrefix) {
			code = diagnosis.HangingTransaction
		}
	}

	return diagnosis.Finding{Code: code, Fault: true, Cause: text.cause, Remedies: []string{text.remedy}}, ok
}

// describe returns the problem's location, duration and reason.
func (p Problem) describe() string {
	if p.Node < 0 {
		return p.Reason
	}

	text := fmt.Sprintf("node %d", p.Node)
	if p.Partition != "" {
		text += ", " + p.Partition
	}
	if p.MS > 0 {
		text += fmt.Sprintf(", for %s", (time.Duration(p.MS) * time.Millisecond).Round(time.Second))
	}
	return text + ": " + p.Reason
}
