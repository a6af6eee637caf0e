package streams

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// Limits for streams members, in addition to those in package member.
const (
	maxClientTags = 100
	maxFieldBytes = 255 // endpoint host, process ID, tag key or tag value
	// maxTaskOffsets limits the reported offsets per group, which every assignment scans.
	maxTaskOffsets = 10 * topology.MaxTasks
)

// validateHeartbeat checks the fields of r independently of group state.
func validateHeartbeat(r *kmsg.StreamsGroupHeartbeatRequest) *protocol.Error {
	if err := senderOf(r).Validate(); err != nil {
		return err
	}

	invalid := func(reason string) *protocol.Error { return protocol.Errorf(kerr.InvalidRequest, "%s", reason) }
	switch {
	case r.RebalanceTimeoutMillis < -1:
		return invalid("RebalanceTimeoutMs can't be negative.")
	case r.ProcessID != nil && len(*r.ProcessID) > maxFieldBytes,
		r.UserEndpoint != nil && len(r.UserEndpoint.Host) > maxFieldBytes:
		return invalid("ProcessId and the host of UserEndpoint can't be longer than 255 bytes.")
	case len(r.ClientTags) > maxClientTags:
		return invalid("ClientTags can't be more than 100.")
	case countReportedTasks(r.ActiveTasks, r.StandbyTasks, r.WarmupTasks) > topology.MaxTasks,
		len(r.TaskOffsets) > topology.MaxTasks:
		return invalid("A heartbeat can report at most 100000 tasks.")
	}
	for _, t := range r.ClientTags {
		if len(t.Key) > maxFieldBytes || len(t.Value) > maxFieldBytes {
			return invalid("ClientTags can't be longer than 255 bytes.")
		}
	}

	if r.MemberEpoch == member.JoinEpoch {
		return validateJoinHeartbeat(r)
	}
	if r.Topology != nil {
		return invalid("Topology can only be provided when (re-)joining.")
	}
	return nil
}

// countReportedTasks returns the number of tasks in a request, including duplicates.
func countReportedTasks(roles ...[]kmsg.TaskIDs) (n int) {
	for _, all := range roles {
		for _, t := range all {
			n += len(t.Partitions)
		}
	}
	return n
}

// validateJoinHeartbeat checks the fields required in a member's first heartbeat.
func validateJoinHeartbeat(r *kmsg.StreamsGroupHeartbeatRequest) *protocol.Error {
	owned := reportedTasks(r)
	switch {
	case r.RebalanceTimeoutMillis == -1:
		return protocol.Errorf(kerr.InvalidRequest, "RebalanceTimeoutMs must be provided in first request.")
	case owned == nil || owned.len() > 0:
		return protocol.Errorf(kerr.InvalidRequest,
			"ActiveTasks, StandbyTasks and WarmupTasks must be empty when (re-)joining.")
	case r.Topology == nil:
		return protocol.Errorf(kerr.InvalidRequest, "Topology must be non-null when (re-)joining.")
	}
	return topology.Check(r.Topology)
}

func senderOf(r *kmsg.StreamsGroupHeartbeatRequest) member.Identity {
	return member.Identity{Group: r.Group, ID: r.MemberID, Instance: r.InstanceID, Rack: r.RackID, Epoch: r.MemberEpoch}
}
