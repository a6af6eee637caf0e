// Package history stores a node's recent performance samples and cluster events for the console
// (ADR 30). Both are bounded and held only in memory. Exported types are sent between nodes as JSON.
package history

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

const (
	// Interval is the time between samples.
	Interval = 10 * time.Second
	// Window is the time for which samples are retained.
	Window = time.Hour
	// MaxGroups is the number of consumer groups in a sample.
	MaxGroups = 5
)

// GroupLag is the total offset lag of a consumer group.
type GroupLag struct {
	Group string `json:"Group"`
	Lag   int64  `json:"Lag"`
}

// LargestLags returns the MaxGroups groups with the largest lag, in descending order. It reorders all.
func LargestLags(all []GroupLag) []GroupLag {
	slices.SortFunc(all, func(a, b GroupLag) int {
		return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Group, b.Group))
	})
	return slices.Clone(all[:min(len(all), MaxGroups)])
}

// Sample describes one Interval on one node. A negative value is unknown.
type Sample struct {
	// At is the end of the interval in Unix milliseconds. It is a multiple of Interval, so that
	// samples from different nodes can be combined.
	At int64 `json:"At"`
	// BytesIn and BytesOut are the rates of Kafka requests and responses, in bytes per second.
	BytesIn  int64 `json:"BytesIn"`
	BytesOut int64 `json:"BytesOut"`
	// P99 is the 99th percentile of the produce latency, in nanoseconds.
	P99 int64 `json:"P99"`
	// Lags holds the LargestLags of the groups that the node coordinates and has measured completely.
	Lags []GroupLag `json:"Lags"`
}

// Reading holds a node's cumulative counters and its current consumer lag.
type Reading struct {
	At                time.Time
	BytesIn, BytesOut uint64
	ProduceLatency    latency.Counts
	Lags              []GroupLag
}

// Query selects the contents of a Report.
type Query struct {
	Samples bool  `json:"Samples"`
	Since   int64 `json:"Since"`  // omits samples before this time, in Unix milliseconds
	Events  int   `json:"Events"` // maximum number of recent events
}

// Report is the history of one node, oldest first.
type Report struct {
	Node       int32    `json:"Node"`
	ConsoleURL string   `json:"ConsoleURL"` // empty until the node serves its console
	Samples    []Sample `json:"Samples"`
	Events     []Event  `json:"Events"`
}

// Store holds the history. The zero value is empty. It is safe for concurrent use.
type Store struct {
	mu         sync.Mutex
	consoleURL string
	previous   Reading
	samples    []Sample
	events     []Event
	counts     map[string]int // stored events by kind; kinds are constants in the source code
}

// SetConsoleURL sets the address that reports give for the node's console.
func (s *Store) SetConsoleURL(url string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.consoleURL = url
}

// Record adds a sample for the time since the previous reading.
func (s *Store) Record(r Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()

	previous := s.previous
	s.previous = r
	if previous.At.IsZero() || !r.At.After(previous.At) {
		return
	}

	seconds := r.At.Sub(previous.At).Seconds()
	sample := Sample{
		At:       r.At.Round(Interval).UnixMilli(),
		BytesIn:  int64(float64(r.BytesIn-previous.BytesIn) / seconds),
		BytesOut: int64(float64(r.BytesOut-previous.BytesOut) / seconds),
		P99:      -1,
		Lags:     LargestLags(r.Lags),
	}
	if c := r.ProduceLatency.Since(previous.ProduceLatency); c.Count > 0 {
		sample.P99 = c.Quantile(0.99)
	}

	isObsolete := func(old Sample) bool {
		// Later samples exist if the clock moved backward.
		return old.At <= sample.At-Window.Milliseconds() || old.At >= sample.At
	}
	s.samples = append(slices.DeleteFunc(s.samples, isObsolete), sample)
}

// Read returns the selected history. The caller must not modify the slices inside a Sample or
// an Event.
func (s *Store) Read(q Query) (r Report) {
	s.mu.Lock()
	defer s.mu.Unlock()

	r.ConsoleURL = s.consoleURL
	if q.Samples {
		for _, sample := range s.samples {
			if sample.At >= q.Since {
				r.Samples = append(r.Samples, sample)
			}
		}
	}
	if q.Events > 0 {
		r.Events = slices.Clone(s.events[max(len(s.events)-q.Events, 0):])
	}
	return r
}
