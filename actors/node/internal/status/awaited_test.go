package status

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Who keeps others of its group waiting is named with its client, once that takes long.
func TestWhoIsAwaitedIsNamed(t *testing.T) {
	all := memberBlockers([]offsets.Awaited{
		{Group: "g", Member: "quick", Does: "join again", Since: 96_000, Until: 130_000},
		{Group: "g", Member: "slow", ClientID: "billing", ClientHost: "/10.0.0.7", Does: "give up orders-2", Since: 90_000, Until: 120_000},
	}, 100_000)
	const want = `member "slow" of group "g", client "billing" at 10.0.0.7, has yet to give up orders-2, and other members wait for it: in 20s they go on without it`
	if len(all) != 1 || all[0].Reason != want || all[0].MS != 10_000 {
		t.Errorf("it is said: %+v", all)
	}
}
