package growth

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/wal"
)

const (
	appendPhase  = "append"
	restartPhase = "restart"

	pollInterval = 10 * time.Millisecond
	// A replica writes a checkpoint at this interval.
	checkpointEntries = 512
	checkpointBytes   = 1 << 10
)

// RunIfChild runs a phase and exits if Workload.Run has started this process.
func RunIfChild() {
	state := os.Getenv(childEnv)
	if state == "" {
		return
	}

	var r run
	exitOnError(json.Unmarshal([]byte(state), &r))

	if r.Phase == appendPhase {
		s := r.open() // never closed, so that the exit is a crash
		awaitIndex(s)
		r.Append = measure(func() { r.appendEntries(s) })
	} else {
		r.restart()
	}

	exitOnError(json.NewEncoder(os.Stdout).Encode(r))
	os.Exit(0)
}

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "growth:", err)
		os.Exit(1)
	}
}

func (r *run) open() *wal.Store {
	s, err := wal.Open(badger.Options{
		Dir:           r.Dir,
		Logger:        slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Fatal:         exitOnError,
		ValueLogBytes: r.History.ValueLogBytes(),
		MergeDelay:    r.MergeDelay,
	})
	exitOnError(err)
	return s
}

func awaitIndex(s *wal.Store) {
	for range time.Tick(pollInterval) {
		corrupt, done := s.IndexCorruptions()
		if suspect := s.SuspectReplicas(); len(corrupt)+len(suspect) > 0 {
			exitOnError(fmt.Errorf("the store has corrupt replicas: %v %v", corrupt, suspect))
		}
		if done {
			return
		}
	}
}

// appendEntries adds one entry to every log in each write. It never calls Reclaim, like a node that
// is never idle.
func (r *run) appendEntries(s *wal.Store) {
	states, err := s.Replicas()
	exitOnError(err)

	data := make([]byte, badger.SyntheticEntryBytes)
	_, _ = rand.Read(data) // never fails
	writeBytes := int64(len(states) * len(data))
	pace := time.Tick(max(1, time.Second*time.Duration(writeBytes)/time.Duration(r.BytesPerSecond)))

	for range r.AppendBytes / writeBytes {
		<-pace
		appends := make([]storage.Append, len(states))
		for i := range states {
			states[i].Last.Index++
			last := states[i].Last
			states[i].Commit = last.Index
			appends[i].State = states[i]
			appends[i].Entries = []*raftpb.Entry{{Index: &last.Index, Term: &last.Term, Data: data}}

			// Adding i staggers the checkpoints of the logs over different writes.
			if (last.Index+uint64(i))%checkpointEntries == 0 {
				appends[i].Checkpoint = &storage.Checkpoint{
					Position: last, Conf: &raftpb.ConfState{}, Machine: make([]byte, checkpointBytes),
				}
			}
		}

		exitOnError(s.Write(appends))
	}
}

func (r *run) restart() {
	var s *wal.Store
	r.Startup = measure(func() { s = r.open() })
	r.IndexScan = measure(func() { awaitIndex(s) })
	r.HeapBytes = liveHeapBytes()
	r.Merge = measure(func() { r.finishMerging(s) })

	exitOnError(s.Erase(context.Background())) // the next pass then covers only the removal
	usage := s.Usage()
	r.StoredBytes = usage.Live
	r.DiskBytes = usage.Disk
	r.IndexBytes = files.SizeOf(r.Dir, "*.sst")

	r.Erasure = measure(func() {
		removal := storage.Append{State: storage.State{RaftGroup: 1, Replica: 1}, Remove: true}
		exitOnError(errors.Join(s.Write([]storage.Append{removal}), s.Erase(context.Background())))
	})

	r.PeakResidentBytes = peakResidentBytes()
	exitOnError(s.Close())
}

// finishMerging runs at least two rounds of merging, which cover all existing packs.
func (r *run) finishMerging(s *wal.Store) {
	pause := time.NewTimer(0)
	for range 3 {
		<-pause.C
		for more := true; more; {
			var err error
			more, err = s.Reclaim()
			exitOnError(err)
		}
		pause.Reset(r.MergeDelay)
	}
}

func measure(step func()) Cost {
	const blockBytes = 512
	var before, after syscall.Rusage
	started := time.Now()
	exitOnError(syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	step()
	exitOnError(syscall.Getrusage(syscall.RUSAGE_SELF, &after))

	return Cost{
		CPU:     time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()),
		Elapsed: time.Since(started),
		Read:    int64(after.Inblock-before.Inblock) * blockBytes,
		Written: int64(after.Oublock-before.Oublock) * blockBytes,
	}
}

func liveHeapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// peakResidentBytes does not use Getrusage, whose peak includes that of the parent.
func peakResidentBytes() int64 {
	status, err := os.ReadFile("/proc/self/status")
	exitOnError(err)

	_, value, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	_, err = fmt.Sscan(value, &kib)
	exitOnError(err)
	return kib << 10
}
