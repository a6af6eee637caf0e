package backup

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// newSource returns a cluster and the only partition of its topic "t".
func newSource(t *testing.T, records int) (*fakeCluster, *fakeLog) {
	c := newFakeCluster(t, "source", objstore.NewMemory())
	c.addTopic(NewTopic{Name: "t", Partitions: 1})
	c.log("t", 0).produce(records)
	return c, c.log("t", 0)
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want %q", err, text)
	}
}

func wantSameLog(t *testing.T, got, want *fakeLog) {
	t.Helper()
	local := want.between(max(want.Start, want.Tiered.End()), want.End)
	if got.Start != want.Start || got.End != want.End || !slices.Equal(got.Tiered, want.Tiered) ||
		!bytes.Equal(slices.Concat(got.batches...), slices.Concat(local...)) {
		t.Fatalf("got %d batches at %+v, want %d at %+v", len(got.batches), got.Position, len(local), want.Position)
	}
}

// compact removes the first batch.
func (l *fakeLog) compact(upto int64) { l.batches, l.Compacted = l.batches[1:], upto }

func (c *fakeCluster) keys(prefix string) (keys []string) {
	noError(c.t, c.Bucket.List(c.t.Context(), prefix, func(o objstore.Object) bool {
		keys = append(keys, o.Key)
		return true
	}))
	return keys
}

// expireHistory creates two points on a later day and expires all earlier points.
func (c *fakeCluster) expireHistory() {
	c.now = c.now.Add(48 * time.Hour)
	c.create()
	c.create()
	_, err := c.writer.Expire(c.t.Context(), c.meta.Image(), c.now.UnixMilli()+1)
	noError(c.t, err)
}

func (c *fakeCluster) deleteTopic(name string) {
	c.apply(metadata.Command{DeleteTopic: &metadata.DeleteTopic{ID: c.meta.Image().Topics[name].ID}})
}

func TestCreateReusesOnlyValidSegments(t *testing.T) {
	for name, test := range map[string]struct {
		change  func(*fakeCluster, *fakeLog)
		uploads int
	}{
		"idle":          {func(*fakeCluster, *fakeLog) {}, 0},
		"new leader":    {func(c *fakeCluster, l *fakeLog) { c.restartWriter(); l.produce(2) }, 1},
		"retention":     {func(_ *fakeCluster, l *fakeLog) { l.Start = 3 }, 0},
		"emptied":       {func(_ *fakeCluster, l *fakeLog) { l.produce(2); l.Start = l.End }, 0},
		"compaction":    {func(_ *fakeCluster, l *fakeLog) { l.compact(4) }, 3},
		"full":          {func(c *fakeCluster, _ *fakeLog) { c.writer.StartFull() }, 3},
		"rewritten log": {func(_ *fakeCluster, l *fakeLog) { *l = fakeLog{epoch: 9}; l.produce(8) }, 4},
		"shortened log": {func(_ *fakeCluster, l *fakeLog) { *l = fakeLog{}; l.produce(2) }, 1},
		"excluded topic": {func(c *fakeCluster, _ *fakeLog) {
			c.addTopic(NewTopic{Name: "excluded", Partitions: 1})
			c.log("excluded", 0).produce(2)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c, l := newSource(t, 6)
			c.create()
			c.uploads = 0
			test.change(c, l)
			if wantSameLog(t, c.restoredCopy(c.create()).log("t", 0), l); c.uploads != test.uploads {
				t.Errorf("got %d uploads, want %d", c.uploads, test.uploads)
			}
		})
	}
}

func TestCreateDetectsChangesAfterCut(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*fakeLog)
		want   error
	}{
		"deleted records":                   {func(l *fakeLog) { l.Start = 3 }, errCutObsolete},
		"compaction of an open transaction": {func(l *fakeLog) { l.compact(5) }, errCutObsolete},
		"compaction of stable records":      {func(l *fakeLog) { l.compact(4) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c, l := newSource(t, 2)
			c.create()
			l.produce(4)
			l.LastStable = 4
			c.once("upload", func() { l.LastStable = l.End; test.change(l) })
			p, err := c.tryCreate()
			if !errors.Is(err, test.want) {
				t.Fatalf("got error %v, want %v", err, test.want)
			}
			if err != nil {
				p = c.create()
			}
			wantSameLog(t, c.restoredCopy(p).log("t", 0), l)
		})
	}
}

func TestCreateYieldsToConcurrentLeader(t *testing.T) {
	c, _ := newSource(t, 2)
	c.once("upload", func() { c.restartWriter(); c.create() })
	_, err := c.tryCreate()
	wantError(t, err, "concurrently")
}

// flakyBucket fails writes before or after they take effect.
type flakyBucket struct {
	objstore.Bucket
	fails func() bool
}

func (b flakyBucket) do(f func() error) error {
	if b.fails() || f() != nil || b.fails() {
		return errInjected
	}
	return nil
}

func (b flakyBucket) Put(ctx context.Context, key string, data []byte) error {
	return b.do(func() error { return b.Bucket.Put(ctx, key, data) })
}

func (b flakyBucket) Delete(ctx context.Context, key string) error {
	return b.do(func() error { return b.Bucket.Delete(ctx, key) })
}

func TestCreateDoesNotPauseDuringBucketOutage(t *testing.T) {
	c := newFakeCluster(t, "source", flakyBucket{objstore.NewMemory(), func() bool { return true }})
	c.addTopic(NewTopic{Name: metadata.TransactionState, Partitions: 1})
	c.once("pause", func() { t.Error("commits were paused") })
	_, err := c.tryCreate()
	wantError(t, err, errInjected.Error())
}

// Every retained point stays restorable under random changes and faults, and no garbage remains
// afterwards.
func TestExpireDeletesExactlyUnreferencedObjects(t *testing.T) {
	for seed := range longtest.Size[uint64](1, 5) {
		random, faulty := rand.New(rand.NewPCG(seed, 0)), true
		c := newFakeCluster(t, "source",
			flakyBucket{objstore.NewMemory(), func() bool { return faulty && random.IntN(80) == 0 }})
		c.addTopic(NewTopic{Name: "t", Partitions: 1})
		l, expected := c.log("t", 0), make(map[int64]*fakeLog)
		for range 25 {
			l.produce(1 + random.IntN(40))
			switch random.IntN(8) {
			case 0:
				c.restartWriter()
			case 1:
				l.compact(l.End)
			case 2, 3:
				l.Start += random.Int64N(l.End - l.Start + 1)
			}
			_, createErr := c.tryCreate()
			expected[c.now.UnixMilli()] = new(*l)
			_, expireErr := c.writer.Expire(t.Context(), c.meta.Image(), c.now.UnixMilli()-3000)
			points, listErr := c.List(t.Context(), "source")
			for _, err := range []error{createErr, expireErr, listErr} {
				if !errors.Is(err, errInjected) {
					noError(t, err)
				}
			}
			for _, p := range points {
				wantSameLog(t, c.restoredCopy(p).log("t", 0), expected[p.Time])
			}
		}
		faulty = false
		c.expireHistory()
		live, err := c.referencedKeys(t.Context(), slices.Collect(maps.Values(c.writer.uploaded)))
		if got := len(c.keys("")); err != nil || got != len(live)+2 {
			t.Errorf("seed %d: got %d objects (%v), want two points and %d others", seed, got, err, len(live))
		}
	}
}

func TestTieredSegmentsAreSharedAndHeld(t *testing.T) {
	c, l := newSource(t, 8)
	c.create()
	key := remotelog.PartitionDir("source", c.meta.Image().Topics["t"].ID, 0) + "0.seg"
	segment, err := c.putSegment(l, key, 0, 5)
	noError(t, err)
	l.Tiered = remotelog.Manifest{segment}
	wantHeld := func(want bool) {
		t.Helper()
		if holds, err := tiering.LoadHolds(t.Context(), c.Bucket); err != nil || holds.Protect(key, 0, 5) != want {
			t.Fatalf("got holds %v (%v), want held = %v", holds, err, want)
		}
	}
	c.once("mark", func() { wantHeld(true) })
	c.expireHistory()
	if got := c.keys(dataDir("source")); len(got) != 2 {
		t.Errorf("got backup segments %v, want only the two that end after the tiered segment", got)
	}
	p := c.create()
	c.deleteTopic("t")
	c.create()
	wantHeld(true)
	restored := c.restoredCopy(p)
	wantSameLog(t, restored.log("t", 0), l)
	c.expireHistory()
	wantHeld(true)
	name := tiering.TopicHoldName(restored.meta.Image().Topics["t"].ID)
	noError(t, tiering.DeleteHold(t.Context(), c.Bucket, "copy", name))
	wantHeld(false)
}

// Later builds must be able to read testdata/point-v2.json without losing a field.
func TestPointFormatIsStable(t *testing.T) {
	text, err := os.ReadFile("testdata/point-v2.json")
	noError(t, err)
	var object bytes.Buffer
	w := gzip.NewWriter(&object)
	_, err = w.Write(text)
	noError(t, errors.Join(err, w.Close()))
	p, err := decodePoint(object.Bytes())
	noError(t, err)
	got, err := json.Marshal(p)
	noError(t, err)
	goldentest.CheckSuperset(t, got, text)
	p.Topics[0].Partitions[0].Segments[0].Start++
	wantError(t, p.validate(), "do not cover")
	p.Version++
	wantError(t, p.validate(), "unsupported format version")
}

// readHookBucket calls before for each read, which fails if it returns an error.
type readHookBucket struct {
	objstore.Bucket
	before func(key string) error
}

func (b readHookBucket) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := b.before(key); err != nil {
		return nil, err
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

func TestRepositoryRetriesTransientFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l := newSource(t, 2)
		writes, reads := 0, 0
		flaky := flakyBucket{c.Bucket, func() bool { writes++; return writes%3 == 1 }}
		c.Repository = NewRepository(readHookBucket{flaky, func(string) error {
			if reads++; reads%2 == 1 {
				return errInjected
			}
			return nil
		}}, c)
		c.restartWriter()
		wantSameLog(t, c.restoredCopy(c.create()).log("t", 0), l)
	})
}

func TestCreateUploadsShortLivedRecordsFirst(t *testing.T) {
	c, purged := newSource(t, 2)
	c.addTopic(NewTopic{Name: "busy", Partitions: 1})
	busy := c.log("busy", 0)
	c.hook = func(operation string, g storage.RaftGroupID) error {
		if operation == "upload" && c.logs[g] == busy {
			purged.Start = purged.End
			purged.produce(2)
		}
		return nil
	}
	for _, want := range []error{errCutObsolete, nil} {
		busy.produce(2)
		if _, err := c.tryCreate(); !errors.Is(err, want) {
			t.Fatalf("got error %v, want %v", err, want)
		}
	}
}

func TestIdlePartitionObjectsAreNotRead(t *testing.T) {
	c, _ := newSource(t, 70) // requires a manifest page
	c.expireHistory()
	c.writer.Bucket = readHookBucket{c.Bucket, func(key string) error {
		if strings.HasPrefix(key, dataDir("source")) {
			t.Errorf("%s was read", key)
		}
		return nil
	}}
	c.expireHistory()
}

// Two restores of one disk snapshot reach the same leader epochs with different records.
func TestCreateIgnoresSegmentsOfAbandonedHistory(t *testing.T) {
	c, l := newSource(t, 2)
	c.create()
	snapshot, log := c.meta.Snapshot(), *l
	for _, value := range []string{"first", "second"} {
		c.meta, *l = metadata.NewMachine(), log
		noError(t, c.meta.Restore(snapshot))
		c.restartWriter()
		l.epoch += storage.RecoveryTermGap
		l.append(batch.Build([]batch.Record{{Value: []byte(value)}}))
		l.produce(1) // The last batch is identical in both histories.
		wantSameLog(t, c.restoredCopy(c.create()).log("t", 0), l)
	}
}

func TestCreateRejectsUploadToOtherBucket(t *testing.T) {
	c, l := newSource(t, 2)
	c.Bucket = objstore.NewMemory()
	_, err := c.tryCreate()
	wantError(t, err, "same bucket on all nodes")
	c.Bucket = c.writer.Bucket
	wantSameLog(t, c.restoredCopy(c.create()).log("t", 0), l)
}

func TestPointReflectsNothingAfterItsTime(t *testing.T) {
	c, l := newSource(t, 2)
	c.once("mark", func() { c.now = c.now.Add(8*time.Second + 1500*time.Microsecond); l.produce(1) })
	p := c.create()
	if at := time.UnixMilli(p.Time); at.Before(c.now) {
		t.Errorf("the point has time %v, but contains a record from %v", at, c.now)
	}
	if listed, err := c.Latest(t.Context(), "source"); err != nil || listed != p {
		t.Errorf("listed %+v (%v), want %+v", listed, err, p)
	}
}
