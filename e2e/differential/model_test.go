//go:build kafka

package differential

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// outcome is the state of a record's transaction. Other records are always committed.
type outcome int

const (
	committed outcome = iota
	open
	aborted
)

const (
	// maxOverheadBytes bounds the stored size of a marker, or of a record without its value.
	maxOverheadBytes = 150
	// maxSegmentBytes bounds the unit in which Troupe applies retention.bytes to the generated logs.
	maxSegmentBytes = 256 << 10
	// maxLimitMS separates the time limits that expire during a sequence from those that do not.
	maxLimitMS = 60_000
)

// record is an acknowledged record.
type record struct {
	batch.Record
	sent       int64 // Unix ms
	appendTime bool  // Timestamp is only a lower bound, because the broker replaced it
	outcome    outcome

	// These fields also reflect earlier settings.
	compactable, removable bool
	// minTombstoneMS is the lowest delete.retention.ms since the record became compactable, or 0.
	minTombstoneMS int64
	// due names the rule of the current settings that must eventually remove the record, if any.
	due string
}

// model decides which differences between two logs are due to timing. The brokers remove records
// at different moments and segment boundaries. Neither may remove a record before it is removable,
// and Troupe must follow when Kafka has removed a record that is due.
type model struct {
	config  settings
	records []*record
	end     int64 // log end offset
	trimmed int64 // highest offset of a successful DeleteRecords
}

func (m *model) number(name string) int64 {
	n, _ := strconv.ParseInt(m.config[name], 10, 64) // Both brokers have accepted the value.
	return n
}

func (m *model) hasPolicy(name string) bool {
	return strings.Contains(m.config["cleanup.policy"], name)
}

func (m *model) hasOpenRecords() bool {
	return slices.ContainsFunc(m.records, func(r *record) bool { return r.outcome == open })
}

func (m *model) append(records []batch.Record, base, sent int64, state outcome) {
	for i, r := range records {
		r.Offset = base + int64(i)
		appendTime := m.config["message.timestamp.type"] == "LogAppendTime"
		if appendTime {
			r.Timestamp = sent
		}
		m.records = append(m.records, &record{Record: r, sent: sent, appendTime: appendTime, outcome: state})
	}
	m.end = base + int64(len(records))
}

func (m *model) endTransaction(state outcome) {
	for _, r := range m.records {
		if r.outcome == open {
			r.outcome = state
		}
	}
}

// advance applies the current settings at the time now, in Unix milliseconds.
func (m *model) advance(now int64) {
	for _, r := range m.records {
		r.due = ""
		if r.Offset < m.trimmed {
			r.allowRemoval("DeleteRecords", true)
		}
	}
	if m.hasPolicy("compact") {
		m.applyCompaction(now)
	}
	if m.hasPolicy("delete") {
		m.applyRetention(now)
	}
}

func (r *record) allowRemoval(rule string, required bool) {
	r.removable = true
	if required {
		r.due = rule
	}
}

func (m *model) applyRetention(now int64) {
	maxAge, maxBytes := m.number("retention.ms"), m.number("retention.bytes")
	var valueBytes, uncompactedBytes int64 // of the later records, whose values are incompressible
	for _, r := range slices.Backward(m.records) {
		if maxBytes >= 0 && valueBytes+(m.end-r.Offset)*maxOverheadBytes >= maxBytes {
			r.allowRemoval("retention.bytes", uncompactedBytes >= maxBytes+maxSegmentBytes)
		}
		if maxAge >= 0 && now-r.Timestamp >= maxAge {
			// With a long limit, a recent record in the same segment can retain this record.
			r.allowRemoval("retention.ms", maxAge <= maxLimitMS)
		}
		valueBytes += int64(len(r.Value))
		if !r.compactable {
			uncompactedBytes += int64(len(r.Value))
		}
	}
}

func (m *model) applyCompaction(now int64) {
	// Otherwise, the next compaction depends on segment boundaries and on earlier compactions.
	required := !m.hasOpenRecords() && (m.number("max.compaction.lag.ms") <= maxLimitMS ||
		m.number("segment.ms") <= maxLimitMS && m.config["min.cleanable.dirty.ratio"] == "0")
	minLag, tombstoneMS := m.number("min.compaction.lag.ms"), m.number("delete.retention.ms")
	replaced := map[string]bool{}
	for _, r := range slices.Backward(m.records) {
		if r.outcome != open && (minLag == 0 || now-r.Timestamp >= minLag) {
			r.compactable = true
			r.minTombstoneMS = min(cmp.Or(r.minTombstoneMS, tombstoneMS), tombstoneMS)
		}
		switch {
		case !r.compactable:
		case r.outcome == aborted, r.Key == nil, replaced[string(r.Key)]:
			r.allowRemoval("compaction", required)
		case r.Value == nil && now-r.sent >= r.minTombstoneMS:
			// Documented difference: Kafka uses the value at the first compaction, and Troupe the current value.
			r.allowRemoval("delete.retention.ms", required && now-r.sent >= tombstoneMS)
		}
		if r.outcome == committed {
			replaced[string(r.Key)] = true
		}
	}
}

// validate returns an error if v has a missing, changed or unexpected record.
func (m *model) validate(v view, isolation int8) error {
	unexpected := maps.Clone(v.records)
	for _, want := range m.records {
		if isolation == readCommitted && want.outcome != committed {
			continue
		}
		got := v.records[want.Offset]
		if got == nil && want.Offset < v.end && !want.removable {
			return fmt.Errorf("offset %d was removed too early; the log starts at %d", want.Offset, v.start)
		}
		if got != nil && !want.matches(got) {
			return fmt.Errorf("offset %d differs from the produced record", want.Offset)
		}
		delete(unexpected, want.Offset)
	}
	if len(unexpected) > 0 {
		return fmt.Errorf("offsets %v must not be readable", slices.Sorted(maps.Keys(unexpected)))
	}
	return nil
}

func (r *record) matches(got *kgo.Record) bool {
	timestamp := got.Timestamp.UnixMilli()
	return bytes.Equal(got.Key, r.Key) && bytes.Equal(got.Value, r.Value) && (got.Value == nil) == (r.Value == nil) &&
		(timestamp == r.Timestamp || r.appendTime && timestamp > r.Timestamp)
}

// overdue returns the first record that is due and that only Kafka has removed, or nil.
func (m *model) overdue(kafka, troupe view) *record {
	for _, r := range m.records {
		if r.due != "" && r.Offset < kafka.end && kafka.records[r.Offset] == nil && troupe.records[r.Offset] != nil {
			return r
		}
	}
	return nil
}
