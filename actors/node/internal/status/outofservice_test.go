package status

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The full report is requested only from a node that does not support quarantinedRPC, not from an
// overloaded node.
func TestFetchQuarantinedFallsBackOnlyForOlderVersion(t *testing.T) {
	out := []health.Quarantined{{RaftGroup: 7, Replica: 70}}
	for name, c := range map[string]struct {
		err      error
		wantRPCs []string
		known    bool
	}{
		"this build":     {nil, []string{"quarantined"}, true},
		"an older build": {&transport.RemoteError{Text: "unknown"}, []string{"quarantined", "report"}, true},
		"busy":           {errors.New("timeout"), []string{"quarantined"}, false},
	} {
		var rpcs []string
		o := newTestObserver(actors.Goroutines{}, funcTransport{
			handle: func(_ context.Context, _ metadata.NodeID, kind string, _ []byte) ([]byte, error) {
				switch rpcs = append(rpcs, kind); {
				case kind == "report":
					return metadata.Marshal(health.Report{Quarantined: out})
				case c.err != nil:
					return nil, c.err
				}
				return metadata.Marshal(out)
			},
		}, stubDeps{})
		got, known := o.fetchQuarantined(t.Context(), 2)
		if known != c.known || known && (len(got) != 1 || got[0].Replica != 70) || !slices.Equal(rpcs, c.wantRPCs) {
			t.Errorf("%s: unexpected RPCs %v or result %v, %v", name, rpcs, got, known)
		}
	}
}
