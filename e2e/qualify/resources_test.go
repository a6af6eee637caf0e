//go:build qualify && linux

package qualify

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/load"
)

// maxGrowth limits the ratio of the median usage in the last and the second quarter of a process's
// samples. The first quarter is the warm-up.
const maxGrowth = 1.25

// trendNode is the ID of the node that the faults do not restart until near the end.
const trendNode = 1

// remoteCacheMiB is the documented limit of the remote read cache.
const remoteCacheMiB = nodeMemoryMiB / 16

const remoteCacheMetric = "troupe_tiering_cache_size_bytes"

// resource is a quantity that must remain bounded on each node.
type resource struct {
	name  string
	limit int
	slack int // growth that is allowed in addition to maxGrowth, because caches fill and leaders move
}

var (
	// The cache is full before the first sample.
	remoteCache = resource{"Remote read cache, MiB", remoteCacheMiB, 0}
	// The live heap reveals small leaks, because it contains neither that cache nor garbage.
	liveHeap = resource{"Live heap without the remote read cache, MiB", nodeMemoryMiB / 4, 6}
	// Badger's memtable becomes resident as it fills.
	memory      = resource{"Anonymous memory, MiB", nodeMemoryMiB, 10}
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

// fillRemoteCache fills the remote read cache of trendNode. The workload alone would take hours to
// fill it, and that growth would hide a leak.
func (s *site) fillRemoteCache() {
	const recordsPerMiB = 4
	const count = remoteCacheMiB * recordsPerMiB // per partition, because any node can lead it
	s.createTieredTopic(archiveTopic)
	producer := s.Client(login(appUser), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer producer.Close()
	ctx, cancel := context.WithTimeout(s.r.Context(), waitTimeout)
	defer cancel()
	for i := range int32(count * partitions) {
		record := &kgo.Record{Topic: archiveTopic, Partition: i % partitions, Value: make([]byte, 1<<20/recordsPerMiB)}
		s.r.must("produce to "+archiveTopic, producer.ProduceSync(ctx, record).FirstErr())
	}
	s.awaitTiered(archiveTopic, count)
	s.r.await("fill the remote read cache", func(context.Context) error {
		load.ReadAll(s.r, s.Cluster, archiveTopic)
		const want = remoteCacheMiB * 13 / 16 // blocks can use seven eighths of the cache
		if got := int(s.readMetrics(s.Node(trendNode)).Value(remoteCacheMetric)) >> 20; got < want {
			return fmt.Errorf("cache size is %d MiB, want at least %d MiB", got, want)
		}
		return nil
	})
	s.r.logEvent("%s: filled the remote read cache", s.name)
}

func (s *site) sampleResources() {
	for _, n := range s.Nodes {
		m := s.readMetrics(n)
		used, err := cluster.AnonymousMemory(n.Pid())
		s.r.must("read the memory usage", err)
		s.addSample(n, memory, int(used>>20))
		s.addSample(n, goroutines, int(m.Value("go_goroutines")))
		s.addSample(n, descriptors, int(m.Value("process_open_fds")))
	}
	s.sampleHeap(s.Node(trendNode))
}

func (s *site) readMetrics(n *cluster.Node) (m cluster.Metrics) {
	s.r.await("read the metrics", func(ctx context.Context) (err error) {
		m, err = n.Metrics(ctx)
		return err
	})
	return m
}

// sampleHeap samples the live heap and the remote read cache, and saves a heap profile with the
// application logs.
func (s *site) sampleHeap(n *cluster.Node) {
	for range 2 { // The second collection frees the unused buffers of each sync.Pool.
		s.r.await("collect garbage", func(ctx context.Context) error {
			_, err := n.Get(ctx, "/debug/pprof/threadcreate?gc=1&debug=1") // the cheapest profile
			return err
		})
	}
	m := s.readMetrics(n)
	// The heap size includes the garbage of the scrape, but the collector's target does not.
	live := m.Value("go_memstats_next_gc_bytes") / (1 + m.Value("go_gc_gogc_percent")/100)
	cached := m.Value(remoteCacheMetric)
	s.addSample(n, remoteCache, int(cached)>>20)
	s.addSample(n, liveHeap, int(live-cached)>>20)

	profile, err := n.Get(s.r.Context(), "/debug/pprof/heap")
	if err != nil { // It can time out on an overloaded machine.
		s.r.Logf("%s: skipping a heap profile: %v", s.name, err)
		return
	}
	name := fmt.Sprintf("%s-heap-%04.0fs.pprof", s.name, time.Since(s.r.report.start).Seconds())
	s.r.must("save the heap profile", os.WriteFile(s.r.path(name), profile, 0o600))
}

func (s *site) addSample(n *cluster.Node, r resource, value int) {
	node := fmt.Sprint(s.name, " ", n.ID)
	if value <= 0 && r != remoteCache {
		s.r.Fatalf("%s: %s is not reported", node, r.name)
	}
	usage := s.r.report.usage[r.name+node]
	if usage == nil {
		usage = &series{resource: r, node: node, firstPID: n.Pid(), trend: n.ID == trendNode}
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

func (s *series) growthLimit() int {
	return min(int(maxGrowth*float64(s.medians()[1]))+s.slack, s.limit)
}

// check returns an error if the usage exceeded its limit or grew too much.
func (s *series) check() error {
	if s.peak > s.limit {
		return fmt.Errorf("%s reached %d, want at most %d", s.name, s.peak, s.limit)
	}
	if m := s.medians(); m != nil && m[3] > s.growthLimit() {
		return fmt.Errorf("%s grew from %d to %d, want at most %d", s.name, m[1], m[3], s.growthLimit())
	}
	return nil
}

func (r *run) checkResources() {
	for _, s := range r.report.usage {
		if err := s.check(); err != nil {
			r.Errorf("%s: %v", s.node, err)
		}
	}
}

func TestResourceCheckDistinguishesLeaksFromCaching(t *testing.T) {
	for _, c := range []struct {
		name     string
		resource resource
		samples  []int
		wantErr  bool
	}{
		{"heap warms up", liveHeap, []int{18, 24, 28, 32}, false},
		{"heap leaks 8 MiB per quarter", liveHeap, []int{24, 32, 40, 48}, true},
		{"cache remains full", remoteCache, []int{27, 28, 30, 32}, false},
		{"cache exceeds its limit", remoteCache, []int{28, 30, 32, 33}, true},
		{"memory levels off", memory, []int{55, 75, 85, 87}, false},
		{"memory grows steadily", memory, []int{55, 72, 89, 106}, true},
	} {
		s := series{resource: c.resource, samples: c.samples, peak: slices.Max(c.samples), trend: true}
		if err := s.check(); (err != nil) != c.wantErr {
			t.Errorf("%s: got error %v, want an error: %t", c.name, err, c.wantErr)
		}
	}
}
