package logmgr

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/memory"
)

// lone is a replica that leads and votes alone, though another one lives on node 2. What is sent
// to its actor is done before send returns.
type lone struct {
	t     *testing.T
	store storage.Store
	ref   *replica.Ref
	actor *replica.Actor
	queue []any
	busy  bool
	hear  func(any) // is told what is sent, before it is done
}

func (l *lone) Write(w groupcommit.Write) {
	if err := l.store.Write([]storage.Append{w.Append}); err != nil {
		l.t.Fatal(err)
	}
	w.Done()
}
func (*lone) Send(metadata.NodeID, transport.Raft) bool                         { return true }
func (*lone) RequestChunks(metadata.NodeID, *raft.ChunkRequest)                 {}
func (*lone) Flush()                                                            {}
func (*lone) OnViewChanged(*replica.View)                                       {}
func (*lone) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}
func (l *lone) RefreshMembers(*replica.Ref, uint64)                             {}
func (l *lone) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, cause error) {
	l.t.Fatal(cause)
}

func (l *lone) send(m any) {
	if l.hear != nil {
		l.hear(m)
	}
	l.queue = append(l.queue, m)
	for l.ref != nil && !l.busy && len(l.queue) > 0 {
		l.busy = true
		all := l.queue
		l.queue = nil
		l.actor.HandleBatch(all)
		l.busy = false
	}
}

// lead makes a replica that leads a shard.
func lead(t *testing.T, raftGroup storage.RaftGroupID) *lone {
	l := &lone{t: t, store: memory.New()}
	own := storage.ReplicaID(raftGroup) << 32
	found := raft.Bootstrap(raftGroup, own, []storage.ReplicaID{own}, nil)
	if err := l.store.Write([]storage.Append{found}); err != nil {
		t.Fatal(err)
	}
	ref, err := replica.OpenPartition(replica.Options{
		RaftGroup: raftGroup, Replica: own, Self: 1, Members: replica.Members{{Replica: own, Node: 1}, {Replica: own + 1, Node: 2}}, State: found.State, Store: l.store, Node: l, Metrics: new(replica.Metrics),
	}, func(a *replica.Actor) (replica.Mailbox, error) { l.actor = a; return l.send, nil })
	if err != nil {
		t.Fatal(err)
	}
	l.ref = ref
	for range 100 {
		if l.send(&replica.Tick{Ticks: 1}); ref.View().Role == replica.Leader {
			return l
		}
	}
	t.Fatal("it does not lead")
	return nil
}

// produce writes so many records of a size, to so many keys in turn.
func (l *lone) produce(records, keys, bytes int) {
	l.t.Helper()
	for i := range records {
		b := batch.Build([]batch.Record{{Key: fmt.Append(nil, i%keys), Value: make([]byte, bytes)}})
		l.ref.Append(&replica.AppendRequest{Batches: b, Epoch: -1, Done: func(a replica.AppendResult) {
			if a.Err != nil {
				l.t.Fatal(a.Err)
			}
		}})
	}
}

// several are the replicas of a node.
type several []*lone

func (s several) All() (all []*replica.Ref) {
	for _, l := range s {
		all = append(all, l.ref)
	}
	return all
}

func (s several) Each(f func(*replica.Ref)) {
	for _, r := range s.All() {
		f(r)
	}
}

// image is one in which each replica is of a topic of its own, with one of the policies.
func (s several) image(policies ...string) *metadata.Image {
	i := &metadata.Image{Topics: map[string]*metadata.Topic{}, RaftGroups: map[storage.RaftGroupID]metadata.RaftGroupRef{}}
	for n, l := range s {
		name := fmt.Sprint("topic ", n)
		i.RaftGroups[l.ref.RaftGroup] = metadata.RaftGroupRef{Topic: name}
		i.Topics[name] = &metadata.Topic{
			Name: name, Partitions: []*metadata.Partition{{Topic: name, RaftGroup: l.ref.RaftGroup}},
			Configs: map[string]string{"cleanup.policy": policies[n], "segment.bytes": "14"},
		}
	}
	return i
}

// cleaner returns one of a node that has the replicas, and so much free above the mark of its
// disk.
func (s several) cleaner(free int64) *cleaner {
	const size = 1 << 40
	here := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Transport: up{up: true}, Log: slog.New(slog.DiscardHandler)})
	disk := memory.New()
	disk.Limit(size)
	o := SpaceOptions{Store: disk, Disk: Disk{Watermarks: diskspace.Watermarks{FreeBytes: size - free}}, Unwritten: func() int64 { return 0 }}
	return New(here, Options{Replicas: s, Space: NewSpace(here, o)}).cleaner(false, nil)
}

// A topic that is not compacted any more is not cleaned, though it was compacted when the node
// began to go through its logs: its records may have no keys by then.
func TestCleanedByThePolicyOfTheMoment(t *testing.T) {
	s := several{lead(t, 256), lead(t, 257)}
	c := s.cleaner(1 << 30)
	c.here.SetImage(s.image("compact", "compact"))
	s[0].hear = func(m any) {
		if _, ok := m.(*replica.Maintain); ok {
			c.here.SetImage(s.image("compact", "delete"))
			s[1].produce(10, 1, 1)
		}
	}
	s[1].hear = func(m any) {
		if m, ok := m.(*replica.Maintain); ok && m.Policy.Compact {
			t.Error("a log is to be cleaned whose topic is not compacted any more")
		}
	}
	c.cleanAll(1)
}

// The logs of the cluster's own topics are cleaned while one of a user takes its time.
func TestOwnTopicsDoNotWaitForUsers(t *testing.T) {
	s := several{lead(t, 256), lead(t, 257)}
	u := s.cleaner(1 << 30).Upkeep
	u.Settings = func(name string) configdef.Value {
		return configdef.StoredValues(configdef.Broker, map[string]string{name: "0"})[name]
	}
	u.Clocks = func([]metadata.NodeID) map[metadata.NodeID]int64 { return nil }
	u.SyncMetadata = func() error { return nil }
	image := s.image("compact", "compact")
	image.Topics["topic 1"].Internal = true
	u.here.SetImage(image)
	cleaned := make(chan struct{})
	clean := sync.OnceFunc(func() { close(cleaned) })
	s[0].hear = func(any) {
		select {
		case <-cleaned:
		case <-time.After(10 * time.Second):
			t.Error("a log of the cluster's own waits for one of a user")
		}
		u.here.Stop()
	}
	s[1].hear = func(any) { clean() }
	u.Clean()
}

// A cleaning ends when its own topic is not compacted any more.
func TestACleaningEndsWithItsPolicy(t *testing.T) {
	s := several{lead(t, 256)}
	s[0].produce(5, 5, 1<<20-1000)
	c := s.cleaner(1 << 30)
	c.here.SetImage(s.image("compact"))
	kept := 0
	s[0].hear = func(m any) {
		if _, ok := m.(*replica.AppendCompacted); ok {
			kept++
			c.here.SetImage(s.image("delete"))
		}
	}
	if c.cleanAll(1); kept != 1 {
		t.Errorf("%d entries were written, want the one during which the policy changed", kept)
	}
}

// A cleaning begins only if there is space for what stays, however much it goes through. What was
// found not to fit is not read again and again.
func TestACleaningFitsOnTheDisk(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name    string
		keys    int
		free    int64
		cleaned bool
	}{
		{"20 MiB stay, 10 are free", 20, 10 * mib, false},
		{"5 MiB stay, 10 are free", 5, 10 * mib, true},
		{"20 MiB stay, 30 are free", 20, 30 * mib, true},
	} {
		s := several{lead(t, 256)}
		s[0].produce(20, c.keys, mib-1000)
		cleaner := s.cleaner(c.free)
		cleaner.here.SetImage(s.image("compact"))
		kept := 0
		s[0].hear = func(m any) {
			if _, ok := m.(*replica.AppendCompacted); ok {
				kept++
			}
		}
		cleaner.cleanAll(1)
		if kept > 0 != c.cleaned || len(cleaner.tight) > 0 == c.cleaned {
			t.Errorf("%s: %d entries were written, %d logs are too large", c.name, kept, len(cleaner.tight))
		}
	}
}

// up are links to nodes that are all up, or all down.
type up struct {
	transport.Links
	up bool
}

func (l up) Up(metadata.NodeID) bool { return l.up }

// A cleaning spares a follower's disk that is low, unless nothing gets there anyway.
func TestACleaningSparesFollowers(t *testing.T) {
	const free = 1 << 30
	for _, c := range []struct {
		level diskspace.Level
		up    bool
		fits  bool
	}{
		{diskspace.Ample, true, true}, {diskspace.Low, true, false}, {diskspace.Low, false, true}, {diskspace.Full, true, true},
	} {
		s := several{lead(t, 256)}
		cleaner := s.cleaner(free)
		cleaner.Space.options.Disk.Watermarks.FreeBytes = free
		cleaner.here.Transport = up{up: c.up}
		if _, err := cleaner.Space.hear(2, word{level: c.level, spare: free}); err != nil {
			t.Fatal(err)
		}
		for _, begun := range []bool{false, true} {
			if fits := cleaner.fits(s[0].ref, free/2, begun); fits != c.fits {
				t.Errorf("the follower's disk is %v, it is up: %v, begun: %v: %v", c.level, c.up, begun, fits)
			}
		}
	}
}

// What did not fit is read again when there is space for it, or when much was written.
func TestWhatDidNotFitIsRemembered(t *testing.T) {
	s := several{lead(t, 256)}
	c := s.cleaner(10)
	c.tight[256] = tight{partition.Cleaning{Bytes: 1000}, 100}
	if !c.hopeless(s[0].ref, partition.Cleaning{Bytes: 1001}) {
		t.Error("the log is read again though nothing has changed")
	}
	if c.hopeless(s[0].ref, partition.Cleaning{Bytes: 2000}) {
		t.Error("the log is not read again though it has twice as much")
	}
	if c.tight[256] = (tight{partition.Cleaning{Bytes: 1000}, 10}); c.hopeless(s[0].ref, partition.Cleaning{Bytes: 1001}) {
		t.Error("the log is not cleaned though there is space")
	}
}

// While a disk is low little may be written to free more, and none becomes full by it.
func TestSpareSpace(t *testing.T) {
	const mark = 1 << 20
	for _, c := range []struct {
		free int64
		low  bool
		want int64
	}{
		{3 * mark, false, 2 * mark},
		{3 * mark, true, mark / 8}, // a peer's is low
		{mark - 1, true, mark / 8},
		{mark * 11 / 16, true, mark / 16},
	} {
		disk := memory.New()
		disk.Limit(c.free)
		s := NewSpace(nil, SpaceOptions{Store: disk, Disk: Disk{Watermarks: diskspace.Watermarks{FreeBytes: mark}}, Unwritten: func() int64 { return 0 }})
		if got := s.spare(c.low); got != c.want {
			t.Errorf("%d bytes are free, low: %v: %d may be written, want %d", c.free, c.low, got, c.want)
		}
	}
}
