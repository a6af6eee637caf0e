package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
)

var errInjected = errors.New("injected fault")

// startMS is the initial time of a fakeCluster and the timestamp of its records.
const startMS = 1e12

type fakeLog struct {
	Position
	batches []batch.Batch
	epoch   int32
	offline bool
}

func (l *fakeLog) append(b batch.Batch) {
	b.SetBaseOffset(l.End)
	b.SetCRC()
	l.batches, l.End, l.LastStable = append(l.batches, b), b.NextOffset(), b.NextOffset()
}

func (l *fakeLog) produce(n int) {
	for range n {
		l.append(batch.Build([]batch.Record{{Timestamp: startMS, Value: fmt.Append(nil, l.End, l.epoch)}}))
	}
}

func (l *fakeLog) between(from, to int64) []batch.Batch {
	return slices.DeleteFunc(slices.Clone(l.batches), func(b batch.Batch) bool {
		return b.NextOffset() <= from || b.BaseOffset() >= to
	})
}

// fakeCluster is a Source and Target with the real metadata and group state machines. It is also a
// Runtime that runs everything sequentially, so tests are deterministic.
type fakeCluster struct {
	actors.Goroutines
	Repository
	t              *testing.T
	now            time.Time
	meta           *metadata.Machine
	logs           map[storage.RaftGroupID]*fakeLog
	marks          map[storage.RaftGroupID]Position
	groups         *group.Coordinator
	writer         *Writer
	uploads        int
	segmentOffsets int64
	freeBytes      int64
	allowPartial   bool
	mergeBytes     int64
	unmarked       []string // result of StepPause
	// hook runs before each operation and can fail it.
	hook func(operation string, g storage.RaftGroupID) error
}

func newFakeCluster(t *testing.T, id string, bucket objstore.Bucket) *fakeCluster {
	c := &fakeCluster{
		t: t, now: time.UnixMilli(startMS), meta: metadata.NewMachine(),
		logs: map[storage.RaftGroupID]*fakeLog{}, marks: map[storage.RaftGroupID]Position{}, segmentOffsets: 2,
		groups: group.New(group.Config{}, newNonce),
	}
	c.Repository = Repository{bucket, c}
	c.restartWriter()
	c.apply(metadata.Command{FormCluster: &metadata.FormCluster{
		ClusterID: id, InitialNodes: map[metadata.NodeID]uint64{1: 1}, Levels: metadata.LatestLevels(),
	}})
	c.apply(metadata.Command{
		RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 1, Incarnation: 1, Features: metadata.Features}},
	})
	return c
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *fakeCluster) Go(f func())    { f() }
func (c *fakeCluster) Now() time.Time { return c.now }

func (c *fakeCluster) restartWriter() {
	c.writer = &Writer{Repository: c.Repository, Runtime: c, Source: c, MergeBytes: c.mergeBytes}
}

func (c *fakeCluster) before(operation string, g storage.RaftGroupID) error {
	if c.hook == nil {
		return nil
	}
	return c.hook(operation, g)
}

// once runs f before the next operation of the given kind.
func (c *fakeCluster) once(operation string, f func()) {
	c.hook = func(current string, _ storage.RaftGroupID) error {
		if current == operation {
			c.hook = nil
			f()
		}
		return nil
	}
}

func (c *fakeCluster) apply(command metadata.Command) {
	c.t.Helper()
	data, err := command.Encode()
	noError(c.t, err)
	result, err := c.meta.Apply(c.meta.Image().Index+1, 1, data)
	noError(c.t, err)
	if err := result.(metadata.Result).Err; err != nil {
		c.t.Fatal(err)
	}
}

func (c *fakeCluster) addTopic(t NewTopic) *metadata.Topic {
	c.apply(metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: t.Name, ID: metadata.TopicID([]byte(newNonce())), Configs: t.Configs,
		Internal:     t.Name[0] == '_' && t.Name != metadata.Schemas,
		RestoredFrom: t.Origin, Placement: slices.Repeat([][]metadata.NodeID{{1}}, t.Partitions),
	}})
	topic := c.meta.Image().Topics[t.Name]
	for _, p := range topic.Partitions {
		c.logs[p.RaftGroup] = new(fakeLog)
	}
	return topic
}

func (c *fakeCluster) log(topic string, index int32) *fakeLog {
	return c.logs[c.meta.Image().Partition(topic, index).RaftGroup]
}

func (c *fakeCluster) tryCreate() (PointInfo, error) {
	c.now = c.now.Add(time.Second)
	o := CreateOptions{Selects: func(topic string) bool { return topic != "excluded" }, AllowPartial: c.allowPartial}
	created, err := c.writer.Create(c.t.Context(), o, new(Tracker))
	return created.Point, err
}

func (c *fakeCluster) create() PointInfo {
	c.t.Helper()
	p, err := c.tryCreate()
	noError(c.t, err)
	return p
}

func (c *fakeCluster) restore(req RestoreRequest) (Report, error) {
	return (&Restorer{Repository: c.Repository, Runtime: c, Target: c}).Restore(c.t.Context(), req, new(Tracker))
}

// restoredCopy returns a new cluster that was restored from p.
func (c *fakeCluster) restoredCopy(p PointInfo) *fakeCluster {
	c.t.Helper()
	target := newFakeCluster(c.t, "copy", c.Bucket)
	target.now = time.UnixMilli(0) // Batches with timestamp 0 must not have expired.
	_, err := target.restore(RestoreRequest{Selector: Selector{Point: p.ID}})
	noError(c.t, err)
	return target
}

func (c *fakeCluster) CurrentImage() (*metadata.Image, error) {
	return c.meta.Image(), c.before("image", 0)
}

func (c *fakeCluster) Leader(g storage.RaftGroupID) (metadata.NodeID, bool) {
	return metadata.NodeID(g % 3), !c.logs[g].offline
}

func (c *fakeCluster) Step(_ context.Context, _ metadata.NodeID, r StepRequest) (StepResult, error) {
	out := StepResult{Failures: make(map[storage.RaftGroupID]string)}
	for _, g := range r.RaftGroups {
		if err := c.before(string(r.Step), g); err != nil {
			out.Failures[g] = err.Error()
		} else if r.Step == StepMark {
			c.marks[g] = c.logs[g].Position
		}
	}
	if r.Step == StepPause {
		out.Unmarked = c.unmarked
	}
	return out, nil
}

func (c *fakeCluster) Describe(_ context.Context, _ metadata.NodeID, r DescribeRequest) (Position, error) {
	at, l := c.marks[r.RaftGroup], c.logs[r.RaftGroup]
	at.ProbeEpoch = l.epoch
	if r.Unpaused {
		open := make(map[int64]bool)
		for _, b := range l.batches {
			open[b.ProducerID()] = b.Transactional() && (!b.Control() || b.BaseOffset() >= at.End)
		}
		at.InTransaction = slices.Contains(slices.Collect(maps.Values(open)), true)
	}
	return at, c.before("describe", r.RaftGroup)
}

func (c *fakeCluster) putSegment(l *fakeLog, key string, from, to int64) (remotelog.Ref, error) {
	w := remotelog.NewBuilder(from, nil)
	for _, b := range l.between(from, to) {
		noError(c.t, w.Add(b))
	}
	object, ref := w.Finish(to, nil)
	ref.Key = key
	return ref, c.Bucket.Put(c.t.Context(), key, object)
}

func (c *fakeCluster) Upload(_ context.Context, _ metadata.NodeID, r UploadRequest) (UploadResult, error) {
	l := c.logs[r.RaftGroup]
	if err := c.before("upload", r.RaftGroup); err != nil || l.Start > r.From {
		return UploadResult{Deleted: true}, err
	}
	c.uploads++
	ref, err := c.putSegment(l, r.Key, r.From, min(r.To, r.From+c.segmentOffsets))
	return UploadResult{Segment: ref, LastEpoch: l.epoch, Compacted: l.Compacted}, err
}

func (c *fakeCluster) AcquireBucket(context.Context) (string, error) {
	return c.meta.Image().BucketOwnerID(), nil
}

func (c *fakeCluster) FreeBytes(context.Context) int64 { return c.freeBytes }

func (c *fakeCluster) ValidateTopic(NewTopic) error { return nil }

func (c *fakeCluster) CreateTopic(_ context.Context, t NewTopic) (metadata.TopicID, error) {
	return c.addTopic(t).ID, c.before("create", 0)
}

func (c *fakeCluster) Submit(_ context.Context, command metadata.Command) error {
	err := c.before("submit", 0)
	if err == nil {
		c.apply(command)
	}
	return err
}

func (c *fakeCluster) Import(ctx context.Context, r ImportRequest) (int64, error) {
	l := c.log(c.meta.Image().ByID[r.Topic].Name, r.Partition)
	if len(r.Adopt) > 0 {
		l.Tiered, l.End = r.Adopt, r.Adopt.End()
	}
	step, err := c.PrepareImport(ctx, r, l.End)
	if step != nil {
		for b, rest, ok := batch.Next(step.Batches); ok; b, rest, ok = batch.Next(rest) {
			l.batches = append(l.batches, b)
		}
		l.Start, l.End = step.LogStart, max(l.End, step.End, step.LogStart)
	}
	return l.End, errors.Join(err, c.before("import", 0))
}

func (c *fakeCluster) RestoreGroup(_ context.Context, r GroupRequest) error {
	if err := r.Apply(c.now.UnixMilli(), c.groups, c.meta.Image().ByID[r.Topic].Name); err != nil {
		return err
	}
	return nil
}

func (c *fakeCluster) RestoreShare(context.Context, sharestate.Key, sharedelivery.Snapshot) error {
	return nil
}

func (c *fakeCluster) MergeSchemas(_ context.Context, r host.MergeRequest) (host.MergeReport, error) {
	return host.MergeReport{}, r.Read(func([]byte) error { return c.before("merge", 0) })
}
