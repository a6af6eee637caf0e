package clients

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// group is the one whose offset a transactor moves. When it finds that offset gone it begins anew
// with another group, so that the offsets of each make one chain.
func (t *transactor) group() string {
	if t.lapses == 0 {
		return t.name
	}
	return fmt.Sprintf("%s/%d", t.name, t.lapses)
}

// resume asks how far the group has got. While a former life's transaction is open nobody can tell.
func (t *transactor) resume() bool {
	for range 40 {
		if at, ok := t.stableOffset(t.group()); ok {
			if t.at = at; t.count > 0 && t.World.lapsed(t.group(), at) {
				t.lapses++
			}
			return true
		}
		t.Rest(time.Second)
	}
	return false
}

// lapsed reports whether a transactor's group, of which this offset has just been told, may have
// lost a later one with time. To have lost it before its time is a violation.
func (w *Load) lapsed(group string, told int64) bool {
	if !w.Expiring || told > 0 {
		return false
	}
	if began, ever := w.moved[group]; ever && w.Now < began.Plus(offsetsKept-2*w.strayed-time.Second) {
		w.Violate(world.Whole, "group %s has no offset, and a transaction that began less than %s ago committed one", group, offsetsKept)
	}
	return true
}
