package replicamgr

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// later does what is to be done besides when the test says so, and no time passes.
type later struct {
	actors.Goroutines
	queue  []func()
	yields bool // or when somebody waits for it
}

func (l *later) Go(f func()) { l.queue = append(l.queue, f) }

func (l *later) Wait(d time.Duration, news ...<-chan struct{}) int {
	if d != actors.Forever {
		return -1
	}
	if l.yields {
		l.run()
	}
	return l.Goroutines.Wait(d, news...)
}

func (l *later) run() {
	queue := l.queue
	l.queue = nil
	for _, f := range queue {
		f()
	}
}

// worn is a store whose disk cannot read entries for some times.
type worn struct {
	storage.Store
	fails int
}

func (w *worn) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	if w.fails > 0 {
		w.fails--
		return nil, fmt.Errorf("%w: %w", storage.ErrCorrupt, unix.EIO)
	}
	return w.Store.Entries(r, lo, hi, maxBytes)
}

// What the disk cannot read once, and reads a moment later, condemns no replica, whether a consumer
// came upon it or the replica itself, which is opened again. What it cannot read then either does.
func TestWhatTheDiskReadsInTheEndCondemnsNoReplica(t *testing.T) {
	const raftGroup, r = 256, 7
	for _, c := range []struct {
		fails      int
		itself     bool // the replica reads
		distrusted bool
	}{{1, false, false}, {2, false, true}, {1, true, false}, {2, true, true}} {
		hs := seeing(placedHere(raftGroup)[raftGroup], 0, ward{})
		clock, journal, disk := &later{}, &written{}, &worn{Store: memory.New()}
		hs.here.Runtime, hs.Journal, hs.Disk = clock, journal, disk
		a := founded(raftGroup)
		a.State.Last.Index++
		a.Entries = []*raftpb.Entry{{Index: new(a.State.Last.Index), Term: new(a.State.Last.Term)}}
		if err := errors.Join(disk.Write([]storage.Append{a}), disk.SetMaxCreatedReplica(r), openIt(hs)); err != nil {
			t.Fatal(err)
		}
		disk.fails = c.fails
		read := func() error {
			_, err := hs.Store().Entries(r, a.State.Last.Index, a.State.Last.Index+1, 0)
			return err
		}
		err := read()
		if !errors.Is(err, unix.EIO) {
			t.Fatalf("%+v: the reader is told %v", c, err)
		}
		before := hs.replicas.Get(raftGroup)
		if c.itself {
			replicaHost{hs}.Quarantine(raftGroup, r, err)
		}
		if len(journal.all) > 0 {
			t.Errorf("%+v: it is distrusted at once", c)
		}
		clock.run()
		distrusted := len(journal.all) > 0 && journal.all[0].Append.Quarantine
		hs.errands.run()
		if distrusted != c.distrusted || len(hs.Lost()) > 0 != c.distrusted {
			t.Errorf("%+v: distrusted: %v, lost: %v", c, distrusted, hs.Lost())
		}
		if c.distrusted {
			continue
		}
		if stopped := hs.replicas.Get(raftGroup) != before; stopped != c.itself {
			t.Errorf("%+v: it was stopped: %v", c, stopped)
		}
		if err := errors.Join(openIt(hs), read()); err != nil || hs.replicas.Get(raftGroup) == nil {
			t.Errorf("%+v: afterwards: %v", c, err)
		}
	}
}

// The scrub counts as damage what condemns a replica, and not what the disk reads a moment later.
func TestWhoLooksForDamageWaitsForTheSecondReading(t *testing.T) {
	for fails, damaged := range map[int]bool{1: false, 100: true} {
		hs := seeing(placedHere(256)[256], 0, ward{})
		disk := &worn{Store: memory.New()}
		hs.here.Runtime, hs.Journal, hs.Disk = &later{yields: true}, &written{}, disk
		a := founded(256)
		a.State.Last.Index++
		a.Entries = []*raftpb.Entry{{Index: new(a.State.Last.Index), Term: new(a.State.Last.Term)}}
		if err := disk.Write([]storage.Append{a}); err != nil {
			t.Fatal(err)
		}
		disk.fails = fails
		_, err := hs.UnhurriedStore().Entries(a.State.Replica, a.State.Last.Index, a.State.Last.Index+1, 0)
		if errors.Is(err, storage.ErrCorrupt) != damaged || errors.Is(err, errPassing) {
			t.Errorf("of a disk that fails %d times: %v", fails, err)
		}
	}
}

// A replica that stands still until the disk has been read again hears of nothing. Damage that
// somebody else finds in it meanwhile condemns it all the same: it must not vote again.
func TestDamageIsNotForgottenWhileAReplicaWaits(t *testing.T) {
	const raftGroup, r = 256, 7
	hs := seeing(placedHere(raftGroup)[raftGroup], 0, ward{})
	clock, journal, disk := &later{}, &written{}, &worn{Store: memory.New(), fails: 1}
	hs.here.Runtime, hs.Journal, hs.Disk = clock, journal, disk
	if err := errors.Join(disk.Write([]storage.Append{founded(raftGroup)}), disk.SetMaxCreatedReplica(r), openIt(hs)); err != nil {
		t.Fatal(err)
	}
	_, err := hs.Store().Entries(r, 1, 2, 0)
	hs.replicas.Get(raftGroup).Send(&replica.CorruptionDetected{Cause: err})
	_ = hs.judged(r, fmt.Errorf("a checksum is wrong: %w", storage.ErrCorrupt))
	disk.Store = whole{disk.Store}
	clock.run()
	if len(journal.all) == 0 || !journal.all[0].Append.Quarantine {
		t.Error("it is opened again")
	}
}

// whole is a store that reads whatever it is asked for.
type whole struct{ storage.Store }

func (whole) Entries(storage.ReplicaID, uint64, uint64, uint64) ([]*raftpb.Entry, error) {
	return nil, nil
}
