package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// Dependents holds the clients and groups that the deletion of a topic affects.
type Dependents struct {
	Clients []traffic.Entry      // grouped by client and topic
	Unread  map[string]lag.Total // by group, in this topic
	// IsLimited is set if the user's permissions can hide groups.
	IsLimited bool

	use []string // see AddTraffic
}

// AddTraffic sets a topic's clients and last use. The report must have Query.Usage, and entries are
// its entries for the topic.
func (d *Dependents) AddTraffic(r traffic.Report, topic string, entries []traffic.Entry, now time.Time) {
	d.Clients, d.use = entries, []string{DescribeLastUse(r, topic, now)}
	if unknown := DescribeUnknownClients(r, topic, entries, now); unknown != "" {
		d.use = append(d.use, unknown)
	}
}

// describeTotal returns a group's total offset lag as a phrase, with the offsets that it omits.
func describeTotal(t lag.Total) string {
	switch {
	case t.HasNoCommit() && !t.IsKnown():
		return "no commit"
	case !t.IsKnown():
		return "lag unknown"
	case t.WithoutCommit > 0:
		return fmt.Sprintf("%s, and %d in partitions without a commit", Count(t.Lag, "offset"), t.WithoutCommit)
	}
	return Count(t.Lag, "offset")
}

// maxClientsNamed limits the writers and the readers of Dependents.Lines.
const maxClientsNamed = 10

// Lines states the last use, and lists the active writers, the active readers and all groups with
// an offset or assignment. It omits empty lists. A list continues in another line before a name
// that would exceed maxBytes. The caller must escape the result, which contains the clients' names.
func (d Dependents) Lines(maxBytes int) (lines []string) {
	var writers, readers, groups []string
	for _, e := range d.Clients {
		name := e.Principal
		if e.ClientID != "" {
			name += " (" + e.ClientID + ")"
		}
		if e.IsWriter() {
			writers = append(writers, name)
		}
		if e.IsReader() {
			readers = append(readers, name)
		}
	}

	for _, group := range slices.Sorted(maps.Keys(d.Unread)) {
		groups = append(groups, group+" ("+describeTotal(d.Unread[group])+")")
	}
	if d.IsLimited {
		groups = append(groups, "any that your permissions hide")
	}

	add := func(title string, names []string, limit int) {
		if omitted := len(names) - limit; omitted > 0 {
			names = append(names[:limit], fmt.Sprintf("and %d more", omitted))
		}
		lines = append(lines, wrapList(title, names, maxBytes)...)
	}
	lines = slices.Clone(d.use)
	add("active writers", writers, maxClientsNamed)
	add("active readers", readers, maxClientsNamed)
	add("groups and their lag", groups, len(groups))
	return lines
}

// wrapList joins names into lines that start with title. Only a single name can exceed maxBytes.
func wrapList(title string, names []string, maxBytes int) (lines []string) {
	start, size := 0, len(title)
	for i, name := range names {
		size += len(", ") + len(name)
		if i == len(names)-1 || size+len(", ")+len(names[i+1]) > maxBytes {
			lines = append(lines, title+": "+strings.Join(names[start:i+1], ", "))
			start, size = i+1, len(title)
		}
	}
	return lines
}
