package replicamgr

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// written is a journal that keeps what it is to write.
type written struct {
	stuckWriter
	all []groupcommit.Write
}

func (w *written) Write(one groupcommit.Write) { w.all = append(w.all, one); one.Done() }

// A build that is too old for what the metadata holds ends, and leaves the replica as it is for one
// that is not; so does a node whose disk cannot be read. What is damaged is not trusted again.
func TestATooOldBuildGivesUpNoReplica(t *testing.T) {
	unread := (&Manager{}).classifyReadError(1, errors.New("a write was refused"))
	for cause, good := range map[error]bool{fmt.Errorf("raft: apply: %w", metadata.ErrUpgradeRequired): true, fmt.Errorf("raft: %w", unread): true, errors.New("an entry is missing"): false} {
		var failed error
		w := &written{}
		nodeCtx := nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Fatal: func(err error) { failed = err }})
		replicaHost{&Manager{nodeCtx: nodeCtx, Options: Options{Writer: w}}}.Quarantine(metadata.MetaRaftGroup, 1, cause)
		distrusted := len(w.all) == 1 && w.all[0].Append.Quarantine
		if !errors.Is(failed, cause) || distrusted == good {
			t.Errorf("%v: the node fails over %v, and the replica is distrusted: %v", cause, failed, distrusted)
		}
	}
}
