package validreq

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Way is one of the honest ways to ask an API: it makes of a plausible request one that a node
// carries out, and sees first to what that needs.
type Way struct {
	Name string // "" if there is but one
	// Refused is what a cluster of one answers at any rate, nil if it carries the request out.
	Refused error

	from, to int16 // versions
	make     func(h *Client, r kmsg.Request) error
}

func (w Way) String() string {
	if w.Name == "" {
		return ""
	}
	return " (" + w.Name + ")"
}

// by is a way for all versions.
func by[R kmsg.Request](name string, f func(h *Client, r R) error) Way {
	return Way{Name: name, to: math.MaxInt16, make: func(h *Client, r kmsg.Request) error { return f(h, r.(R)) }}
}

// since is a way from a version on.
func (w Way) since(version int16) Way { w.from = version; return w }

func (w Way) refused(err error) Way { w.Refused = err; return w }

// tables are the honest ways to ask, by what they are about.
var tables = []map[kmsg.Key][]Way{waysOfRecords, waysOfGroups, waysOfShares, waysOfTransactions, waysOfTopics, waysOfClusters, waysOfLogins}

// WaysOf are the honest ways to ask an API in a version. What is in no table is plausible as it is.
func WaysOf(key kmsg.Key, version int16) (all []Way) {
	known := false
	for _, table := range tables {
		for _, w := range table[key] {
			if known = true; w.from <= version && version <= w.to {
				all = append(all, w)
			}
		}
	}
	if !known {
		return []Way{{}}
	}
	return all
}
