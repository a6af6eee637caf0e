package logmgr

import (
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clustertime"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/nodehealth"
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
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// testLeader is a leader and sole voter, with another member on node 2. Its actor processes
// messages synchronously.
type testLeader struct {
	t      *testing.T
	store  storage.Store
	ref    *replica.Ref
	actor  *replica.Actor
	queue  []any
	busy   bool
	onSend func(any) // called before each message is processed
}

func (l *testLeader) Write(w groupcommit.Write) {
	if err := l.store.Write([]storage.Append{w.Append}); err != nil {
		l.t.Fatal(err)
	}
	w.Done()
}
func (*testLeader) Send(metadata.NodeID, transport.RaftMessage) bool                  { return true }
func (*testLeader) RequestChunks(metadata.NodeID, *raft.ChunkRequest)                 {}
func (*testLeader) Flush()                                                            {}
func (*testLeader) OnViewChanged(*replica.View)                                       {}
func (*testLeader) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}
func (l *testLeader) RefreshMembers(*replica.Ref, uint64)                             {}
func (l *testLeader) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, cause error) {
	l.t.Fatal(cause)
}

func (l *testLeader) send(m any) {
	if l.onSend != nil {
		l.onSend(m)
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

// newTestLeader opens a replica and ticks it until it leads.
func newTestLeader(t *testing.T, raftGroup storage.RaftGroupID) *testLeader {
	l := &testLeader{t: t, store: memory.New()}
	id := storage.ReplicaID(raftGroup) << 32
	bootstrap := raft.Bootstrap(raftGroup, id, []storage.ReplicaID{id}, nil)
	if err := l.store.Write([]storage.Append{bootstrap}); err != nil {
		t.Fatal(err)
	}
	ref, err := replica.OpenPartition(replica.Options{
		Now:       func() int64 { return time.Now().UnixMilli() },
		RaftGroup: raftGroup,
		Replica:   id,
		Self:      1,
		Members:   replica.Members{{Replica: id, Node: 1}, {Replica: id + 1, Node: 2}},
		State:     bootstrap.State,
		Store:     l.store,
		Node:      l,
		Metrics:   new(replica.Metrics),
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
	t.Fatal("replica did not become leader")
	return nil
}

// produce appends records with values of the given size, cycling through the given number of keys.
func (l *testLeader) produce(records, keys, bytes int) {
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

// testReplicas implements Replicas.
type testReplicas []*testLeader

func (t testReplicas) All() (all []*replica.Ref) {
	for _, l := range t {
		all = append(all, l.ref)
	}
	return all
}

func (t testReplicas) Each(f func(*replica.Ref)) {
	for _, r := range t.All() {
		f(r)
	}
}

// image returns metadata with one topic per replica, using the given cleanup policies.
func (t testReplicas) image(policies ...string) *metadata.Image {
	i := &metadata.Image{
		Topics:     map[string]*metadata.Topic{},
		RaftGroups: map[storage.RaftGroupID]metadata.RaftGroupRef{},
	}
	for n, l := range t {
		name := fmt.Sprint("topic ", n)
		i.RaftGroups[l.ref.RaftGroup] = metadata.RaftGroupRef{Topic: name}
		i.Topics[name] = &metadata.Topic{
			Name: name, Partitions: []*metadata.Partition{{Topic: name, RaftGroup: l.ref.RaftGroup}},
			Configs: map[string]string{"cleanup.policy": policies[n], "segment.bytes": "14"},
		}
	}
	return i
}

// newWorker returns a compaction worker for the replicas, with free bytes above the disk watermark.
func (t testReplicas) newWorker(free int64) *compactionWorker {
	const size = 1 << 40
	nodeCtx := nodectx.New(nodectx.Options{
		ID:        1,
		Runtime:   actors.Goroutines{},
		Transport: staticTransport{up: true},
		Log:       slog.New(slog.DiscardHandler),
	})
	nodeCtx.SetHealth(nodehealth.HealthyView(1, 2, 3))
	disk := memory.New()
	disk.SetCapacity(size)
	o := SpaceOptions{
		Store:  disk,
		Disk:   DiskConfig{Watermarks: diskspace.Watermarks{FreeBytes: size - free}},
		Writer: fixedBacklog(0),
	}
	return New(nodeCtx, Options{
		Replicas: t, Space: NewSpaceMonitor(nodeCtx, o), Clock: clustertime.New(nodeCtx),
		Metadata: syncFunc(func() error { return nil }),
	}).newCompactionWorker(false, nil)
}

// A topic whose policy changes to delete during a pass must not be compacted, because new records
// may have no keys.
func TestCompactionPassRereadsPolicy(t *testing.T) {
	s := testReplicas{newTestLeader(t, 256), newTestLeader(t, 257)}
	c := s.newWorker(1 << 30)
	c.nodeCtx.SetImage(s.image("compact", "compact"))
	s[0].onSend = func(m any) {
		if _, ok := m.(*replica.Maintain); ok {
			c.nodeCtx.SetImage(s.image("compact", "delete"))
			s[1].produce(10, 1, 1)
		}
	}
	s[1].onSend = func(m any) {
		if m, ok := m.(*replica.Maintain); ok && m.Policy.Compact {
			t.Error("compaction requested after the policy changed to delete")
		}
	}
	c.compactAll(1)
}

// A copy postpones compaction only until the log has four times its compacted size.
func TestCompactionDuringCopy(t *testing.T) {
	const (
		throttledReplicas = "leader.replication.throttled.replicas"
		runningNode       = 2
		stoppedNode       = 9
		keys              = 4
	)
	tests := []struct {
		name          string
		configs       map[string]string
		follower      metadata.Replica // has no data
		wantPostponed bool
	}{
		{
			name:          "throttled move",
			configs:       map[string]string{throttledReplicas: "*"},
			follower:      metadata.Replica{Node: stoppedNode, Pending: true},
			wantPostponed: true,
		},
		{
			name:          "unthrottled move",
			follower:      metadata.Replica{Node: runningNode, Pending: true},
			wantPostponed: true,
		},
		{name: "catch-up", follower: metadata.Replica{Node: runningNode}, wantPostponed: true},
		{name: "stopped node", follower: metadata.Replica{Node: stoppedNode}},
		{
			name:     "forgotten throttle",
			configs:  map[string]string{throttledReplicas: "*"},
			follower: metadata.Replica{Node: stoppedNode},
		},
		{
			name:     "maximum compaction lag",
			configs:  map[string]string{throttledReplicas: "*", "max.compaction.lag.ms": "1000"},
			follower: metadata.Replica{Node: runningNode, Pending: true},
		},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			leader := newTestLeader(t, 256)
			image := testReplicas{leader}.image("compact")
			image.NodeConfigs = map[metadata.NodeID]map[string]string{1: {"leader.replication.throttled.rate": "1"}}
			topic := image.Topics["topic 0"]
			maps.Copy(topic.Configs, test.configs)
			topic.Partitions[0].Replicas = []metadata.Replica{{Node: 1}, test.follower}

			worker := testReplicas{leader}.newWorker(1 << 30)
			worker.nodeCtx.SetImage(image)
			compactsAfter := func(records int) (compacted bool) {
				leader.produce(records, keys, 64<<10)
				leader.onSend = func(m any) {
					_, isOutput := m.(*replica.AppendCompacted)
					compacted = compacted || isOutput
				}
				worker.compactAll(1)
				return compacted
			}

			if !compactsAfter(keys) {
				t.Error("a log without a clean part was not compacted")
			}
			if got, want := compactsAfter(3*keys-1), !test.wantPostponed; got != want {
				t.Errorf("below four times the compacted size: got compacted %t, want %t", got, want)
			}
			if got, want := compactsAfter(2), test.wantPostponed; got != want {
				t.Errorf("after two more records: got compacted %t, want %t", got, want)
			}
		})
	}
}

// Internal topics are compacted while a user topic's compaction is blocked.
func TestInternalTopicCompactionNotBlockedByUserTopics(t *testing.T) {
	s := testReplicas{newTestLeader(t, 256), newTestLeader(t, 257)}
	u := s.newWorker(1 << 30).Manager
	u.nodeCtx.Config.Static = configdef.StoredValues(configdef.Broker, map[string]string{"log.cleaner.backoff.ms": "0"})
	image := s.image("compact", "compact")
	image.Topics["topic 1"].Internal = true
	u.nodeCtx.SetImage(image)
	cleaned := make(chan struct{})
	clean := sync.OnceFunc(func() { close(cleaned) })
	s[0].onSend = func(any) {
		select {
		case <-cleaned:
		case <-time.After(polltest.HangTimeout):
			t.Error("internal topic compaction was blocked by a user topic")
		}
		u.nodeCtx.Stop()
	}
	s[1].onSend = func(any) { clean() }
	u.RunCompaction()
}

// A running compaction aborts when its topic's policy changes to delete.
func TestCompactionAbortsOnPolicyChange(t *testing.T) {
	s := testReplicas{newTestLeader(t, 256)}
	s[0].produce(5, 5, 1<<20-1000)
	c := s.newWorker(1 << 30)
	c.nodeCtx.SetImage(s.image("compact"))
	written := 0
	s[0].onSend = func(m any) {
		if _, ok := m.(*replica.AppendCompacted); ok {
			written++
			c.nodeCtx.SetImage(s.image("delete"))
		}
	}
	if c.compactAll(1); written != 1 {
		t.Errorf("wrote %d entries, want 1", written)
	}
}

// A compaction needs space for its output, regardless of the input size. If the output does not
// fit, it is recorded as deferred.
func TestCompactionRequiresSpaceForOutput(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name    string
		keys    int
		free    int64
		cleaned bool
	}{
		{"20 MiB output, 10 are free", 20, 10 * mib, false},
		{"5 MiB output, 10 are free", 5, 10 * mib, true},
		{"20 MiB output, 30 are free", 20, 30 * mib, true},
	} {
		s := testReplicas{newTestLeader(t, 256)}
		s[0].produce(20, c.keys, mib-1000)
		worker := s.newWorker(c.free)
		worker.nodeCtx.SetImage(s.image("compact"))
		written := 0
		s[0].onSend = func(m any) {
			if _, ok := m.(*replica.AppendCompacted); ok {
				written++
			}
		}
		worker.compactAll(1)
		if written > 0 != c.cleaned || len(worker.deferred) > 0 == c.cleaned {
			t.Errorf("%s: unexpected result: %d entries written, %d compactions deferred",
				c.name, written, len(worker.deferred))
		}
	}
}

// staticTransport reports all peers as up, or all as down.
type staticTransport struct {
	transport.Transport
	up bool
}

func (t staticTransport) Up(metadata.NodeID) bool { return t.up }

// A follower with low disk space limits compaction, unless it is down or full and receives no data.
func TestCompactionRespectsFollowerDiskLevel(t *testing.T) {
	const free = 1 << 30
	for _, c := range []struct {
		level diskspace.Level
		up    bool
		fits  bool
	}{
		{diskspace.OK, true, true}, {diskspace.Low, true, false}, {diskspace.Low, false, true},
		{diskspace.Full, true, true},
	} {
		s := testReplicas{newTestLeader(t, 256)}
		worker := s.newWorker(free)
		worker.Space.options.Disk.Watermarks.FreeBytes = free
		worker.nodeCtx.Transport = staticTransport{up: c.up}
		if !c.up {
			worker.nodeCtx.SetHealth(nodehealth.HealthyView(1))
		}
		if _, err := worker.Space.handleSpaceReport(2, spaceReport{level: c.level, headroom: free}); err != nil {
			t.Fatal(err)
		}
		for _, started := range []bool{false, true} {
			if fits := worker.hasSpaceFor(s[0].ref, free/2, started); fits != c.fits {
				t.Errorf("follower level %v, up %v, started %v: unexpected hasSpaceFor = %v",
					c.level, c.up, started, fits)
			}
		}
	}
}

// A deferred compaction is retried when space is available or the log has grown substantially.
func TestDeferredCompactionRetryConditions(t *testing.T) {
	s := testReplicas{newTestLeader(t, 256)}
	c := s.newWorker(10)
	c.deferred[256] = deferredCompaction{CompactionPlan: partition.CompactionPlan{Bytes: 1000}, outputBytes: 100}
	if !c.stillLacksSpace(s[0].ref, partition.CompactionPlan{Bytes: 1001}) {
		t.Error("compaction retried although the log barely changed")
	}
	if c.stillLacksSpace(s[0].ref, partition.CompactionPlan{Bytes: 2000}) {
		t.Error("compaction not retried although the log doubled")
	}

	c.deferred[256] = deferredCompaction{CompactionPlan: partition.CompactionPlan{Bytes: 1000}, outputBytes: 10}
	if c.stillLacksSpace(s[0].ref, partition.CompactionPlan{Bytes: 1001}) {
		t.Error("compaction not retried although space is available")
	}
}

// While a disk is low, compaction gets a small allowance that cannot fill the disk.
func TestCompactionHeadroom(t *testing.T) {
	const mark = 1 << 20
	for _, c := range []struct {
		free int64
		low  bool
		want int64
	}{
		{3 * mark, false, 2 * mark},
		{3 * mark, true, mark / 8}, // a peer's disk is low
		{mark - 1, true, mark / 8},
		{mark * 11 / 16, true, mark / 16},
	} {
		disk := memory.New()
		disk.SetCapacity(c.free)
		s := NewSpaceMonitor(nil, SpaceOptions{
			Store:  disk,
			Disk:   DiskConfig{Watermarks: diskspace.Watermarks{FreeBytes: mark}},
			Writer: fixedBacklog(0),
		})
		if got := s.compactionHeadroom(c.low); got != c.want {
			t.Errorf("free %d, low %v: got headroom %d, want %d", c.free, c.low, got, c.want)
		}
	}
}

func TestCompactionLimiterFollowsSetting(t *testing.T) {
	values := configdef.StoredValues(configdef.Broker, map[string]string{"log.cleaner.io.max.bytes.per.second": "77"})
	l := newCompactionLimiter(func(name string) configdef.Value { return values[name] })
	now := time.Unix(1, 0)
	if l.Reserve(now, 7700); l.Delay(now).Round(time.Second) != 100*time.Second {
		t.Errorf("got a delay of %v for 7700 bytes, want 100s", l.Delay(now))
	}
}
