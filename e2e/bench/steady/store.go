package steady

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/wal"
)

const (
	// A saturating driver has this many bytes in flight, but at least minStoreWrites and at most
	// maxStoreWrites batches.
	storeWindowBytes = 4 * MiB
	minStoreWrites   = 256
	maxStoreWrites   = 1024
	// storeWarmUp lets the WAL segments grow, and the first round of merging start.
	storeWarmUp = 2500 * time.Millisecond
	// A shorter measurement could fall between two flushes, or even between two commits.
	minStoreDuration = time.Second
)

// storeBenchmark holds the flags of the store command.
type storeBenchmark struct {
	options
	batchKiB, replicas   []int
	duration, mergeDelay time.Duration
	bufferMiB            int64
	disableExtents       bool
}

// storeReport is a table without plots, because its rows differ in two parameters.
type storeReport struct {
	scaling
	Settings storeSettings `json:"settings"`
}

// storeSettings are the effective settings of all rows.
type storeSettings struct {
	Duration         time.Duration `json:"duration_ns"`
	MergeDelay       time.Duration `json:"merge_delay_ns"`
	WriteBufferBytes int64         `json:"write_buffer_bytes"`
	Extents          bool          `json:"extents"`
}

func (r *storeReport) charts() []chart { return nil }

func (r *storeReport) markdown() string {
	s := r.Settings
	extents := "disabled"
	if s.Extents {
		extents = "enabled"
	}

	settings := fmt.Sprintf("Write buffers: %s MiB. Extents: %s. Merge delay: %s. Time per row: %s.\n",
		formatNumber(mib(s.WriteBufferBytes)), extents, s.MergeDelay, s.Duration)
	return r.scaling.markdown() + settings
}

// storeCommand returns the command that saturates one store. It runs the group commit writer and the
// store in this process, without Raft, peers or clients. The driver needs almost no CPU time, so the
// result approximates the limit of a node with spare cores.
func storeCommand() *cobra.Command {
	b := &storeBenchmark{}
	c := b.newCommand("store", "Measure the write limit of one store, which more cores cannot raise", b.run)

	f := c.Flags()
	f.IntSliceVar(&b.batchKiB, "batch-kib", []int{1, 16, 256}, "batch sizes in KiB")
	f.IntSliceVar(&b.replicas, "replicas", []int{300, 1000}, "numbers of busy replicas; two thirds are followers")
	f.DurationVar(&b.duration, "duration", 10*time.Second, "measured time per row")
	f.DurationVar(&b.mergeDelay, "merge-delay", time.Second,
		"age at which small packs are merged; a node waits one minute, and so reaches the same state later")
	f.Int64Var(&b.bufferMiB, "write-buffer-mib", 256,
		"limit of each write buffer, lowered to 256 and to 1/256 of the disk; a node uses 1/32 of its memory setting")
	f.BoolVar(&b.disableExtents, "disable-extents", false, "store bulk appends in Badger")
	_ = f.MarkHidden("binary") // fails only for an unknown flag
	c.PreRunE = b.checkFlags
	return c
}

func (b *storeBenchmark) checkFlags(c *cobra.Command, _ []string) error {
	smallest := slices.Min(slices.Concat(b.batchKiB, b.replicas, []int{int(b.bufferMiB)}))
	switch {
	case c.Flags().Changed("binary"):
		return errors.New("--binary does not apply, because the store is compiled into the benchmark")
	case smallest < 1 || b.mergeDelay <= 0:
		return errors.New("--batch-kib, --replicas, --merge-delay and --write-buffer-mib must be positive")
	case b.duration < minStoreDuration:
		return fmt.Errorf("--duration must be at least %s, got %s", minStoreDuration, b.duration)
	}
	return nil
}

func (b *storeBenchmark) run(ctx context.Context) error {
	bufferBytes, err := b.effectiveBufferBytes()
	if err != nil {
		return fmt.Errorf("determine the write buffer size: %w", err)
	}
	if bufferBytes < b.bufferMiB*MiB {
		Logf("the store lowers the write buffers from %d to %s MiB", b.bufferMiB, formatNumber(mib(bufferBytes)))
	}

	report := &storeReport{
		scaling: scaling{environment: b.describeInProcess(), Title: "Write limit of one store", Columns: []string{
			"Batch, KiB", "Replicas", "MiB/s", "Batches/s", "CPU, ms per MiB", "Bytes written per byte",
			"p50, ms", "p99, ms",
		}},
		Settings: storeSettings{
			Duration: b.duration, MergeDelay: b.mergeDelay, WriteBufferBytes: bufferBytes, Extents: !b.disableExtents,
		},
	}

	for _, kib := range b.batchKiB {
		for _, replicas := range b.replicas {
			Logf("measuring batches of %d KiB on %d replicas", kib, replicas)
			row, err := b.measure(ctx, kib, replicas)
			if err != nil {
				return err
			}
			report.Rows = append(report.Rows, row)
		}
	}

	fmt.Print(report.markdown())
	return b.save("store", report)
}

// effectiveBufferBytes returns the write buffer size that a store chooses on the measured disk. It
// opens an empty store, so that the benchmark does not duplicate the store's limits.
func (b *storeBenchmark) effectiveBufferBytes() (int64, error) {
	dir, err := os.MkdirTemp(b.dir, "troupe-bench-store-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)

	ignoreFailure := func(error) {} // this store receives no writes
	store, err := badger.Open(badger.Options{Dir: dir, Fatal: ignoreFailure, WriteBufferBytes: b.bufferMiB * MiB})
	if err != nil {
		return 0, err
	}
	return store.WriteBufferBytes(), store.Close()
}

// measure saturates a new store, and returns its row of the report.
func (b *storeBenchmark) measure(ctx context.Context, batchKiB, replicas int) (row []float64, err error) {
	dir, err := os.MkdirTemp(b.dir, "troupe-bench-store-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	store, err := wal.Open(badger.Options{
		Dir: dir, Fatal: fail, MergeDelay: b.mergeDelay, Watermarks: diskspace.Watermarks{FreeBytes: 1 << 30},
		WriteBufferBytes: b.bufferMiB * MiB, DisableExtents: b.disableExtents,
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()

	writer := groupcommit.New(store, groupcommit.Options{MaxBulkGroupBytes: 16 * MiB, Fatal: fail})
	defer writer.Close()

	driver, err := startStoreDriver(store, writer, batchKiB<<10, replicas)
	if err != nil {
		return nil, err
	}
	if _, err := driver.runFor(ctx, storeWarmUp); err != nil {
		return nil, err
	}

	start := time.Now()
	before, beforeErr := readUsage(os.Getpid())
	latencies, runErr := driver.runFor(ctx, b.duration)
	after, afterErr := readUsage(os.Getpid())
	seconds := time.Since(start).Seconds()
	if err := errors.Join(beforeErr, runErr, afterErr); err != nil {
		return nil, err
	}
	if len(latencies) == 0 {
		return nil, fmt.Errorf("no write finished within %s; raise --duration", b.duration)
	}

	bytes := int64(len(latencies) * batchKiB << 10)
	latency := summarizeLatencies(latencies)
	return []float64{
		float64(batchKiB), float64(replicas), mib(bytes) / seconds, float64(len(latencies)) / seconds,
		1000 * (after.CPU - before.CPU) / mib(bytes), float64(after.Written-before.Written) / float64(bytes),
		latency.P50, latency.P99,
	}, nil
}

// storeDriver appends one batch at a time to each replica in turn, with a fixed number in flight.
type storeDriver struct {
	store  storage.Store
	writer *groupcommit.Writer
	batch  []byte
	states []storage.State
	next   int                // index into states
	done   chan time.Duration // latencies of the durable writes; has capacity for all writes in flight
}

// startStoreDriver creates the replicas, and starts the first writes.
func startStoreDriver(store storage.Store, writer *groupcommit.Writer, batchBytes, replicas int) (*storeDriver, error) {
	inFlight := min(max(storeWindowBytes/batchBytes, minStoreWrites), maxStoreWrites)
	d := &storeDriver{
		store: store, writer: writer, batch: make([]byte, batchBytes), done: make(chan time.Duration, inFlight),
	}
	_, _ = rand.Read(d.batch) // never fails

	var creations []storage.Append
	for id := range storage.ReplicaID(replicas) {
		creation := raft.Bootstrap(storage.RaftGroupID(id+1), id+1, []storage.ReplicaID{id + 1}, nil)
		creations = append(creations, creation)
		d.states = append(d.states, creation.State)
	}
	for transaction := range slices.Chunk(creations, 500) {
		if err := store.Write(transaction); err != nil {
			return nil, fmt.Errorf("create replicas: %w", err)
		}
	}

	for range inFlight {
		d.startWrite()
	}
	return d, nil
}

func (d *storeDriver) startWrite() {
	state := &d.states[d.next]
	isFollower := d.next%3 != 0
	d.next = (d.next + 1) % len(d.states)

	state.Commit = state.Last.Index
	state.Last.Index++
	entry := &raftpb.Entry{Term: new(state.Last.Term), Index: new(state.Last.Index), Data: d.batch}

	start := time.Now()
	d.writer.Write(groupcommit.Write{
		Append: storage.Append{State: *state, Entries: []*raftpb.Entry{entry}, Cold: isFollower},
		Done:   func() { d.done <- time.Since(start) },
	})
}

// runFor replaces each finished write with a new write, and returns the latencies. Nothing is deleted,
// so it fails if the disk is nearly full.
func (d *storeDriver) runFor(ctx context.Context, duration time.Duration) (latencies []time.Duration, err error) {
	const minFreeBytes = 4 << 30 // the store stops merging below half of this

	end := time.After(duration)
	spaceCheck := time.NewTicker(100 * time.Millisecond)
	defer spaceCheck.Stop()

	for {
		select {
		case latency := <-d.done:
			latencies = append(latencies, latency)
			d.startWrite()
		case <-spaceCheck.C:
			if d.store.DiskSpace().Free < minFreeBytes {
				return nil, errors.New("less than 4 GiB of disk space remain; shorten --duration or change --dir")
			}
		case <-end:
			return latencies, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
