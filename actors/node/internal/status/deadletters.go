package status

import (
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/storage"
)

// deadLetterWaits returns one wait per source partition of the failures, which must be sorted by
// Raft group.
func deadLetterWaits(failures []sharepartition.DeadLetterFailure) (found []activeWait) {
	for len(failures) > 0 {
		raftGroup := failures[0].RaftGroup
		var groups []clusterhealth.FailingGroup
		for ; len(failures) > 0 && failures[0].RaftGroup == raftGroup; failures = failures[1:] {
			groups = append(groups, clusterhealth.FailingGroup{Name: failures[0].Group, Err: failures[0].Err})
		}

		found = append(found, activeWait{
			kind: clusterhealth.DeadLettersFailing, raftGroup: raftGroup,
			detail: clusterhealth.DescribeFailingGroups(groups),
		})
	}
	return found
}

// changedDeadLetterStalls returns the continuing dead-letter stalls whose groups or errors have
// changed. A partition has one stall for all groups, so the log would otherwise omit a later group.
func changedDeadLetterStalls(current, before []clusterhealth.Condition) (changed []clusterhealth.Condition) {
	details := map[storage.RaftGroupID]string{}
	for _, c := range before {
		if c.Kind == clusterhealth.DeadLettersFailing {
			details[c.RaftGroup] = c.Detail
		}
	}

	for _, c := range current {
		detail, continues := details[c.RaftGroup]
		if c.Kind == clusterhealth.DeadLettersFailing && continues && c.Detail != detail {
			changed = append(changed, c)
		}
	}
	return changed
}
