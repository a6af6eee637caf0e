package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/standalone"
)

const topic = "soak"

// recordOverhead is the approximate encoded size of a record in bytes, excluding its value.
const recordOverhead = 10

// soakRun is the state of a soak test.
type soakRun struct {
	config
	t          testing.TB
	c          *cluster.Cluster
	acked      atomic.Int64 // records
	produceErr atomic.Pointer[error]

	// missed counts samples skipped because ListOffsets failed, for example during an election.
	missed int
	ratios []float64 // highest node ratio per sample, after twice the retention size was written
}

func soak(ctx context.Context, t testing.TB, c config) error {
	s := &soakRun{config: c, t: t}
	s.c = cluster.Start(t, c.nodes, cluster.Set("log.retention.check.interval.ms", "1000"))
	retentionBytes := strconv.FormatInt(c.retainMiB<<20, 10)
	created, err := s.c.Admin().CreateTopic(ctx, int32(c.partitions), int16(min(c.nodes, 3)),
		map[string]*string{"retention.bytes": &retentionBytes}, topic)
	if err != nil || created.Err != nil {
		return fmt.Errorf("create the topic: %w %w", err, created.Err)
	}
	s.c.WaitInSync(topic)
	ctx, cancel := context.WithTimeout(ctx, c.duration)
	defer cancel()
	written := make(chan struct{})
	go func() { defer close(written); s.write(ctx) }()
	begin, before := time.Now(), s.deviceBytesWritten()
	for tick := time.NewTicker(c.sampleInterval); ctx.Err() == nil; {
		select {
		case <-tick.C:
			s.sampleDiskUsage()
		case <-ctx.Done():
			tick.Stop()
		}
	}
	<-written
	if err := s.produceErr.Load(); err != nil {
		return *err
	}
	return s.report(time.Since(begin), s.deviceBytesWritten()-before)
}

// write produces round-robin to all partitions until ctx is done.
func (s *soakRun) write(ctx context.Context) {
	cl := s.c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(20_000))
	value := make([]byte, s.valueBytes)
	random := rand.NewChaCha8([32]byte{1})
	_, _ = random.Read(value) // never fails
	begin := time.Now()
	for i := 0; ctx.Err() == nil; i++ {
		s.throttle(ctx, begin, i)
		cl.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(i % s.partitions), Value: value},
			func(_ *kgo.Record, err error) {
				switch {
				case err == nil:
					s.acked.Add(1)
				case ctx.Err() == nil:
					s.produceErr.CompareAndSwap(nil, &err)
				}
			})
	}
	_ = cl.Flush(context.Background()) // remaining records do not affect the result
}

// throttle waits until the rate limit allows record i.
func (s *soakRun) throttle(ctx context.Context, begin time.Time, i int) {
	if s.rateMiB == 0 {
		return
	}
	due := begin.Add(time.Duration(float64(i*s.valueBytes) / (s.rateMiB * (1 << 20)) * float64(time.Second)))
	if wait := time.Until(due); wait > 10*time.Millisecond {
		t := time.NewTimer(wait)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
		}
	}
}

// sampleDiskUsage logs disk usage and records the space amplification.
func (s *soakRun) sampleDiskUsage() {
	live, err := s.liveBytes()
	if err != nil {
		s.missed++
		standalone.Logf("skipping sample: %v", err)
		return
	}
	worst, line := 0.0, ""
	for _, n := range s.c.Nodes {
		used := diskBytes(n.Data())
		worst = max(worst, float64(used)/float64(live))
		line += fmt.Sprintf(" node %d %d MiB", n.ID, used>>20)
	}
	sent := s.acked.Load() * int64(s.valueBytes)
	standalone.Logf("%d MiB acknowledged, %d MiB live,%s: space amplification %.2f", sent>>20, live>>20, line, worst)
	if sent > 2*int64(s.partitions)*s.retainMiB<<20 {
		s.ratios = append(s.ratios, worst)
	}
}

// liveBytes estimates the size of the retained records.
func (s *soakRun) liveBytes() (n int64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	starts, err := s.c.Admin().ListStartOffsets(ctx, topic)
	if err != nil {
		return 0, fmt.Errorf("list start offsets: %w", err)
	}
	ends, err := s.c.Admin().ListEndOffsets(ctx, topic)
	if err != nil {
		return 0, fmt.Errorf("list end offsets: %w", err)
	}
	for p := range int32(s.partitions) {
		start, _ := starts.Lookup(topic, p)
		end, _ := ends.Lookup(topic, p)
		n += (end.Offset - start.Offset) * int64(s.valueBytes+recordOverhead)
	}
	return max(n, 1), nil
}

// deviceBytesWritten returns the total block device writes of all nodes.
func (s *soakRun) deviceBytesWritten() (n int64) {
	for _, node := range s.c.Nodes {
		n += writtenBytes(node.Pid())
	}
	return n
}

func (s *soakRun) report(elapsed time.Duration, device int64) error {
	records := s.acked.Load()
	sent := float64(records * int64(s.valueBytes))
	standalone.Logf("%d records of %d bytes in %s: %.1f MiB/s acknowledged",
		records, s.valueBytes, elapsed.Round(time.Second), sent/(1<<20)/elapsed.Seconds())
	standalone.Logf("write amplification: %.2f device bytes per replicated byte",
		float64(device)/(sent*float64(min(s.nodes, 3))))
	if len(s.ratios) == 0 {
		return fmt.Errorf(
			"wrote less than twice the retention size (%d MiB): increase --duration or reduce --retention-mib",
			int64(s.partitions)*s.retainMiB)
	}
	if s.missed > len(s.ratios)/10 {
		return fmt.Errorf("too many failed samples: %d failed, %d succeeded", s.missed, len(s.ratios))
	}
	slices.Sort(s.ratios)
	maxRatio := s.ratios[len(s.ratios)-1]
	standalone.Logf("space amplification: maximum %.2f, median %.2f, %d samples",
		maxRatio, s.ratios[len(s.ratios)/2], len(s.ratios))
	if maxRatio > s.maxSpaceAmp {
		return fmt.Errorf("space amplification %.2f exceeds the limit of %.2f", maxRatio, s.maxSpaceAmp)
	}
	return nil
}
