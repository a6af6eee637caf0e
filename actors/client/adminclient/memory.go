package adminclient

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// ErrTooLarge reports that a response, or the data that it expands to, exceeds the caller's memory
// limit. It can originate from Client.Reserve or from the client's connections.
var ErrTooLarge = errors.New("the response exceeds the memory limit")

// HasCause is like errors.Is, but also examines the failures of individual brokers.
func HasCause(err, target error) bool {
	if errors.Is(err, target) {
		return true
	}

	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	return ok && slices.ContainsFunc(shards.Errs, func(s kadm.ShardError) bool { return errors.Is(s.Err, target) })
}

// Estimates of the memory for one partition of a group, which needs only 4 bytes in an assignment.
const (
	// setEntryBytes covers its entry in a kadm.TopicsSet.
	setEntryBytes = 32
	// progressBytes covers its Progress, its PartitionLag and the indexes that build them.
	progressBytes = 512
)

func (cl Client) reserve(bytes int64) error {
	if cl.Reserve == nil {
		return nil
	}
	return cl.Reserve(bytes)
}

// assignmentProgressBytes estimates the memory for the progress of the assigned partitions.
func (g *Group) assignmentProgressBytes() (bytes int64) {
	for _, m := range g.Members {
		// Progress.Members copies the ID for each partition that has several members.
		bytes += int64(m.NumAssigned()) * int64(progressBytes+len(m.ID))
	}
	return bytes
}

// committedProgressBytes estimates the memory for the progress of the committed partitions.
func (g *Group) committedProgressBytes() (bytes int64) {
	for _, partitions := range g.Committed {
		bytes += int64(len(partitions)) * progressBytes
	}
	return bytes
}

// ReserveUnlisted charges the partitions that Group.Lags adds to those of the group's description
// and offsets.
func (cl Client) ReserveUnlisted(lags []PartitionLag) error {
	var bytes int64
	for _, p := range lags {
		if p.Unlisted {
			bytes += progressBytes
		}
	}
	return cl.reserve(bytes)
}
