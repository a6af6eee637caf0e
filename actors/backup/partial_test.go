package backup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func (c *fakeCluster) load(info PointInfo) *Point {
	c.t.Helper()
	p, err := c.Load(c.t.Context(), info)
	noError(c.t, err)
	return p
}

func (c *fakeCluster) points() []PointInfo {
	c.t.Helper()
	points, err := c.List(c.t.Context(), "source")
	noError(c.t, err)
	return points
}

// wantTopic restores one topic of a point and compares it with want.
func (c *fakeCluster) wantTopic(p PointInfo, topic string, want *fakeLog) {
	c.t.Helper()
	target := newFakeCluster(c.t, "copy", c.Bucket)
	_, err := target.restore(RestoreRequest{Selector: Selector{Point: p.ID, Topic: topic}})
	noError(c.t, err)
	wantSameLog(c.t, target.log(topic, 0), want)
}

func (c *fakeCluster) addLog(topic string, records int) *fakeLog {
	c.addTopic(NewTopic{Name: topic, Partitions: 1})
	c.log(topic, 0).produce(records)
	return c.log(topic, 0)
}

// tier moves a topic's records to a tiered segment, which a manifest page lists. It returns the
// keys.
func (c *fakeCluster) tier(topic string) (segmentKey, pageKey string) {
	l, dir := c.log(topic, 0), remotelog.PartitionDir("source", c.meta.Image().Topics[topic].ID, 0)
	segment, err := c.putSegment(l, dir+"0.seg", 0, l.End)
	noError(c.t, err)
	object, page := remotelog.EncodePage(remotelog.Manifest{segment})
	page.Key = dir + "0.man"
	noError(c.t, c.Bucket.Put(c.t.Context(), page.Key, object))
	l.Tiered = remotelog.Manifest{page}
	return segment.Key, page.Key
}

func (c *fakeCluster) wantHeld(key string, want bool) {
	c.t.Helper()
	if holds, err := tiering.LoadHolds(c.t.Context(), c.Bucket); err != nil || holds.Protect(key, 0, 1) != want {
		c.t.Fatalf("got holds %v (%v), want %s held = %v", holds, err, key, want)
	}
}

func TestFailureAffectsOnlyItsTopic(t *testing.T) {
	failOn := func(step string) func(*fakeCluster, *fakeLog) {
		return func(c *fakeCluster, l *fakeLog) {
			c.hook = func(operation string, g storage.RaftGroupID) error {
				if operation == step && c.logs[g] == l {
					return errInjected
				}
				return nil
			}
		}
	}
	for reason, inject := range map[string]func(*fakeCluster, *fakeLog){
		"has no leader":            func(_ *fakeCluster, l *fakeLog) { l.offline = true },
		"waiting for its markers":  func(c *fakeCluster, _ *fakeLog) { c.unmarked = []string{"bad", "excluded"} },
		`"check" for bad-0`:        failOn("check"),
		`"mark" for bad-0`:         failOn("mark"),
		"back up bad-0":            failOn("describe"),
		": " + errInjected.Error(): failOn("upload"),
	} {
		t.Run(reason, func(t *testing.T) {
			c, l := newSource(t, 2)
			bad := c.addLog("bad", 4)
			c.addTopic(NewTopic{Name: metadata.TransactionState, Partitions: 1})
			c.create()
			l.produce(2)
			bad.produce(2)
			inject(c, bad)
			_, err := c.tryCreate() // The failure may be transient.
			wantError(t, err, reason)
			for _, c.allowPartial = range []bool{true, false} { // A known failure needs no retry.
				info := c.create()
				p := c.load(info)
				if !info.Partial || p.Topic("bad") != nil || !strings.Contains(p.Omission("bad").Reason, reason) {
					t.Fatalf("got point %+v with omissions %v", info, p.Omissions())
				}
				c.wantTopic(info, "t", l)
				c.restartWriter()
			}
			c.expireHistory()
			c.hook, c.unmarked, bad.offline, c.uploads = nil, nil, false, 0
			if c.wantTopic(c.create(), "bad", bad); c.uploads > 1 {
				t.Errorf("got %d uploads after the recovery, want only the new records", c.uploads)
			}
		})
	}
}

func TestOfflinePartitionDelaysNoCommitBeforeLastAttempt(t *testing.T) {
	c, l := newSource(t, 1)
	c.addTopic(NewTopic{Name: metadata.TransactionState, Partitions: 1})
	l.offline = true
	c.once("pause", func() { t.Error("commits were paused") })
	_, err := c.tryCreate()
	wantError(t, err, "has no leader")
	c.hook, c.allowPartial = nil, true
	_, err = c.tryCreate()
	wantError(t, err, "no selected topic could be backed up")
}

func TestUnmarkedExcludedTopicIsIgnored(t *testing.T) {
	c, _ := newSource(t, 1)
	c.addTopic(NewTopic{Name: metadata.TransactionState, Partitions: 1})
	c.addLog("excluded", 1).offline = true
	if c.unmarked = []string{"excluded"}; c.create().Partial {
		t.Error("the point is partial")
	}
}

func TestLostTieredPageAffectsOnlyItsTopic(t *testing.T) {
	c, l := newSource(t, 2)
	c.addLog("lost", 2)
	c.addLog("intact", 2)
	_, page := c.tier("lost")
	segment, _ := c.tier("intact")
	noError(t, c.Bucket.Delete(t.Context(), page))
	p := c.create()
	if got := c.load(p).Omissions(); len(got) != 1 || got[0].Name != "lost" || !strings.Contains(got[0].Reason, page) {
		t.Errorf("got omissions %v, want one that names %s", got, page)
	}
	c.wantHeld(segment, true)
	c.wantTopic(p, "t", l)
}

func TestCorruptPointDoesNotStopBackups(t *testing.T) {
	c, l := newSource(t, 2)
	noError(t, c.Bucket.Put(t.Context(), c.create().key(), []byte("corrupt")))
	c.restartWriter()
	c.wantTopic(c.create(), "t", l)
}

func TestLostBackupPageDoesNotStopExpiration(t *testing.T) {
	c, l := newSource(t, 70) // requires a manifest page
	trimmed := c.addLog("trimmed", 2)
	dir := partitionDir("source", c.load(c.create()).Topic("trimmed").ID, 0)
	keys := c.keys(dataDir("source"))
	page := keys[slices.IndexFunc(keys, func(key string) bool { return strings.HasSuffix(key, ".man") })]
	noError(t, c.Bucket.Delete(t.Context(), page))
	trimmed.Start = trimmed.End
	c.create()
	c.create()
	_, err := c.writer.Expire(t.Context(), c.meta.Image(), c.now.UnixMilli())
	if wantError(t, err, page); len(c.keys(dir)) > 0 || len(c.keys(dataDir("source"))) != len(keys)-2 {
		t.Errorf("got objects %v, want all except the trimmed segment", c.keys(dataDir("source")))
	}
	c.wantTopic(c.create(), "t", l)
}

func TestLastCopyOfOmittedTopicDoesNotExpire(t *testing.T) {
	for name, end := range map[string]func(*fakeCluster, *fakeLog){
		"recovered": func(_ *fakeCluster, l *fakeLog) { l.offline = false },
		"deleted":   func(c *fakeCluster, _ *fakeLog) { c.deleteTopic("bad") },
	} {
		t.Run(name, func(t *testing.T) {
			c, l := newSource(t, 4)
			bad := c.addLog("bad", 2)
			segment, _ := c.tier("bad")
			bad.produce(4)
			c.create()
			last, want := c.create(), *l
			bad.offline, c.allowPartial = true, true
			for range 3 {
				l.produce(2)
				l.Start = l.End - 2
				c.expireHistory()
				c.restartWriter()
			}
			if got := c.points(); len(got) != 3 || got[0] != last {
				t.Fatalf("got points %v, want %v and the two latest", got, last)
			}
			if got := c.keys(dataDir("source")); len(got) != 5 {
				t.Errorf("got objects %v, want four of the last copy and one new segment", got)
			}
			c.wantHeld(segment, true)
			c.wantTopic(last, "t", &want)
			c.wantTopic(last, "bad", bad)
			end(c, bad)
			cutoff := c.now.UnixMilli() // retains one partial point
			c.create()
			_, err := c.writer.Expire(t.Context(), c.meta.Image(), cutoff)
			if noError(t, err); slices.Contains(c.points(), last) != (name == "deleted") {
				t.Errorf("got points %v, want the last copy only if no newer copy exists", c.points())
			}
			if c.expireHistory(); len(c.points()) != 2 {
				t.Errorf("got points %v, want only the two latest", c.points())
			}
		})
	}
}

func TestPointWithFutureTimeDoesNotPreventExpiration(t *testing.T) {
	c, _ := newSource(t, 1)
	now := c.now
	c.now = now.AddDate(1, 0, 0)
	c.create()
	c.now = now
	c.create()
	if c.expireHistory(); len(c.points()) != 2 {
		t.Errorf("got points %v, want only the two latest", c.points())
	}
}

func TestSmallSegmentsAreMerged(t *testing.T) {
	intervals := longtest.Size(60, 200)
	c, l := newSource(t, 0)
	c.segmentOffsets, c.writer.MergeBytes = int64(intervals), 1<<20
	logs := make(map[PointInfo]*fakeLog)
	var p PointInfo
	for range intervals {
		l.produce(1)
		p = c.create()
		logs[p] = new(*l)
	}
	var uploaded int
	for _, key := range c.keys(dataDir("source")) {
		object, err := c.Bucket.Get(t.Context(), key, 0, -1)
		noError(t, err)
		_, batches, err := remotelog.ParseSegment(object)
		noError(t, err)
		uploaded += len(batches)
	}
	m := c.load(p).Topic("t").Partitions[0].Segments
	if amplification := int64(uploaded) / m.Bytes(); len(m) > 12 || c.uploads != intervals || amplification > 6 {
		t.Errorf("got %d segments after %d uploads with amplification %d", len(m), c.uploads, amplification)
	}
	_, err := c.writer.Expire(t.Context(), c.meta.Image(), c.now.Add(-20*time.Second).UnixMilli())
	noError(t, err)
	for _, p := range c.points() {
		c.wantTopic(p, "t", logs[p])
	}
}

func TestMergeIndexBoundsSegmentsAndRewrites(t *testing.T) {
	const maxBytes, intervals = 2 << 20, 105_000 // one year
	for _, size := range []func(int) int64{
		func(int) int64 { return 100 },
		func(i int) int64 { return 70 + int64(i*7919%5000) },
		func(i int) int64 { return 70 << (15 - i%16) },
	} {
		var m remotelog.Manifest
		var total, written int64
		for i := range intervals {
			keep := mergeIndex(m, maxBytes)
			s := remotelog.Ref{Bytes: m[keep:].Bytes() + size(i)}
			m, total, written = append(m[:keep], s), total+size(i), written+s.Bytes
		}
		if int64(len(m)) > 30+8*total/maxBytes || written > 12*total {
			t.Errorf("%d bytes: got %d segments and %d written bytes", total, len(m), written)
		}
	}
}

func TestFailedMergeDoesNotFailBackup(t *testing.T) {
	c, l := newSource(t, 0)
	c.segmentOffsets, c.writer.MergeBytes = 100, 1<<20
	for range 3 {
		l.produce(1)
		c.create()
	}
	l.produce(1)
	c.hook = func(operation string, _ storage.RaftGroupID) error {
		if operation != "upload" {
			return nil
		}
		c.hook = nil
		return fmt.Errorf("read an old record: %w", errInjected)
	}
	p := c.create()
	if c.wantTopic(p, "t", l); len(c.load(p).Topic("t").Partitions[0].Segments) != 4 {
		t.Error("the failed upload was not a merge")
	}
}
