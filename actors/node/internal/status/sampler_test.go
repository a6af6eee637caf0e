package status

import (
	"context"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// stallingTxnManager reports two open transactions until it is stalled.
type stallingTxnManager struct {
	slowTxnManager
	stalled atomic.Bool
	reads   atomic.Int64
}

func (m *stallingTxnManager) Read(ctx context.Context) txnmgr.OpenStats {
	m.reads.Add(1)
	if m.stalled.Load() {
		return m.slowTxnManager.Read(ctx)
	}
	return txnmgr.OpenStats{Complete: true, Open: 2}
}

func TestObserveUsesLastCompleteSample(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newTestObserver(actors.Goroutines{}, funcTransport{}, stubDeps{})
		txns, ready := &stallingTxnManager{}, make(chan struct{})
		close(ready)
		o.Transactions, o.Ready = txns, ready
		o.Stages = &latency.Recorder{}
		go o.RunSampler()
		defer o.nodeCtx.Stop()
		check := func(after time.Duration, open int) {
			t.Helper()
			o.nodeCtx.Sleep(after)
			synctest.Wait()
			begin := time.Now()
			obs := o.Observe(t.Context())
			if got := obs.OpenTransactions; got.Open != open || got.Complete != (open > 0) {
				t.Errorf("got %+v, want %d open transactions", got, open)
			}
			if waited := time.Since(begin); waited != 0 || obs.Transactions.Committed != 7 {
				t.Errorf("got %d commits after %s, want 7 immediately", obs.Transactions.Committed, waited)
			}
		}
		const sinceSample = 2 * minSamplePause // The lag is sampled without any observation.
		check(time.Hour+sinceSample, 0)
		for range 100 {
			check(history.Interval/100, 2)
		}
		if n := txns.reads.Load(); n != 2 {
			t.Errorf("100 observations in one interval caused %d samples, want 2", n)
		}
		txns.stalled.Store(true)
		check(maxSampleAge-sinceSample, 2)
		check(time.Second, 0)
		txns.stalled.Store(false)
		check(history.Interval, 2)
	})
}

func twoPartitionImage() *metadata.Image {
	return &metadata.Image{Topics: map[string]*metadata.Topic{"t": {Partitions: []*metadata.Partition{
		{Topic: "t", RaftGroup: 10}, {Topic: "t", Index: 1, RaftGroup: 11},
	}}}}
}

func twoPartitionGroup() offsets.GroupStats {
	return offsets.GroupStats{Group: "g", Offsets: []offsets.PartitionOffset{{Topic: "t", Partition: 1}, {Topic: "t"}}}
}

func TestLagSampleRetainsUnmeasuredPartitions(t *testing.T) {
	var g GroupStats
	for second, step := range []struct {
		ends          [2]int64 // 0 if the leader does not respond
		complete      bool
		total, origin int64
	}{
		{[2]int64{1, 0}, false, 1, 0},
		{[2]int64{2, 0}, false, 2, 0},
		{[2]int64{3, 30}, true, 33, 2},
		{[2]int64{0, 0}, true, 33, 2},
		{[2]int64{5, 0}, true, 35, 2},
		{[2]int64{0, 60}, true, 65, 4},
		{[2]int64{7, 70}, true, 77, 6},
	} {
		end := func(n int64) logEnd { return logEnd{Known: n > 0, End: n, Next: lag.Next{Outcome: lag.Found}} }
		m := measuredPositions{image: twoPartitionImage(), consumerEnds: map[logPosition]logEnd{
			{10, 0}: end(step.ends[0]), {11, 0}: end(step.ends[1]),
		}}
		var allMeasured bool
		g, allMeasured = m.updateGroup(g, twoPartitionGroup(), time.Unix(int64(second), 0), &retentionChanges{})
		var total int64
		for _, l := range g.Lags {
			total += l.Records
		}
		if g.HasCompleteLag() != step.complete || total != step.total || g.measured.Unix() != step.origin ||
			allMeasured != (min(step.ends[0], step.ends[1]) > 0) {
			t.Errorf("second %d: got %+v (all measured: %t), want %+v", second, g, allMeasured, step)
		}
	}
}

func TestLagSampleOmitsGroupsAboveMemoryLimit(t *testing.T) {
	o := newTestObserver(scaledTimeoutRuntime{scale: func(time.Duration) time.Duration { return time.Hour }},
		leaderTransport(100), stubDeps{clusterinfo.LeaderAndISR{Known: true, Node: 2}})
	o.nodeCtx.SetImage(twoPartitionImage())
	for _, step := range []struct {
		maxLags      int64
		active, want string
	}{{3, "b", "b"}, {3, "", "b"}, {3, "a", "a"}, {4, "", "ab"}} {
		o.MaxLagSampleBytes = step.maxLags * partitionLagBytes
		var listing groupListing
		for _, name := range []string{"a", "b"} {
			g := twoPartitionGroup()
			g.Group = name
			if name == step.active {
				g.Members = 1
			}
			listing.groups = append(listing.groups, g)
		}
		totals := o.publishGroups(t.Context(), []int32{0}, []groupListing{listing})
		sample, _ := o.samples.groups.load(time.Now())
		got, retained := "", 0
		for _, g := range sample[0] {
			retained += cap(g.Lags)
			if g.HasCompleteLag() {
				got += g.Group
			}
		}
		if got != step.want || retained != 2*len(got) || len(totals) != len(got) {
			t.Errorf("%+v: got %d lags of groups %q and the totals %v", step, retained, got, totals)
		}
	}
}

func TestLagSampleRetainsUnresponsiveCoordinator(t *testing.T) {
	o := newTestObserver(scaledTimeoutRuntime{scale: func(time.Duration) time.Duration { return time.Hour }},
		leaderTransport(100), stubDeps{clusterinfo.LeaderAndISR{Known: true, Node: 2}})
	o.nodeCtx.SetImage(twoPartitionImage())
	listed := []groupListing{{4, []offsets.GroupStats{twoPartitionGroup()}}}
	for _, step := range []struct {
		name     string
		led      []int32
		listings []groupListing
		totals   int
		lags     int
	}{
		{"listed", []int32{4}, listed, 1, 2},
		{"no response", []int32{4}, nil, 0, 2},
		{"coordinator moved", nil, nil, 0, 0},
		{"coordinator returned", []int32{4}, listed, 1, 2},
		{"group deleted", []int32{4}, []groupListing{{partition: 4}}, 0, 0},
	} {
		totals := o.publishGroups(t.Context(), step.led, step.listings)
		sample, _ := o.samples.groups.load(time.Now())
		if n := len(sample.find(4, "g").Lags); n != step.lags || len(totals) != step.totals {
			t.Errorf("%s: got %d lags and %d totals, want %d and %d", step.name, n, len(totals), step.lags, step.totals)
		}
		if groups, _ := o.sampledGroups(time.Now()); len(groups) != 0 {
			t.Errorf("%s: a node that has lost the leadership reports %+v", step.name, groups)
		}
	}
}

func TestPartitionLagBytesCoversStruct(t *testing.T) {
	if size := reflect.TypeFor[PartitionLag]().Size(); size > partitionLagBytes {
		t.Errorf("a PartitionLag has %d bytes, but is charged %d", size, partitionLagBytes)
	}
}

func TestPartitionLagUpdate(t *testing.T) {
	found, none := lag.Next{Outcome: lag.Found}, lag.Next{Outcome: lag.NoRecord}
	var l PartitionLag
	for hour, step := range []struct {
		name    string
		input   lag.Partition
		timeLag time.Duration
	}{
		{"never read", lag.Partition{End: 5}, lag.Unknown},
		{"no commit", lag.Partition{Committed: -1, End: 5, Next: found}, lag.Unknown},
		{"committed", lag.Partition{Committed: 1, End: 7, Next: found}, 2 * time.Hour},
		{"read timed out", lag.Partition{Committed: 2, End: 7}, 2 * time.Hour},
		{"only a transaction marker remains", lag.Partition{Committed: 6, End: 7, Next: none}, 0},
	} {
		l.update(step.input, time.Unix(int64(hour)*3600, 0))
		if l.TimeLag != step.timeLag || l.Unread != (hour == 0) {
			t.Errorf("%s: got %+v, want time lag %s", step.name, l, step.timeLag)
		}
	}
}

func TestOvertakenGroupIsReportedOnce(t *testing.T) {
	type sample struct{ committed, start int64 }
	for name, tc := range map[string]struct {
		samples []sample
		hasLeft bool
		events  int
		last    int64 // the second of LastOvertaken, or 0
	}{
		"stopped":               {[]sample{{5, 0}, {5, 50}, {5, 50}, {5, 90}}, false, 1, 4},
		"resumed":               {[]sample{{5, 50}, {5, 50}, {60, 50}}, false, 1, 2},
		"running":               {[]sample{{5, 50}, {10, 100}, {15, 150}}, false, 1, 3},
		"left topic":            {[]sample{{5, 50}, {5, 50}}, true, 0, 0},
		"trailing markers":      {[]sample{{5, 5 + lag.MaxMarkers}, {5, 5 + lag.MaxMarkers}}, false, 0, 0},
		"no commit":             {[]sample{{-1, 0}, {-1, 50}, {-1, 90}}, false, 0, 0},
		"trims behind a commit": {[]sample{{0, 100}, {100, 200}, {200, 300}}, false, 0, 0},
	} {
		var l PartitionLag
		events := 0
		for i, s := range tc.samples {
			var changes retentionChanges
			p := lag.Partition{Committed: s.committed, Start: s.start, End: 1000}
			changes.update(&l, p, tc.hasLeft, time.Unix(int64(i+1), 0))
			events += len(changes.overtaken)
		}
		if last := max(l.LastOvertaken.Unix(), 0); events != tc.events || last != tc.last {
			t.Errorf("%s: got %d events and second %d, want %d and %d", name, events, last, tc.events, tc.last)
		}
	}
}
