package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// addition is how an administrator fared who added an item to a list.
type addition struct {
	item string
	ended
}

// adds has administrators add to one list at the same time, each at whichever node.
func (s shell) adds(admins, round int) <-chan addition {
	brokers, told := s.cluster.Addresses(), make(chan addition, admins)
	for admin := range admins {
		go func() {
			item := fmt.Sprintf("m%d.%d.", round, admin)
			told <- addition{item, s.readsAt(brokers, strings.NewReader(""), "config", "alter", "client-metrics", "shop", "--set", "metrics+="+item)}
		}()
	}
	return told
}

// A list has all that was added to it at the same time; and all that was acknowledged, when each of
// five nodes is killed in turn meanwhile.
func TestNothingThatIsAddedToAListIsLost(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	const nodes, admins = 5, 6
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(nodes))}
	var added []string
	for killed := 0; killed <= nodes; killed++ { // nobody, the first time
		told := s.adds(admins, killed)
		for n := range admins {
			if a := <-told; a.code == 0 {
				added = append(added, a.item)
			} else if strings.Contains(a.out+a.err, "meanwhile") {
				t.Errorf("%s was not tried again: %s%s", a.item, a.out, a.err)
			}
			if n == 0 && killed > 0 {
				s.cluster.Kill(killed)
				s.cluster.Restart(killed)
			}
		}
	}
	if len(added) < admins {
		t.Fatalf("only %v were added", added)
	}
	// who has seen a later change has seen all of them
	s.awaits(expect{line: "config alter client-metrics shop --set metrics+=last.", out: "shop altered"})
	list := s.awaits(expect{line: "config describe client-metrics shop", out: "last."}).out
	for _, item := range added {
		if !strings.Contains(list, item) {
			t.Errorf("%s was added, and is not in\n%s", item, list)
		}
	}
}
