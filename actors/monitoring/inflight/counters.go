// Package inflight counts the resources in use on a node. Callers record every acquisition and
// release, so a nonzero count on an idle node indicates a leak.
package inflight

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// Resource identifies an in-flight counter.
type Resource int

// Counted resources. All counts are zero on a node without clients.
const (
	Requests      Resource = iota // requests read but not yet completed
	RequestBytes                  // memory of pending and partially read requests
	ResponseBytes                 // memory of fetched records not yet sent to clients
	Buffers                       // response buffers held by connections
	Fetches                       // active fetches, including long polls
	Sessions                      // fetch sessions
	SessionBytes                  // memory of fetch sessions
	Records                       // batches submitted to replicas and awaiting a result
	Waits                         // requests waiting for a timer or client disconnect
	InstanceBytes                 // memory of client telemetry instances

	numResources
)

var names = [numResources]string{
	"requests", "request_bytes", "response_bytes", "buffers", "fetches", "sessions", "session_bytes", "records", "waits",
	"instance_bytes",
}

// String returns the resource name used in metrics and logs.
func (resource Resource) String() string { return names[resource] }

// Counters tracks in-flight resources. The zero value is ready to use, and a nil *Counters ignores
// updates. It is safe for concurrent use.
type Counters struct {
	counts [numResources]atomic.Int64
}

// Acquire adds n, which may be negative, to the resource's count.
func (c *Counters) Acquire(resource Resource, n int64) {
	if c != nil && n != 0 {
		c.counts[resource].Add(n)
	}
}

// Release subtracts n from the resource's count.
func (c *Counters) Release(resource Resource, n int64) { c.Acquire(resource, -n) }

// Read returns the current counts.
func (c *Counters) Read() Snapshot {
	r := Snapshot{}
	if c == nil {
		return r
	}

	for resource := range numResources {
		r[resource.String()] = c.counts[resource].Load()
	}
	return r
}

// Snapshot maps resource names to in-flight counts.
type Snapshot map[string]int64

// Outstanding formats the nonzero counts as sorted name=count pairs, or returns "" if all are zero.
// A negative count indicates a double release.
func (s Snapshot) Outstanding() string {
	var open []string
	for name, n := range s {
		if n != 0 {
			open = append(open, fmt.Sprintf("%s=%d", name, n))
		}
	}

	slices.Sort(open)
	return strings.Join(open, " ")
}
