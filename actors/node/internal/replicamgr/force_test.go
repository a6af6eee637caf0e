package replicamgr

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// silent is a journal whose store has failed.
type silent struct{}

func (silent) Write(groupcommit.Write)    {}
func (silent) Writes([]groupcommit.Write) {}

// Who waits for the journal of a node that breaks does not wait for ever, or the node could not be
// stopped, and does not go on.
func TestTheJournalOfABrokenNodeIsNotWaitedFor(t *testing.T) {
	here := nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}, Fatal: func(error) {}})
	hs := &Hosting{here: here, Options: Options{Journal: silent{}}}
	ended := make(chan struct{})
	here.StartTask(func() {
		hs.awaitJournal()
		t.Error("it went on as if all was durable")
	})
	here.ReportFatal(errors.New("the disk burns"))
	go func() { here.WaitForTasks(); close(ended) }()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("it waits for ever")
	}
}

// nowhere is a membership that does not know what this node's replica of __meta begins with.
type nowhere struct{ Membership }

func (nowhere) MetaState() (storage.State, replica.Members, uint64, error) {
	return storage.State{}, nil, 0, errors.New("the disk cannot be read")
}

// A node whose replica of __meta cannot be opened again, when it was stopped for a recovery, ends:
// it would learn of nothing any more, and seem to be well.
func TestANodeWithoutMetadataEnds(t *testing.T) {
	var failed error
	here := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Fatal: func(err error) { failed = err }})
	hs := hostingOf(here, memory.New(), &crowd{})
	hs.Membership, hs.Journal = nowhere{}, &written{}
	const meta = metadata.MetaRaftGroup
	if err := hs.Disk.Write([]storage.Append{founded(meta)}); err != nil {
		t.Fatal(err)
	}
	if err := hs.add(placedHere(meta)); err != nil {
		t.Fatal(err)
	}
	if err := hs.forceOne(recovery.Step{RaftGroup: meta, Replica: 7}); err == nil || failed == nil {
		t.Errorf("the operator is told %v, and the node ends over %v", err, failed)
	}
}
