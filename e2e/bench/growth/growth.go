// Package growth measures the costs of a store against its size. It requires Linux.
//
// Each phase runs in a child process, so that it can crash and has its own resource usage. The child
// is the current executable, which must call [RunIfChild] first.
package growth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// Workload describes one measurement: small appends to a store with a history, a crash, a restart
// and the removal of one log.
type Workload struct {
	History        badger.SyntheticHistory // has no bytes if all data is real
	AppendBytes    int64
	BytesPerSecond int64 // limits the appends
	MergeDelay     time.Duration
}

// Cost is the resource usage of a process during a step.
type Cost struct {
	CPU, Elapsed  time.Duration
	Read, Written int64 // bytes of disk I/O
}

// Layout summarizes the packs of a store. A pack that is at least half full counts as merged.
type Layout struct{ MergedPacks, MergedBytes, UnmergedBytes int64 }

// Result holds the measurements of a Workload.
type Result struct {
	Append    Cost // includes concurrent merging
	Startup   Cost // after the crash, with a cold page cache
	IndexScan Cost // the part that follows startup
	Merge     Cost // of the packs that were unmerged at the crash
	Erasure   Cost // from the removal of one log until it is erased

	StoredBytes, IndexBytes, DiskBytes int64 // before the removal
	HeapBytes                          int64 // after the index scan and a garbage collection
	PeakResidentBytes                  int64 // of the restarted process, including mapped files

	AtCrash, Final Layout // only if all data is real
}

// Run measures w in a temporary directory under parent.
func (w Workload) Run(ctx context.Context, parent string) (result Result, err error) {
	dir, err := os.MkdirTemp(parent, "troupe-growth-")
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	r := &run{Workload: w, Dir: filepath.Join(dir, "store")}
	for _, step := range []func() error{
		func() error { return w.History.Create(r.Dir) },
		func() error { return r.runChild(ctx, appendPhase) },
		func() error { return r.readLayout(&r.AtCrash) },
		r.evictFiles,
		func() error { return r.runChild(ctx, restartPhase) },
		func() error { return r.readLayout(&r.Final) },
	} {
		if err := step(); err != nil {
			return Result{}, err
		}
	}
	return r.Result, nil
}

// maxMergeLag is the time within which merging must process a full pack, in multiples of MergeDelay.
// A pack becomes due after up to two.
const maxMergeLag = 4

// CheckMerging returns an error if real appends did not reach the layout of a synthetic history, or
// if merging did not keep up with them.
func (w Workload) CheckMerging(r Result) error {
	// The last pack of each log may be incomplete.
	tails := int64(w.History.Logs) * storage.MaxPackBytes
	final := r.Final
	packsAreFull := final.MergedPacks != 0 && final.MergedBytes/final.MergedPacks >= storage.MaxPackBytes*9/10
	if !packsAreFull || final.UnmergedBytes > tails {
		return fmt.Errorf("layout after merging is %+v, want full packs except for %d bytes", final, tails)
	}

	recent := int64(float64(w.AppendBytes) * maxMergeLag * w.MergeDelay.Seconds() / r.Append.Elapsed.Seconds())
	if r.AtCrash.UnmergedBytes > tails+recent {
		return fmt.Errorf("merging does not keep up: %d bytes were unmerged, want at most %d",
			r.AtCrash.UnmergedBytes, tails+recent)
	}
	return nil
}

// run is the state of a measurement. A child receives it in childEnv and prints it when it is done.
type run struct {
	Workload
	Result
	Dir, Phase string
}

const childEnv = "TROUPE_GROWTH_RUN"

func (r *run) runChild(ctx context.Context, phase string) error {
	r.Phase = phase
	state, err := json.Marshal(r)
	if err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Env = append(os.Environ(), childEnv+"="+string(state))
	cmd.Stderr = os.Stderr
	if state, err = cmd.Output(); err != nil {
		return fmt.Errorf("%s phase: %w", phase, err)
	}
	return json.Unmarshal(state, r)
}

func (r *run) readLayout(l *Layout) error {
	if r.History.Bytes > 0 {
		return nil
	}

	s, err := badger.Inspect(r.Dir, nil)
	if err != nil {
		return err
	}

	err = s.ForEachPack(func(bytes int64) {
		if bytes < storage.MaxPackBytes/2 {
			l.UnmergedBytes += bytes
			return
		}
		l.MergedPacks++
		l.MergedBytes += bytes
	})
	return errors.Join(err, s.Close())
}

// evictFiles drops the store's data from the page cache.
func (r *run) evictFiles() error {
	syscall.Sync() // dirty pages cannot be evicted
	paths, err := files.List(r.Dir, "*")
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		files.EvictRange(f, 0, 0) // the entire file
		_ = f.Close()             // read-only
	}
	return err
}
