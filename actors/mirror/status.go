package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// Partition states.
const (
	Starting    = "starting" // no fetch has completed on the current leader
	Copying     = "copying"
	Retrying    = "retrying"
	Stopped     = "stopped" // requires operator action
	Paused      = "paused"
	Promoted    = "promoted"
	Unavailable = "unavailable" // no leader reported the partition
)

// Topic states.
const (
	TopicMirroring = "mirroring"
	TopicPromoting = "promoting" // read-only until all of its partitions have ended their import
	TopicPromoted  = "promoted"
)

// Summary describes a mirror without its partitions.
type Summary struct {
	Name   string               `json:"name"`
	State  metadata.MirrorState `json:"state"`
	Source string               `json:"source"`

	PartitionCount int     `json:"partition_count"`
	Failing        int     `json:"failing"`     // retrying, stopped or unavailable partitions
	Lag            int64   `json:"lag"`         // sum of the known lags; -1 without partitions
	LagUnknown     int     `json:"lag_unknown"` // partitions whose lag is unknown
	LagSeconds     float64 `json:"lag_seconds"` // maximum of all partitions
}

// Status describes a mirror. It contains no credentials. After promotion, it is the input of a
// failback.
type Status struct {
	Summary
	ID              uint64                 `json:"id"`
	ClusterID       string                 `json:"cluster_id"`
	SourceClusterID string                 `json:"source_cluster_id"`
	Options         metadata.MirrorOptions `json:"options"`
	Sync            SyncStatus             `json:"sync"`
	Topics          []TopicStatus          `json:"topics"`
	Partitions      []PartitionStatus      `json:"partitions"` // sorted by topic and index
	// Blockers lists the reasons why Admin.Promote did not proceed.
	Blockers []string `json:"blockers,omitempty"`
	// Differences is the result of a planned promotion's comparison. It includes the blockers.
	Differences diff.List `json:"differences,omitempty"`
}

// TopicStatus identifies a topic in both clusters.
type TopicStatus = adminapi.MirrorTopic

// PartitionStatus describes a mirror partition.
type PartitionStatus adminapi.MirrorPartition

// Key returns the partition's identity.
func (p PartitionStatus) Key() source.Key { return source.Key{Topic: p.Topic, Index: p.Partition} }

// AbortedTransaction is a source transaction that a promotion aborted in one partition.
type AbortedTransaction = adminapi.AbortedTransaction

// SyncStatus is the result of synchronizing topics, settings, offsets and ACLs. Its lists are
// limited in length.
type SyncStatus = adminapi.MirrorSync

// reportRequest requests a report from a node whose metadata has reached MinIndex.
type reportRequest struct {
	Mirror   string `json:"Mirror"`
	MinIndex uint64 `json:"MinIndex"`
}

// report is one node's part of a Status.
type report struct {
	Partitions []PartitionStatus `json:"Partitions"`
	Sync       SyncStatus        `json:"Sync"`
}

// localReport describes the partitions of a mirror that this node leads.
func (s *Service) localReport(name string) (r report) {
	image := s.node.Image()
	m := image.Mirrors[name]
	if m == nil {
		return r
	}

	observed := s.observationsOf(m)
	now := s.node.Now().UnixMilli()
	if last := observed.lastSync.Load(); last != nil && s.node.IsMetaLeader() && m.State == metadata.MirrorRunning {
		r.Sync = *last
	}

	for _, l := range s.ledPartitions(image.MirrorTopics(name)) {
		r.Partitions = append(r.Partitions, l.status(m, observed.progressOf(m, l), now))
	}
	return r
}

// maxZeroLagSeconds is the age after which a fetch no longer shows that a partition has no lag.
const maxZeroLagSeconds = 3

func (l localPartition) status(m *metadata.Mirror, p progress, now int64) PartitionStatus {
	state := l.view.Import
	fault := l.permanentFault(m)
	lagMS := max(0, now-cmp.Or(p.syncedAt, m.Created))
	s := PartitionStatus{
		Topic: l.key.Topic, Partition: l.key.Index, Epoch: l.view.Epoch, State: Starting, Start: l.view.LogStart,
		End: l.importedEnd(m), SourceEnd: p.sourceEnd, Transactions: int64(l.view.OpenTransactions),
		LagSeconds: float64(lagMS) / 1000,
		Diverged:   fault != nil,
	}
	if c := state.Cursor; state.Session == m.ID {
		s.Skipped = c.Skipped
		s.SkippedFrom, s.SkippedTo = c.SkippedFrom, c.SkippedTo
		s.Verifying = c.VerifyTo > 0
	}

	switch {
	case state.Session != m.ID && l.topic.Mirror.Promoted: // The partition was added after the promotion.
		s.State = Promoted
		s.End, s.SourceEnd = 0, 0
		s.LagSeconds = 0
		s.Transactions = 0
	case state.Session != m.ID:
		// The import has not begun, so the state remains Starting.
	case state.Promoted(m.ID):
		s.State = Promoted
		s.LagSeconds = 0
		s.Transactions = state.Aborted
		s.Aborted = abortedByPromotion(l.view.Source().Aborted, state)
	case fault != nil:
		s.State = Stopped
		s.Error = describe(fault)
	case m.State != metadata.MirrorRunning || m.IsCutOver(l.key.Topic):
		s.State = Paused
	case errors.As(p.err, new(stopError)):
		s.State = Stopped
		s.Error = describe(p.err)
	case p.err != nil:
		s.State = Retrying
		s.Error = describe(p.err)
	case p.sourceEnd >= 0:
		s.State = Copying
	}

	s.Lag = max(0, s.SourceEnd-s.End)
	zeroLagExpired := s.Lag == 0 && s.LagSeconds > maxZeroLagSeconds
	if s.SourceEnd < 0 || zeroLagExpired {
		s.Lag = -1
	}
	return s
}

func abortedByPromotion(aborted []partition.Aborted, state partition.ImportState) (all []AbortedTransaction) {
	for _, a := range partition.Overlapping(aborted, state.End, state.End) {
		all = append(all, AbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
	}
	return all
}

// collectStatus merges the reports of all reachable nodes. Each of them has applied image when it
// returns.
func (s *Service) collectStatus(ctx context.Context, image *metadata.Image, m *metadata.Mirror) Status {
	status := Status{
		Summary:   Summary{Name: m.Name, State: m.State, Source: m.Source.String()},
		ClusterID: image.ClusterID, SourceClusterID: m.SourceClusterID, Options: m.Options, ID: m.ID,
	}

	reports := make([]report, len(image.Nodes))
	var requests []func()
	for i, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		if !s.node.Alive(id) {
			continue
		}
		requests = append(requests, func() {
			if r, err := s.reportOf(ctx, id, reportRequest{Mirror: m.Name, MinIndex: image.Index}); err == nil {
				reports[i] = r
			}
		})
	}
	actors.RunConcurrently(s.node, requests...)

	// A deposed leader can still report a partition, so the highest leader epoch wins.
	latest := make(map[source.Key]PartitionStatus)
	for _, r := range reports {
		if r.Sync.At > status.Sync.At {
			status.Sync = r.Sync
		}
		for _, p := range r.Partitions {
			if p.Epoch > latest[p.Key()].Epoch {
				latest[p.Key()] = p
			}
		}
	}

	for _, t := range image.MirrorTopics(m.Name) {
		status.Topics = append(status.Topics, TopicStatus{
			Name: t.Name, ID: uuid.UUID(t.ID), SourceID: uuid.UUID(t.Mirror.SourceID), State: topicState(m, t),
		})
		for i := range int32(len(t.Partitions)) {
			p, ok := latest[source.Key{Topic: t.Name, Index: i}]
			if !ok {
				p = PartitionStatus{Topic: t.Name, Partition: i, State: Unavailable, End: -1, SourceEnd: -1, Lag: -1}
			}
			status.Partitions = append(status.Partitions, p)
		}
	}

	status.summarize(m.State.CutOver())
	return status
}

func topicState(m *metadata.Mirror, t *metadata.Topic) string {
	switch {
	case t.Mirror.Promoted:
		return TopicPromoted
	case m.IsCutOver(t.Name):
		return TopicPromoting
	}
	return TopicMirroring
}

// Filter returns the status of the matching topics.
func (s Status) Filter(matches func(topic string) bool) Status {
	s.Topics = slices.DeleteFunc(slices.Clone(s.Topics), func(t TopicStatus) bool { return !matches(t.Name) })
	s.Partitions = slices.DeleteFunc(slices.Clone(s.Partitions), func(p PartitionStatus) bool {
		return !matches(p.Topic)
	})
	s.summarize(s.State.CutOver())
	return s
}

// summarize recomputes the totals. The lag of a promoted partition is data loss, which belongs only
// in a cutover report.
func (s *Status) summarize(withPromoted bool) {
	s.Summary = Summary{Name: s.Name, State: s.State, Source: s.Source}
	for _, p := range s.Partitions {
		if p.State != Promoted || withPromoted {
			s.add(p)
		}
	}
	if len(s.Partitions) == 0 {
		s.Lag = -1
	}
}

func (s *Summary) add(p PartitionStatus) {
	s.PartitionCount++
	s.Lag += max(0, p.Lag)
	s.LagSeconds = max(s.LagSeconds, p.LagSeconds)
	if p.Lag < 0 {
		s.LagUnknown++
	}
	if p.Error != "" || p.State == Unavailable {
		s.Failing++
	}
}

// Complete reports whether every partition reported its promotion.
func (s Status) Complete() bool {
	return s.State.CutOver() &&
		!slices.ContainsFunc(s.Partitions, func(p PartitionStatus) bool { return p.State != Promoted })
}

// Stats contains the metrics of a mirror on one node.
type Stats struct {
	Summary
	Stopped      int   // partitions
	Bytes        int64 // copied since the node started
	SyncProblems int
}

// Stats returns the metrics of the mirrors that are not promoted, sorted by name.
func (s *Service) Stats() (all []Stats) {
	mirrors := s.node.Image().Mirrors
	for _, name := range slices.Sorted(maps.Keys(mirrors)) {
		m := mirrors[name]
		if m.State == metadata.MirrorPromoted {
			continue
		}

		r := s.localReport(name)
		stats := Stats{Bytes: s.observationsOf(m).bytes.Load(), SyncProblems: len(r.Sync.Problems)}
		stats.Name = name
		for _, p := range r.Partitions {
			if p.State == Promoted {
				continue
			}
			stats.add(p)
			if p.State == Stopped {
				stats.Stopped++
			}
		}
		all = append(all, stats)
	}
	return all
}
