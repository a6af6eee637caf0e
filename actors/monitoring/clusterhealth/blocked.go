package clusterhealth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/storage"
)

// maxListedGroups is the maximum number of blocked groups listed per transaction.
const maxListedGroups = 10

// hangingReason describes a transaction that is unknown to all coordinators, including the remedy.
func (t OverdueTxn) hangingReason() string {
	return fmt.Sprintf("producer %d, epoch %d, has a hanging transaction at offset %d that is unknown "+
		"to all coordinators: read_committed consumers are blocked until you abort it with `troupe txn "+
		"hanging TOPIC --abort`", t.Producer, t.Epoch, t.Offset)
}

// formatBlockedGroups returns a message suffix that lists the consumer groups blocked in the given
// partitions, or "" if no group is blocked.
func (snap Snapshot) formatBlockedGroups(raftGroups ...storage.RaftGroupID) string {
	var groups []string
	for _, w := range snap.BlockedGroups {
		if slices.Contains(raftGroups, w.RaftGroup) {
			groups = append(groups, w.Group)
		}
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)

	switch n := len(groups); {
	case n == 0:
		return ""
	case n > maxListedGroups:
		return fmt.Sprintf("; blocked groups: %s and %d more",
			strings.Join(groups[:maxListedGroups], ", "), n-maxListedGroups)
	}
	return "; blocked groups: " + strings.Join(groups, ", ")
}
