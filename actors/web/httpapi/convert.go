package httpapi

import (
	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// convertAll converts each element. The result is never nil, so it is encoded as a JSON array.
func convertAll[From, To any](all []From, convert func(From) To) []To {
	out := make([]To, len(all))
	for i, v := range all {
		out[i] = convert(v)
	}
	return out
}

func nodeIDs(all []metadata.NodeID) []int32 {
	return convertAll(all, func(id metadata.NodeID) int32 { return int32(id) })
}

func toClusterStatus(c clusterhealth.Cluster) adminapi.ClusterStatus {
	p := c.Partitions
	out := adminapi.ClusterStatus{
		ClusterID: c.ClusterID, Healthy: c.Healthy, MetadataLeader: int32(c.MetaLeader), Features: c.Features,
		Nodes: convertAll(c.Nodes, toNodeHealth), Problems: convertAll(c.Problems, toProblem),
		Findings: convertAll(c.Findings, toFinding), Recoveries: convertAll(c.Recoveries, toRecovery),
		RecoveringNodes: convertAll(c.Recovering, toRecoveringNode),
		OwnerID:         c.OwnerID, FormerOwnerIDs: c.FormerOwnerIDs,
		Partitions: adminapi.PartitionCounts{
			Total: p.Total, Leaderless: p.Leaderless, UnderReplicated: p.UnderReplicated, Moving: p.Moving,
			QuarantinedReplicas: p.Quarantined, LaggingReplicas: p.Lagging, ReadReplicas: p.Readers,
		},
	}

	for i, root := range c.RootCauseIndexes() {
		out.Problems[i].RootCauseIndex = root
	}
	return out
}

func toNodeHealth(n clusterhealth.Node) adminapi.NodeHealth {
	return adminapi.NodeHealth{
		ID: int32(n.ID), Up: n.Up, State: n.State, Version: n.Version, Rack: n.Rack, KafkaAddress: n.Kafka,
		MetadataVoter: n.MetadataVoter, Replicas: n.Replicas, PreferredLeaders: n.PreferredLeaders,
		Leaders: n.Leaders, DiskUsedBytes: n.DiskUsed, DiskFreeBytes: n.DiskFree,
		Listeners: convertAll(n.Listeners, toListener), UnsupportedFileSystem: n.UnsupportedFileSystem,
	}
}

func toListener(l clusterhealth.Listener) adminapi.Listener {
	return adminapi.Listener{Name: l.Name, Address: l.Address, TLS: l.TLS}
}

func toRecoveringNode(r backlog.Recovery) adminapi.RecoveringNode {
	return adminapi.RecoveringNode{
		Node: r.Node, State: string(r.State), Replicas: r.Replicas, RebuildingReplicas: r.Rebuilding,
		RemainingBytes: r.Bytes, BytesPerSecond: r.BytesPerSecond, GrowthBytesPerSecond: r.GrowthPerSecond,
		RemainingSeconds: r.Seconds,
	}
}

func toProblem(p clusterhealth.Problem) adminapi.Problem {
	return adminapi.Problem{
		Kind: string(p.Kind), Node: int32(p.Node), Partition: p.Partition, Replica: uint64(p.Replica),
		DurationMS: p.MS, Reason: p.Reason, CausedByNodes: nodeIDs(p.CausedBy),
		Severity: string(p.Severity()), Harmless: p.Harmless(), AwaitedNodes: nodeIDs(p.Awaited),
	}
}

func toFinding(f diagnosis.Finding) adminapi.Finding {
	return adminapi.Finding{
		Code: string(f.Code), Fault: f.Fault, Cause: f.Cause, Evidence: f.Evidence, Remedies: f.Remedies,
		Nodes: f.Nodes,
	}
}

func toRecovery(r metadata.Recovery) adminapi.Recovery {
	return adminapi.Recovery{
		TimeMS: r.At, LostNodes: nodeIDs(r.Lost), UnrecoverablePartitions: r.Unrecoverable,
		RecreatedPartitions: r.Recreated,
		RecoveredPartitions: convertAll(r.RaftGroups, func(g metadata.RecoveredRaftGroup) adminapi.RecoveredPartition {
			return adminapi.RecoveredPartition{Partition: g.Name, Node: int32(g.Node), HighWatermark: g.HighWatermark}
		}),
	}
}

func toRecoveryPlan(p recovery.Plan) adminapi.RecoveryPlan {
	return adminapi.RecoveryPlan{
		ID: p.ID, LostNodes: nodeIDs(p.Lost), UnrecoverablePartitions: p.Unrecoverable, IntactRaftGroups: p.Intact,
		RecreatedPartitions: p.RecreatedNames(), Consequences: p.Consequences,
		Steps: convertAll(p.Steps, func(s recovery.Step) adminapi.RecoveryStep {
			return adminapi.RecoveryStep{
				Partition: s.Name, Node: int32(s.Node), Replica: uint64(s.Replica), SurvivingReplicas: s.Survivors,
				Voters: s.Voters, HighWatermark: s.HighWatermark, UncommittedEntries: s.Uncommitted, Term: s.Term,
				LostReplicas: convertAll(s.Lost, func(id storage.ReplicaID) uint64 { return uint64(id) }),
			}
		}),
	}
}

func toNodeStatus(s node.Status) adminapi.NodeStatus {
	return adminapi.NodeStatus{
		ID: int32(s.Node), ClusterID: s.ClusterID, MetadataLeader: int32(s.MetaLeader), Joined: s.Joined,
		Draining: s.Draining, Replicas: s.Replicas, Leaders: s.Leaders, LeaderlessReplicas: s.Leaderless,
		CatchingUpReplicas: s.CatchingUp, QuarantinedReplicas: s.Quarantined, SnapshotsInstalled: s.Restored,
		DiskState: s.Disk, DiskFreeBytes: s.DiskFree, InFlight: s.InFlight,
	}
}

func toReplica(r node.ReplicaStatus) adminapi.Replica {
	return adminapi.Replica{
		Partition: r.Partition, Node: int32(r.Node), Replica: uint64(r.Replica), Role: r.Role, Up: r.Up,
		InSync: r.InSync, Pending: r.Pending, Leaving: r.Leaving, LagEntries: r.Lag, LagMS: r.LagMS,
	}
}

func toMoves(s node.ClusterStatus) adminapi.Moves {
	out := adminapi.Moves{
		ClusterID: s.ClusterID, MetadataLeader: int32(s.MetaLeader), Nodes: convertAll(s.Nodes, toNodeLoad),
		Running: convertAll(s.Running, toRunningMove), Planned: convertAll(s.Planned, toPlannedMove),
		RemainingBytes: s.BytesLeft, BytesPerSecond: s.BytesPerSec,
		Rejected: convertAll(s.Rejected, func(r supervisor.RejectedChange) adminapi.RejectedChange {
			return adminapi.RejectedChange{Subject: r.Subject, Reason: r.Reason, RetryInSeconds: r.Seconds}
		}),
	}

	for _, l := range s.Lost {
		out.LostReplicas = append(out.LostReplicas, adminapi.LostReplica{
			Topic: l.Topic, Partition: l.Partition, Replica: uint64(l.Replica), Cause: l.Cause,
			NotReplacedReason: l.NotReplacedReason,
		})
	}
	return out
}

func toNodeLoad(n supervisor.NodeStatus) adminapi.NodeLoad {
	out := adminapi.NodeLoad{
		ID: int32(n.ID), State: n.State, Up: n.Up, Rack: n.Rack, Version: n.Version, Replicas: n.Replicas,
		PreferredLeaders: n.Leaders, SizeBytes: n.Bytes, MetadataRole: n.Meta,
	}
	if d := n.Drain; d != nil {
		out.Drain = &adminapi.Drain{
			RemainingPartitions: d.Partitions, RemainingBytes: d.Bytes, RemainingSeconds: d.Seconds,
		}
	}
	return out
}

func toRunningMove(m supervisor.MoveStatus) adminapi.RunningMove {
	return adminapi.RunningMove{
		Topic: m.Topic, Partition: m.Partition, AddingNodes: nodeIDs(m.To), RemovingNodes: nodeIDs(m.From),
		Progress: m.Done, RemainingBytes: m.BytesLeft, WaitReason: m.WaitReason,
		RejectedChanges: m.RejectedChanges, StallReason: m.Stalled,
	}
}

func toPlannedMove(m supervisor.Move) adminapi.PlannedMove {
	out := adminapi.PlannedMove{Topic: m.Topic, Partition: m.Partition, Reason: m.Reason.String()}
	for _, t := range m.Targets {
		if t.Role == metadata.Voter {
			out.Voters = append(out.Voters, int32(t.Node))
		} else {
			out.ReadReplicas = append(out.ReadReplicas, int32(t.Node))
		}
	}
	return out
}

func toRestorePoint(p backup.PointInfo) adminapi.RestorePoint {
	return adminapi.RestorePoint{
		ClusterID: p.ClusterID, ID: p.ID, Sequence: p.Sequence, TimeMS: p.Time, Partial: p.Partial,
	}
}

func toOmittedTopic(o backup.Omission) adminapi.OmittedTopic {
	return adminapi.OmittedTopic{Name: o.Name, Reason: o.Reason}
}

func toBackupProgress(p backup.Progress) adminapi.BackupProgress {
	return adminapi.BackupProgress{
		Phase: p.Phase, CompletedPartitions: p.Done, TotalPartitions: p.Total, TransferredBytes: p.Bytes,
	}
}

func toBackupStatus(s backup.Status) *adminapi.BackupStatus {
	return &adminapi.BackupStatus{
		Enabled: s.Enabled, IntervalMS: s.IntervalMS, Latest: toRestorePoint(s.Latest), AgeMS: s.AgeMS,
		Error: s.Error, Progress: toBackupProgress(s.Progress), Omitted: convertAll(s.Omitted, toOmittedTopic),
	}
}

func toClusterCleanup(c *backup.CleanupReport) *adminapi.ClusterCleanup {
	if c == nil {
		return nil
	}
	return &adminapi.ClusterCleanup{
		Points: c.Points, LatestPoint: toRestorePoint(c.Latest), RetainedFor: c.Holders,
		DeletedObjects: c.Deleted.Objects, DeletedBytes: c.Deleted.Bytes,
		RetainedObjects: c.Retained.Objects, RetainedBytes: c.Retained.Bytes,
	}
}

func toBackupReport(r backup.Report) *adminapi.BackupReport {
	return &adminapi.BackupReport{
		Point: toRestorePoint(r.Point), ACLs: r.ACLs, Quotas: r.Quotas, Credentials: r.Credentials,
		Warnings: r.Warnings, Problems: r.Problems, Defaults: r.Defaults,
		Omitted: convertAll(r.Omitted, toOmittedTopic),
		Deleted: convertAll(r.Deleted, toRestorePoint), LastCopies: r.LastCopies,
		Cleanup: toClusterCleanup(r.Cleanup),
		Topics: convertAll(r.Topics, func(t backup.TopicReport) adminapi.BackupTopic {
			return adminapi.BackupTopic{
				Name: t.Name, Action: string(t.Action), Partitions: t.Partitions, Bytes: t.Bytes,
			}
		}),
	}
}
