package status

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// A member that blocks its group beyond the threshold is reported with its client ID and host.
func TestMemberBlockers(t *testing.T) {
	all := memberBlockers([]offsets.BlockingMember{
		{Group: "g", Member: "quick", Action: "join again", Since: 96_000, Deadline: 130_000},
		{
			Group:      "g",
			Member:     "slow",
			ClientID:   "billing",
			ClientHost: "/10.0.0.7",
			Action:     "revoke orders-2",
			Since:      90_000,
			Deadline:   120_000,
		},
	}, 100_000)
	const want = `member "slow" of group "g", client "billing" at 10.0.0.7, must still revoke orders-2 and is blocking other members: it will be removed in at most 20s`
	if len(all) != 1 || all[0].Reason != want || all[0].MS != 10_000 {
		t.Errorf("got %+v, want one blocker for member slow", all)
	}
}
