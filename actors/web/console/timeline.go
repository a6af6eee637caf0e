package console

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
)

// eventRecord is one node's log record, with only the attributes that the user may view.
type eventRecord struct {
	history.Event
	Node int32
}

// attr returns the first value of an attribute, or "" if it is absent.
func (r eventRecord) attr(key string) string {
	for _, a := range r.Attrs {
		if a.Key == key {
			return a.Value
		}
	}
	return ""
}

// eventRow is one event in the timeline.
type eventRow struct {
	ID                    string // identifies the row across page refreshes
	At                    time.Time
	Level, Kind, Sentence string
	Records               []eventRecord // oldest first
}

// contains reports whether the row or its details contain text, ignoring case.
func (e *eventRow) contains(text string) bool {
	parts := []string{e.Kind, e.Sentence}
	for _, r := range e.Records {
		parts = append(append(parts, r.Message), formatAttrs(r.Attrs)...)
	}
	return strings.Contains(strings.ToLower(strings.Join(parts, " ")), strings.ToLower(text))
}

// mergeWindow is the maximum time between the first and the last record of an event.
const mergeWindow = 5 * time.Second

const leaderChanged, partitionMoving = "leader.changed", "partition.moving"

// isSameEvent reports whether two records of a kind in sharedSentences can describe the same
// change.
func isSameEvent(a, b eventRecord) bool {
	same := func(key string) bool { return a.attr(key) == b.attr(key) }
	switch {
	case a.Kind != b.Kind:
		return false
	case a.Kind == "node.connected": // a starting node connects to every peer
		return true
	case a.Kind == leaderChanged: // a node loses or regains its leaderships in several steps
		return same("from_nodes") || same("to_nodes")
	}
	return same("peer") && same("missing_nodes") && same("to_nodes")
}

// buildTimeline combines the records that describe the same event and returns the rows, newest
// first. Records from one node are combined only if they are consecutive, so that a failure after a
// recovery has its own row. It sorts records in place.
func buildTimeline(records []eventRecord) (rows []*eventRow) {
	slices.SortStableFunc(records, func(a, b eventRecord) int { return cmp.Compare(a.At, b.At) })

	// A node logs leader changes, moves and stalls between its availability changes, so they form
	// separate sequences.
	type sequence struct {
		node                   int32
		leaders, moves, stalls bool
	}
	latest := map[sequence]*eventRow{}
	rowsAt := map[int64]int{}
	var open []*eventRow // rows that can receive more records

	for _, r := range records {
		row := &eventRow{At: time.UnixMilli(r.At), Level: slog.Level(r.Level).String(), Kind: r.Kind}
		if sharedSentences[r.Kind] != "" {
			seq := sequence{
				node: r.Node, leaders: r.Kind == leaderChanged, moves: r.Kind == partitionMoving,
				stalls: strings.HasPrefix(r.Kind, "replica."),
			}
			open = slices.DeleteFunc(open, func(e *eventRow) bool { return row.At.Sub(e.At) > mergeWindow })

			canJoin := func(e *eventRow) bool {
				isConsecutive := latest[seq] == e
				return isSameEvent(e.Records[0], r) && (isConsecutive || !slices.Contains(e.nodes(), int(r.Node)))
			}
			if i := slices.IndexFunc(open, canJoin); i >= 0 {
				row = open[i]
			} else {
				open = append(open, row)
			}
			latest[seq] = row
		}

		row.Records = append(row.Records, r)
		if len(row.Records) == 1 {
			rowsAt[r.At]++
			row.ID = fmt.Sprintf("event-%d-%d", r.At, rowsAt[r.At])
			rows = append(rows, row)
		}
	}

	for _, row := range rows {
		row.Sentence = row.describe()
	}
	slices.Reverse(rows)
	return rows
}

// nodes returns the node of each record.
func (e *eventRow) nodes() (ids []int) {
	for _, r := range e.Records {
		ids = append(ids, int(r.Node))
	}
	return ids
}
