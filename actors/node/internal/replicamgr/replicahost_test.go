package replicamgr

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// recordingWriter records writes and completes them immediately.
type recordingWriter struct {
	stuckWriter
	all []groupcommit.Write
}

func (w *recordingWriter) Write(write groupcommit.Write) { w.all = append(w.all, write); write.Done() }

// An outdated version or a transient disk error fails the node but leaves the replica intact.
// Corruption quarantines it.
func TestQuarantineSkippedForUpgradeAndTransientErrors(t *testing.T) {
	unread := (&Manager{}).classifyReadError(1, errors.New("injected I/O error"), nil)
	for cause, intact := range map[error]bool{
		fmt.Errorf("raft: apply: %w", metadata.ErrUpgradeRequired): true,
		fmt.Errorf("raft: %w", unread):                             true,
		errors.New("an entry is missing"):                          false,
	} {
		var failed error
		w := &recordingWriter{}
		nodeCtx := nodectx.New(nodectx.Options{
			Runtime: actors.Goroutines{},
			Log:     slog.New(slog.DiscardHandler),
			Fatal:   func(err error) { failed = err },
		})
		replicaHost{&Manager{nodeCtx: nodeCtx, Options: Options{Writer: w}}}.Quarantine(metadata.MetaRaftGroup,
			1, cause)
		quarantined := len(w.all) == 1 && w.all[0].Append.Quarantine
		if !errors.Is(failed, cause) || quarantined == intact {
			t.Errorf("%v: unexpected fatal error %v or quarantined = %v", cause, failed, quarantined)
		}
	}
}
