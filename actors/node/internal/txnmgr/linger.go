package txnmgr

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// See docs/adr/0063 for what was measured.
const (
	// A partition is crowded if crowd producers end transactions in it within crowdWithin.
	crowd       = 3
	crowdWithin = 250 * time.Millisecond
	// Markers linger lingerFactor times as long as those before them stood in queues, up to
	// longestLinger. What is below shortestLinger gathers too little to be worth the wait.
	lingerFactor   = 4
	shortestLinger = 10 * time.Millisecond
	longestLinger  = 50 * time.Millisecond
	// quickestWithin is for how long at least the quickest answer of a node is remembered.
	quickestWithin = 10 * time.Second
	// meanOver is of how many parts of the mean a new answer is one.
	meanOver = 16
)

// linger decides how long markers wait for those of other transactions. Together they take one
// round of Raft on each partition, and so do the next batches of their producers. That pays only
// where several write to the same partitions and the nodes are busy; nodes that are merely far
// apart are not. The zero value has nobody wait.
type linger struct {
	ended    recent[partition, []int64] // the producers, crowd at most
	quickest recent[metadata.NodeID, time.Duration]
	queued   time.Duration // the mean of what answers took beyond their node's quickest
}

// partition is one by its name.
type partition struct {
	topic string
	index int32
}

// answered notes that a node has written all markers of a question, at their first try.
func (l *linger) answered(by metadata.NodeID, asked, now time.Time) {
	took := max(now.Sub(asked), 0)
	l.quickest.turn(now, quickestWithin)
	if least, known := l.quickest.now[by]; !known || took < least {
		l.quickest.now[by] = took
	}
	least := l.quickest.now[by]
	if before, known := l.quickest.before[by]; known {
		least = min(least, before)
	}
	l.queued += (min(took-least, longestLinger/2) - l.queued) / meanOver
}

// wait notes an ending, and tells how long its markers wait at most.
func (l *linger) wait(now time.Time, e *txn.Ending) time.Duration {
	l.ended.turn(now, crowdWithin)
	wait := min(lingerFactor*l.queued, longestLinger)
	if wait < shortestLinger || !l.crowded(e) {
		return 0
	}
	return wait
}

// crowded counts an ending in its partitions, and reports whether most of them are crowded.
func (l *linger) crowded(e *txn.Ending) bool {
	all, crowded := 0, 0
	for _, t := range e.Topics {
		for _, index := range t.Partitions {
			if all++; l.enter(partition{t.Name, index}, e.ProducerID) {
				crowded++
			}
		}
	}
	return 2*crowded > all
}

// enter counts a producer in a partition, and reports whether that is crowded.
func (l *linger) enter(p partition, producer int64) bool {
	if there := l.ended.now[p]; len(there) < crowd && !slices.Contains(there, producer) {
		l.ended.now[p] = append(there, producer)
	}
	return len(l.ended.now[p]) == crowd || len(l.ended.before[p]) == crowd
}

// recent is what was noted in the present span of time, and in the one before.
type recent[K comparable, V any] struct {
	now, before map[K]V
	began       time.Time // the present span
}

// turn begins another span if it is time. It is called before anything is noted.
func (r *recent[K, V]) turn(now time.Time, span time.Duration) {
	switch age := now.Sub(r.began).Abs(); {
	case r.now == nil || age >= 2*span:
		r.now, r.before, r.began = map[K]V{}, nil, now
	case age >= span:
		r.now, r.before, r.began = map[K]V{}, r.now, now
	}
}
