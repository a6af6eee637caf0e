package clusterhealth

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// A blocking transaction is reported with each blocked group listed once.
func TestAssessListsBlockedGroups(t *testing.T) {
	s := newTestCluster(t)
	first, second := s.Image.Partition("t", 0).RaftGroup, s.Image.Partition("t", 1).RaftGroup
	s.Reports[2] = Report{
		Node: 2,
		Blockers: []Blocker{
			{RaftGroup: first, MS: 40_000, Reason: "it is open", RaftGroups: []storage.RaftGroupID{first, second}},
		},
	}
	reason := func() string {
		t.Helper()
		c := s.Assess()
		if len(c.Problems) != 1 || !c.Healthy || c.Problems[0].Partition != "t-0" {
			t.Fatalf("%+v", c)
		}
		return c.Problems[0].Reason
	}
	if got := reason(); got != "it is open" {
		t.Errorf("reason = %q, want no blocked groups", got)
	}
	s.BlockedGroups = []BlockedGroup{{second, "b"}, {first, "a"}, {first, "b"}, {99, "elsewhere"}}
	if got := reason(); got != "it is open; blocked groups: a, b" {
		t.Errorf("reason = %q, want groups a and b", got)
	}
	for i := range 30 {
		s.BlockedGroups = append(s.BlockedGroups, BlockedGroup{first, fmt.Sprint("c", i)})
	}
	if got := reason(); !strings.HasSuffix(got, " and 22 more") {
		t.Errorf("reason = %q, want a truncated group list", got)
	}
}
