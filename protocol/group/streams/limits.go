package streams

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// What a member of a streams group may choose beside what those of all kinds may.
const (
	maxClientTags = 100
	maxWordBytes  = 255 // of an endpoint's host, a process's id, and a tag's key or value
	// of a group, on its members' disks: all are gone through when tasks are given
	maxStored = 10 * topology.MaxTasks
)

// refused tells why a heartbeat cannot be one, nil if it can.
func refused(r *kmsg.StreamsGroupHeartbeatRequest) *protocol.Error {
	sender := member.Identity{Group: r.Group, ID: r.MemberID, Instance: r.InstanceID, Rack: r.RackID, Epoch: r.MemberEpoch}
	if err := sender.Validate(); err != nil {
		return err
	}
	invalid := func(why string) *protocol.Error { return protocol.Errorf(kerr.InvalidRequest, "%s", why) }
	switch {
	case r.RebalanceTimeoutMillis < -1:
		return invalid("RebalanceTimeoutMs can't be negative.")
	case r.ProcessID != nil && len(*r.ProcessID) > maxWordBytes, r.UserEndpoint != nil && len(r.UserEndpoint.Host) > maxWordBytes:
		return invalid("ProcessId and the host of UserEndpoint can't be longer than 255 bytes.")
	case len(r.ClientTags) > maxClientTags:
		return invalid("ClientTags can't be more than 100.")
	case count(r.ActiveTasks, r.StandbyTasks, r.WarmupTasks) > topology.MaxTasks, len(r.TaskOffsets) > topology.MaxTasks:
		return invalid("There are no more than 100000 tasks.")
	}
	for _, t := range r.ClientTags {
		if len(t.Key) > maxWordBytes || len(t.Value) > maxWordBytes {
			return invalid("ClientTags can't be longer than 255 bytes.")
		}
	}
	if r.MemberEpoch == member.JoinEpoch {
		return refusedFirst(r)
	}
	if r.Topology != nil {
		return invalid("Topology can only be provided when (re-)joining.")
	}
	return nil
}

// count tells how many tasks a member names, before any is looked at.
func count(roles ...[]kmsg.TaskIDs) (n int) {
	for _, all := range roles {
		for _, t := range all {
			n += len(t.Partitions)
		}
	}
	return n
}

// refusedFirst tells what a member has to say when it joins.
func refusedFirst(r *kmsg.StreamsGroupHeartbeatRequest) *protocol.Error {
	owned := workOf(r)
	switch {
	case r.RebalanceTimeoutMillis == -1:
		return protocol.Errorf(kerr.InvalidRequest, "RebalanceTimeoutMs must be provided in first request.")
	case owned == nil || owned.len() > 0:
		return protocol.Errorf(kerr.InvalidRequest, "ActiveTasks, StandbyTasks and WarmupTasks must be empty when (re-)joining.")
	case r.ProcessID == nil:
		return protocol.Errorf(kerr.InvalidRequest, "ProcessId must be non-null when (re-)joining.")
	case r.Topology == nil:
		return protocol.Errorf(kerr.InvalidRequest, "Topology must be non-null when (re-)joining.")
	}
	return topology.Check(r.Topology)
}
