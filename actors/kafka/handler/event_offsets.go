package handler

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// logOffsetsSet logs the offset resets of non-members.
func (c *Call) logOffsetsSet(r *kmsg.OffsetCommitResponse) {
	request := c.Body.(*kmsg.OffsetCommitRequest)
	if isMember := request.Generation >= 0; isMember {
		return
	}

	committed := committedOffsets(request, r)
	change := adminlog.OffsetsSet
	switch {
	case clusterinfo.HasSkipTag(&request.UnknownTags):
		change = recordsSkipped
	case clusterinfo.HasResetTag(&request.UnknownTags):
		// The client has declared a reset.
	case c.commits.extend(c.Cluster.Runtime().Now(), c.Connection.ID, request.Group, committed):
		return
	}

	var changed changedPartitions
	for _, o := range committed {
		changed.add(o.topic, o.partition, 0)
	}
	logged := change(request.Group)
	logged.IsRoutine = true
	c.logPartitionChange(changed, logged)
}

func recordsSkipped(group string) adminlog.Change {
	return adminlog.GroupChanged("group.records_skipped", "records skipped for a group", authz.Alter, group)
}

type committedPartition struct {
	topic     string
	partition int32
}

type committedOffset struct {
	committedPartition
	offset int64
}

// committedOffsets returns the offsets of a request that its response acknowledges.
func committedOffsets(request *kmsg.OffsetCommitRequest, r *kmsg.OffsetCommitResponse) (all []committedOffset) {
	succeeded := make(map[committedPartition]bool)
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				succeeded[committedPartition{t.Topic, p.Partition}] = true
			}
		}
	}

	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			if key := (committedPartition{t.Topic, p.Partition}); succeeded[key] {
				all = append(all, committedOffset{key, p.Offset})
			}
		}
	}
	return all
}

// maxSeriesEntries bounds the series and partitions of a commitSeries, which then uses about 10 MB.
const maxSeriesEntries = 1 << 16

var seriesSeed = maphash.MakeSeed()

// commitSeries remembers the recent commits of non-members. A consumer with manual assignment sends
// the same request as an offset reset, so only the earlier commits of its connection identify it. A
// series ends after repeatInterval without a commit. The zero value is ready for concurrent use.
type commitSeries struct {
	mu        sync.Mutex
	series    map[uint64]*seriesState // by the hash of the connection and the group
	entries   int                     // series and their partitions
	lastSweep time.Time
}

type seriesState struct {
	lastCommit time.Time
	offsets    map[uint64]int64 // by the hash of the partition
}

// extend records a commit. It reports whether the commit continues a series: the connection has
// committed each of the partitions before, and rewinds none. A full table reports false for the
// partitions that it cannot add, so that it hides no reset.
func (s *commitSeries) extend(now time.Time, connection uint64, group string, committed []committedOffset) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	state := s.findLocked(now, maphash.Comparable(seriesSeed, [2]any{connection, group}))
	if state == nil {
		return false
	}

	continues := true
	for _, c := range committed {
		key := maphash.Comparable(seriesSeed, c.committedPartition)
		previous, known := state.offsets[key]
		continues = continues && known && c.offset >= previous

		if !known {
			if s.entries >= maxSeriesEntries {
				continue
			}
			s.entries++
		}
		state.offsets[key] = c.offset
	}
	return continues
}

// findLocked renews or starts a series. It returns nil if the table is full.
func (s *commitSeries) findLocked(now time.Time, key uint64) *seriesState {
	// The clock can jump back.
	hasExpired := func(t time.Time) bool { return now.Sub(t).Abs() >= repeatInterval }
	if hasExpired(s.lastSweep) {
		s.lastSweep = now
		maps.DeleteFunc(s.series, func(_ uint64, state *seriesState) bool { return hasExpired(state.lastCommit) })
		s.entries = 0
		for _, state := range s.series {
			s.entries += 1 + len(state.offsets)
		}
	}

	state := s.series[key]
	switch {
	case state == nil && s.entries >= maxSeriesEntries:
		return nil
	case state == nil:
		if s.series == nil {
			s.series = make(map[uint64]*seriesState)
		}
		state = &seriesState{offsets: make(map[uint64]int64)}
		s.series[key] = state
		s.entries++
	case hasExpired(state.lastCommit):
		s.entries -= len(state.offsets)
		state.offsets = make(map[uint64]int64)
	}

	state.lastCommit = now
	return state
}
