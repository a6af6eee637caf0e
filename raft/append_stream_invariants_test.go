package raft

import (
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

func TestAppendStreamAssertsInvariants(t *testing.T) {
	const match, sent, last = 5, 7, 9
	entryAt := func(index uint64) []*raftpb.Entry { return []*raftpb.Entry{{Index: &index}} }
	tests := []struct {
		want    string
		corrupt func(*appendStream)
	}{
		{want: "sent index 4", corrupt: func(s *appendStream) { s.sent.Index = match - 1 }},
		{want: "sent index 10", corrupt: func(s *appendStream) { s.sent.Index = last + 1 }},
		{want: "has an offer", corrupt: func(s *appendStream) { s.offerID = 1 }},
		{want: "has a probe", corrupt: func(s *appendStream) { s.probed = 1 }},
		{want: "in flight", corrupt: func(s *appendStream) {
			s.rewind()
			s.backlogInflight = tracker.NewInflights(1, 0)
		}},
		{want: "from 7 to 7", corrupt: func(s *appendStream) { s.assertUnsent(sent-1, entryAt(sent)) }},
		{want: "from 9 to 9", corrupt: func(s *appendStream) { s.assertUnsent(sent, entryAt(sent+2)) }},
	}

	for _, test := range tests {
		t.Run(test.want, func(t *testing.T) {
			s := &appendStream{
				progress: tracker.Progress{State: tracker.StateReplicate, Match: match},
				sent:     storage.Position{Index: sent},
			}
			s.assertState(last)
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, test.want) {
					t.Errorf("got panic %q, want one that contains %q", got, test.want)
				}
			}()

			test.corrupt(s)
			s.assertState(last)
		})
	}
}
