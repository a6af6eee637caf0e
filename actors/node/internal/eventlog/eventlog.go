// Package eventlog logs changes in the state of peers, partitions and groups (ADR 30). Each record has
// an "event" attribute with a stable name. Changes to many partitions are summarized in one record.
package eventlog

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Maximum number of names in one record.
const (
	maxTopics     = 50
	maxPartitions = 10
)

// joinNames returns up to limit distinct names, with internal topics last. It modifies names.
func joinNames(names []string, limit int) string {
	rank := func(name string) int {
		if strings.HasPrefix(name, "__") {
			return 1
		}
		return 0
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a, b)) })

	names = slices.Compact(names)
	if len(names) > limit {
		names = append(names[:limit], fmt.Sprintf("(%d more)", len(names)-limit))
	}
	return strings.Join(names, ",")
}

// partitionAttrs returns the log attributes that identify a set of partitions.
func partitionAttrs(partitions []*metadata.Partition) []any {
	var topics, names []string
	for _, p := range partitions {
		names = append(names, clusterhealth.PartitionName(p))
		if p.RaftGroup != metadata.MetaRaftGroup {
			topics = append(topics, p.Topic)
		}
	}
	if names == nil {
		return nil
	}

	return []any{
		"partition_count", len(topics), "topics", joinNames(topics, maxTopics),
		"partitions", joinNames(names, maxPartitions),
	}
}

// event is the constant part of a log record.
type event struct {
	level         slog.Level
	name, message string
}

func (e event) log(log *slog.Logger, partitions []*metadata.Partition, attrs ...any) {
	log.Log(context.Background(), e.level, e.message,
		slices.Concat([]any{"event", e.name}, attrs, partitionAttrs(partitions))...)
}

// Stalls logs one record per phase for the stalls that have started and ended. A failing
// operation has no phase, so its kind takes that place.
func Stalls(log *slog.Logger, image *metadata.Image, started, ended []clusterhealth.Condition) {
	stalled := event{level: slog.LevelWarn, name: "replica.stalled", message: "replica operation stalled"}
	logStalls(log, image, stalled, started)

	resumed := event{level: slog.LevelInfo, name: "replica.resumed", message: "replica operation is no longer stalled"}
	logStalls(log, image, resumed, ended)
}

func logStalls(log *slog.Logger, image *metadata.Image, e event, stalls []clusterhealth.Condition) {
	longest := map[string]clusterhealth.Condition{}
	partitions := map[string][]*metadata.Partition{}
	for _, s := range stalls {
		phase := cmp.Or(string(s.Phase), string(s.Kind))
		if s.MS >= longest[phase].MS {
			longest[phase] = s
		}
		if p := image.RaftGroup(s.RaftGroup); p != nil {
			partitions[phase] = append(partitions[phase], p)
		}
	}

	for _, phase := range slices.Sorted(maps.Keys(longest)) {
		s := longest[phase]
		attrs := []any{"phase", phase}
		if e.level >= slog.LevelWarn { // The detail is stale after the stall ends.
			attrs = append(attrs, "detail", s.Detail)
		}
		attrs = append(attrs, "duration", time.Duration(s.MS)*time.Millisecond)
		e.log(log, partitions[phase], attrs...)
	}
}

// Groups logs rebalances and member timeouts.
func Groups(log *slog.Logger, events []offsets.Event) {
	for _, e := range events {
		group := protocol.SanitizeLabel(e.Group)
		topics := joinNames(e.Topics, maxTopics)
		if e.ExpiredMembers > 0 {
			m := e.LastExpired
			message := "removed group members that exceeded the rebalance timeout"
			if m.SessionExpired {
				message = "removed group members that sent no heartbeat within the session timeout"
			}
			log.Warn(message, "event", "group.members_expired",
				"group", group, "expired", e.ExpiredMembers, "members", e.Members, "topics", topics,
				"member_id", protocol.SanitizeLabel(m.ID), "client_id", protocol.SanitizeLabel(m.ClientID),
				"client_host", m.ClientHost, "session_timeout", time.Duration(m.SessionMS)*time.Millisecond)
		}

		if e.Rebalanced {
			log.Info("group rebalanced", "event", "group.rebalanced", "group", group, "type", e.Type,
				"generation", e.Epoch, "members", e.Members, "topics", topics)
		}
	}
}

// TransactionTimeout logs that the coordinator aborted a transaction.
func TransactionTimeout(log *slog.Logger, m *txn.PendingMarkers) {
	var topics []string
	for _, t := range m.Topics {
		topics = append(topics, t.Name)
	}
	log.Warn("transaction timed out and was aborted", "event", "transaction.timed_out",
		"transactional_id", protocol.SanitizeLabel(m.TransactionalID), "producer_id", m.ProducerID,
		"duration", time.Duration(m.PrepareTime-m.StartTime)*time.Millisecond, "topics", joinNames(topics, maxTopics))
}
