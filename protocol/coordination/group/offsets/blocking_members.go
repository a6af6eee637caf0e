package offsets

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// BlockingMember describes a member that is delaying its group's rebalance.
type BlockingMember struct {
	Group, Member        string
	ClientID, ClientHost string
	Action               string // action required from the member
	// Since is the time at which the action was requested. Deadline is the time at which the member
	// is removed unless it complies. Both are Unix milliseconds.
	Since, Deadline int64
}

// blockingMemberLister is implemented by group types in which a member can delay a rebalance.
// topicName resolves a topic ID and returns "" for unknown topics.
type blockingMemberLister interface {
	BlockingMembers(topicName func(id [16]byte) string) []BlockingMember
}

// BlockingMembers returns the members that are delaying a rebalance, sorted by group ID.
func (mgr *Manager) BlockingMembers(topicName func(id [16]byte) string) (all []BlockingMember) {
	for _, id := range slices.Sorted(maps.Keys(mgr.groups)) {
		if g, ok := mgr.groups[id].membership.(blockingMemberLister); ok {
			all = append(all, g.BlockingMembers(topicName)...)
		}
	}
	return all
}

// maxRevocationsListed is the maximum number of names listed by DescribeRevocation.
const maxRevocationsListed = 10

// DescribeRevocation formats the BlockingMember.Action for revoking the named partitions or tasks.
func DescribeRevocation(names []string) string {
	if more := len(names) - maxRevocationsListed; more > 0 {
		return fmt.Sprintf("revoke %s and %d more", strings.Join(names[:maxRevocationsListed], ", "), more)
	}
	return "revoke " + strings.Join(names, ", ")
}
