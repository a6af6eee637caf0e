package salvage

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/badger"
)

// Salvage cannot see the other nodes, whose copies may also be unusable.
func TestReportClaimsNoLossOnlyIfAllReplicasAreSalvaged(t *testing.T) {
	for _, c := range []struct {
		leftToPeers    []string
		want, unwanted string
	}{
		{nil, "No records are lost", "Keep the old directory"},
		{[]string{"orders-0"}, "Keep the old directory", "No records are lost"},
	} {
		p := Plan{store: &badger.DamagedStore{}, leftToPeers: c.leftToPeers}
		if got := p.Report(); !strings.Contains(got, c.want) || strings.Contains(got, c.unwanted) {
			t.Errorf("got %q, want %q and not %q", got, c.want, c.unwanted)
		}
	}
}
