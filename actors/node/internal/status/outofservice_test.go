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

// A whole report is asked for only of a node that does not know the smaller question: not of one
// that is too busy to answer it.
func TestWhoIsOutOfServiceIsAskedCheaply(t *testing.T) {
	out := []health.Quarantined{{RaftGroup: 7, Replica: 70}}
	for name, c := range map[string]struct {
		refusal error
		asked   []string
		known   bool
	}{
		"this build":     {nil, []string{"quarantined"}, true},
		"an older build": {&transport.RemoteError{Text: "unknown"}, []string{"quarantined", "report"}, true},
		"busy":           {errors.New("too late"), []string{"quarantined"}, false},
	} {
		var questions []string
		o := observer(actors.Goroutines{}, asked{answer: func(_ context.Context, _ metadata.NodeID, kind string, _ []byte) ([]byte, error) {
			switch questions = append(questions, kind); {
			case kind == "report":
				return metadata.Marshal(health.Report{Quarantined: out})
			case c.refusal != nil:
				return nil, c.refusal
			}
			return metadata.Marshal(out)
		}}, bare{})
		got, known := o.fetchQuarantined(t.Context(), 2)
		if known != c.known || known && (len(got) != 1 || got[0].Replica != 70) || !slices.Equal(questions, c.asked) {
			t.Errorf("%s: asked for %v, and told %v, %v", name, questions, got, known)
		}
	}
}
