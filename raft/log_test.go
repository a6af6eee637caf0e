package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

func TestDurableLogDiscardsCompactedTerms(t *testing.T) {
	const retained, entriesPerTerm = 6, 3
	termOf := func(index uint64) uint64 { return 1 + index/entriesPerTerm }
	l := &durableLog{firstRunIndex: 1}
	for last := uint64(1); last < 100; last++ {
		l.onAppended([]*raftpb.Entry{{Index: new(last), Term: new(termOf(last))}})
		if last <= retained {
			continue
		}
		l.onCompacted(storage.Position{Index: last - retained, Term: termOf(last - retained)})
		for i := last - retained; i <= last; i++ {
			if term, err := l.Term(i); term != termOf(i) || err != nil {
				t.Fatalf("Term(%d) = %d, %v, want %d", i, term, err, termOf(i))
			}
		}
		if limit := retained/entriesPerTerm + 1; len(l.runs) > limit {
			t.Fatalf("the log has %d term runs at index %d, want at most %d", len(l.runs), last, limit)
		}
	}
}
