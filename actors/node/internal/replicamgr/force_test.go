package replicamgr

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// stuckWriter never completes a write, like a writer whose store has failed.
type stuckWriter struct{}

func (stuckWriter) Write(groupcommit.Write)      {}
func (stuckWriter) WriteAll([]groupcommit.Write) {}

// When the node fails, a goroutine in flushWrites must exit. It must neither block shutdown nor
// continue.
func TestFlushWritesExitsOnNodeFailure(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}, Fatal: func(error) {}})
	mgr := &Manager{nodeCtx: nodeCtx, Options: Options{Writer: stuckWriter{}}}
	ended := make(chan struct{})
	nodeCtx.StartTask(func() {
		mgr.flushWrites()
		t.Error("flushWrites returned although the write is not durable")
	})
	nodeCtx.ReportFatal(errors.New("injected disk failure"))
	go func() { nodeCtx.WaitForTasks(); close(ended) }()
	polltest.Receive(t, "waiting for the task to exit", ended)
}

// failingMembership is a Membership whose MetaState always fails.
type failingMembership struct{ Membership }

func (failingMembership) MetaState() (storage.State, replica.Members, uint64, error) {
	return storage.State{}, nil, 0, errors.New("the disk cannot be read")
}

// If the metadata replica cannot be reopened after a recovery, the node must fail. Otherwise it
// would appear healthy without receiving metadata.
func TestMetaReopenFailureIsFatal(t *testing.T) {
	var failed error
	nodeCtx := nodectx.New(nodectx.Options{
		ID:      1,
		Runtime: actors.Goroutines{},
		Log:     slog.New(slog.DiscardHandler),
		Fatal:   func(err error) { failed = err },
	})
	mgr := newTestManager(nodeCtx, memory.New(), &stubHost{})
	mgr.Membership, mgr.Writer = failingMembership{}, &recordingWriter{}
	const meta = metadata.MetaRaftGroup
	if err := mgr.Disk.Write([]storage.Append{bootstrapAppend(meta)}); err != nil {
		t.Fatal(err)
	}
	if err := mgr.addReplicas(localAssignment(meta)); err != nil {
		t.Fatal(err)
	}
	if err := mgr.forceReplica(recovery.Step{RaftGroup: meta, Replica: 7}); err == nil || failed == nil {
		t.Errorf("got error %v and fatal error %v, want both non-nil", err, failed)
	}
}
