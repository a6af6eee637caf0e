package replica

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft"
)

func TestPendingReadsNeverUseResponseToEarlierRequest(t *testing.T) {
	var p pendingReads
	var completed []uint64
	for id := range uint64(maxPendingReads + 1) { // evicts request 0
		p.add(&ReadIndex{ID: id, Done: func(uint64) { completed = append(completed, id) }})
	}

	p.complete([]raft.ReadState{{ID: 0}, {ID: 2}, {ID: 2}, {ID: 1}})

	if want := []uint64{1, 2}; !slices.Equal(completed, want) {
		t.Errorf("completed requests = %v, want %v", completed, want)
	}
}

func TestReadIndexResponse(t *testing.T) {
	var indexes []uint64
	request := &ReadIndex{ID: 1, Done: func(index uint64) { indexes = append(indexes, index) }}

	actors.NotifyUndelivered(request)
	if len(indexes) != 0 {
		t.Fatalf("stopped replica returned indexes %v, want none", indexes)
	}

	newSingleNode(t).send(request)
	if len(indexes) != 1 || indexes[0] == 0 {
		t.Errorf("leader returned indexes %v, want one nonzero index", indexes)
	}
}
