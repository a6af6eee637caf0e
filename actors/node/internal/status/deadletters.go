package status

import (
	"fmt"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/sharepartition"
)

// deadLetterWaits returns one wait per source partition of the failures, which must be sorted by
// Raft group. Clients can create any number of share groups, so a wait describes only the first.
func deadLetterWaits(failures []sharepartition.DeadLetterFailure) (found []activeWait) {
	for len(failures) > 0 {
		first := failures[0]
		groups := 1
		for groups < len(failures) && failures[groups].RaftGroup == first.RaftGroup {
			groups++
		}
		failures = failures[groups:]

		detail := fmt.Sprintf("share group %.200q cannot write dead letters: %v", first.Group, first.Err)
		if groups > 1 {
			detail += fmt.Sprintf(" (%d groups are affected)", groups)
		}
		found = append(found, activeWait{
			kind: clusterhealth.DeadLettersFailing, raftGroup: first.RaftGroup, detail: detail,
		})
	}
	return found
}
