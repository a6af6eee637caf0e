package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// appendResult is the outcome of a command that appends item to a list setting.
type appendResult struct {
	item string
	commandResult
}

// appendConcurrently runs admins concurrent commands that append to the same list setting through
// arbitrary nodes.
func (s shell) appendConcurrently(admins, round int) <-chan appendResult {
	brokers, results := s.cluster.Addresses(), make(chan appendResult, admins)
	for admin := range admins {
		go func() {
			item := fmt.Sprintf("m%d.%d.", round, admin)
			results <- appendResult{
				item, s.runAgainst(brokers, strings.NewReader(""),
					"config", "alter", "client-metrics", "shop", "--set", "metrics+="+item),
			}
		}()
	}
	return results
}

// A list setting retains every acknowledged concurrent append while each of five nodes is killed
// and restarted.
func TestConcurrentConfigAppendsPreserved(t *testing.T) {
	longtest.Require(t)
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	const nodes, admins = 5, 6
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(nodes))}
	var added []string
	for killed := 0; killed <= nodes; killed++ { // No node is killed in round 0.
		results := s.appendConcurrently(admins, killed)
		for n := range admins {
			if a := <-results; a.code == 0 {
				added = append(added, a.item)
			} else if strings.Contains(a.out+a.err, "concurrent") {
				t.Errorf("conflicting append of %s was not retried: %s%s", a.item, a.out, a.err)
			}
			if n == 0 && killed > 0 {
				s.cluster.Kill(killed)
				s.cluster.Restart(killed)
			}
		}
	}
	if len(added) < admins {
		t.Fatalf("too few appends succeeded: %v", added)
	}
	// A node that has applied this change has applied all earlier changes.
	s.awaitOutput(expect{line: "config alter client-metrics shop --set metrics+=last.", out: "shop altered"})
	list := s.awaitOutput(expect{line: "config describe client-metrics shop", out: "last."}).out
	for _, item := range added {
		if !strings.Contains(list, item) {
			t.Errorf("acknowledged item %s is missing from\n%s", item, list)
		}
	}
}
