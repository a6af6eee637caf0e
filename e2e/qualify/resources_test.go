//go:build qualify && linux

package qualify

import (
	"context"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// maxGrowth limits the ratio of the median usage in the last and the second quarter of a process's
// samples. The first quarter is the warm-up.
const maxGrowth = 1.25

// resource is a quantity that must remain bounded on each node.
type resource struct {
	name  string
	limit int
	slack int // growth that is allowed in addition to maxGrowth, because caches fill and leaders move
}

var (
	// At this load, the remote read cache is about half full after an hour.
	memory      = resource{"Anonymous memory, MiB", nodeMemoryMiB, nodeMemoryMiB / 4}
	goroutines  = resource{"Goroutines", 1000, 50}
	descriptors = resource{"File descriptors", 300, 25}
)

// series contains the samples of one resource on one node.
type series struct {
	resource
	node     string
	firstPID int
	samples  []int // only of the first process
	peak     int   // of all processes
	trend    bool  // the first process runs long enough to show a leak
}

func (s *site) sampleResources() {
	for _, n := range s.Nodes {
		var m cluster.Metrics
		s.r.await("read the metrics", func(ctx context.Context) (err error) {
			m, err = n.Metrics(ctx)
			return err
		})
		used, err := cluster.AnonymousMemory(n.Pid())
		s.r.must("read the memory usage", err)
		s.addSample(n, memory, int(used>>20))
		s.addSample(n, goroutines, int(m.Value("go_goroutines")))
		s.addSample(n, descriptors, int(m.Value("process_open_fds")))
	}
}

func (s *site) addSample(n *cluster.Node, r resource, value int) {
	node := fmt.Sprint(s.name, " ", n.ID)
	if value <= 0 {
		s.r.Fatalf("%s: %s is not reported", node, r.name)
	}
	usage := s.r.report.usage[r.name+node]
	if usage == nil {
		usage = &series{resource: r, node: node, firstPID: n.Pid(), trend: n.ID == 1}
		s.r.report.usage[r.name+node] = usage
	}
	usage.peak = max(usage.peak, value)
	if n.Pid() == usage.firstPID {
		usage.samples = append(usage.samples, value)
	}
}

// medians returns the median of each quarter of the samples, or nil if they cannot show a trend.
func (s *series) medians() (medians []int) {
	n := len(s.samples)
	if !s.trend || n < 4 {
		return nil
	}
	for i := range 4 {
		quarter := slices.Sorted(slices.Values(s.samples[i*n/4 : (i+1)*n/4]))
		medians = append(medians, quarter[len(quarter)/2])
	}
	return medians
}

func (s *series) growthLimit() int { return int(maxGrowth*float64(s.medians()[1])) + s.slack }

func (r *run) checkResources() {
	for _, s := range r.report.usage {
		if s.peak > s.limit {
			r.Errorf("%s: %s reached %d, want at most %d", s.node, s.name, s.peak, s.limit)
		}
		if m := s.medians(); m != nil && m[3] > s.growthLimit() {
			r.Errorf("%s: %s grew from %d to %d, want at most %d", s.node, s.name, m[1], m[3], s.growthLimit())
		}
	}
}
