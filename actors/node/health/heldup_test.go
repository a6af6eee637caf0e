package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// A transaction that holds partitions back is told with the groups that wait for it, each once.
func TestHeldBackNamesGroups(t *testing.T) {
	s := stage(t)
	first, second := s.Image.Partition("t", 0).RaftGroup, s.Image.Partition("t", 1).RaftGroup
	s.Reports[2] = Report{Node: 2, Held: []Held{{RaftGroup: first, MS: 40_000, Reason: "it is open", RaftGroups: []storage.RaftGroupID{first, second}}}}
	told := func() string {
		t.Helper()
		c := s.Assess()
		if len(c.Problems) != 1 || !c.Healthy || c.Problems[0].Partition != "t-0" {
			t.Fatalf("%+v", c)
		}
		return c.Problems[0].Reason
	}
	if got := told(); got != "it is open" {
		t.Errorf("nobody waits, and it says %q", got)
	}
	s.HeldUp = []HeldUp{{second, "b"}, {first, "a"}, {first, "b"}, {99, "elsewhere"}}
	if got := told(); got != "it is open; groups that wait: a, b" {
		t.Errorf("it says %q", got)
	}
	for i := range 30 {
		s.HeldUp = append(s.HeldUp, HeldUp{first, fmt.Sprint("c", i)})
	}
	if got := told(); !strings.HasSuffix(got, " and 22 others") {
		t.Errorf("it says %q", got)
	}
}
