package offsets

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Awaited is a member that has to do something for which others of its group wait.
type Awaited struct {
	Group, Member        string
	ClientID, ClientHost string
	Does                 string // what it has to do
	// Since is when it was told, and Until when it is removed if it has not done it, in ms.
	Since, Until int64
}

// awaiting is a kind of group whose members may wait for one of them. named returns the name of the
// topic with an id, "" if there is none.
type awaiting interface {
	Awaited(named func(id [16]byte) string) []Awaited
}

// Awaited returns the members for which others wait, in order of their groups.
func (c *Groups) Awaited(named func(id [16]byte) string) (all []Awaited) {
	for _, id := range slices.Sorted(maps.Keys(c.groups)) {
		if g, ok := c.groups[id].kind.(awaiting); ok {
			all = append(all, g.Awaited(named)...)
		}
	}
	return all
}

// givenUpNamed is how much of what a member has to give up is named.
const givenUpNamed = 10

// GiveUp says what a member has to give up.
func GiveUp(names []string) string {
	if more := len(names) - givenUpNamed; more > 0 {
		return fmt.Sprintf("give up %s and %d others", strings.Join(names[:givenUpNamed], ", "), more)
	}
	return "give up " + strings.Join(names, ", ")
}
