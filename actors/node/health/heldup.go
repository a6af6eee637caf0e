package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/storage"
)

// groupsNamed is how many groups are named that wait for one transaction.
const groupsNamed = 10

// hangs says of a transaction that no coordinator knows it, and what ends that.
func (l Late) hangs() string {
	return fmt.Sprintf("producer %d, epoch %d, has had a transaction open since offset %d that no coordinator knows: read_committed consumers wait behind it until somebody ends it, "+
		"by `troupe txn hanging TOPIC --abort`", l.Producer, l.Epoch, l.Offset)
}

// heldUpBy says which groups wait for a transaction in some partitions; nothing if none does.
func (p Picture) heldUpBy(raftGroups ...storage.RaftGroupID) string {
	var groups []string
	for _, w := range p.HeldUp {
		if slices.Contains(raftGroups, w.RaftGroup) {
			groups = append(groups, w.Group)
		}
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)
	switch n := len(groups); {
	case n == 0:
		return ""
	case n > groupsNamed:
		return fmt.Sprintf("; groups that wait: %s and %d others", strings.Join(groups[:groupsNamed], ", "), n-groupsNamed)
	}
	return "; groups that wait: " + strings.Join(groups, ", ")
}
