package status

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

const (
	manyGroups     = 500
	manyPartitions = 400
	farOffset      = 1 << 60
	maxRPCBytes    = 16 << 20 // transport limit
)

// manyGroupsFixture returns a topic and many groups with a committed offset in each of its
// partitions.
func manyGroupsFixture() (*metadata.Image, []offsets.GroupStats) {
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"t": {}}}
	for i := range int32(manyPartitions) {
		image.Topics["t"].Partitions = append(image.Topics["t"].Partitions,
			&metadata.Partition{Topic: "t", Index: i, RaftGroup: storage.RaftGroupID(1000 + i)})
	}
	groups := make([]offsets.GroupStats, manyGroups)
	for i := range groups {
		groups[i].Group = fmt.Sprint(i)
		for p := range int32(manyPartitions) {
			groups[i].Offsets = append(groups[i].Offsets,
				offsets.PartitionOffset{Topic: "t", Partition: p, Offset: farOffset + int64(i)})
		}
	}
	return image, groups
}

// leaderTransport simulates the leader of all partitions. It serves at most maxCalls RPCs and
// enforces maxRPCBytes.
func leaderTransport(maxCalls int) funcTransport {
	return funcTransport{handle: func(_ context.Context, _ metadata.NodeID, _ string, body []byte) ([]byte, error) {
		var positions []logPosition
		if maxCalls--; maxCalls < 0 || len(body) > maxRPCBytes {
			return nil, errors.New("request too large or call limit reached")
		}
		if err := metadata.Unmarshal(body, &positions); err != nil {
			return nil, err
		}
		ends := make([]logEnd, len(positions))
		for i, p := range positions {
			ends[i] = logEnd{Known: true, End: 2 * farOffset, Stable: 2 * farOffset}
			if p.Offset < ends[i].End {
				ends[i].Next = lag.Next{Outcome: lag.Found, Offset: p.Offset, Timestamp: p.Offset}
			}
		}
		resp, err := metadata.Marshal(ends)
		if len(resp) > maxRPCBytes {
			return nil, errors.New("response too large")
		}
		return resp, err
	}}
}

// Clients control the number of positions. A large number must not prevent lag reporting for all
// groups.
func TestCollectLogEndsWithManyPositions(t *testing.T) {
	longtest.Require(t)
	image, groups := manyGroupsFixture()
	for _, c := range []struct{ maxCalls, times int }{{1000, manyGroups * manyPartitions}, {2, manyGroups}} {
		o := newTestObserver(actors.Goroutines{}, leaderTransport(c.maxCalls),
			stubDeps{clusterinfo.LeaderAndISR{Known: true, Node: 2}})
		o.nodeCtx.SetImage(image)
		ends := o.collectLogEnds(t.Context(), groups, true)
		lags, times, timed := 0, 0, make(map[int64]bool)
		for p, e := range ends {
			if e.lagAt(p.Offset).OffsetLag() == 2*farOffset-p.Offset {
				lags++
			}
			if e.Next.Timestamp == p.Offset {
				times++
				timed[p.Offset] = true
			}
		}
		if lags != manyGroups*manyPartitions || times < c.times || len(timed) != manyGroups {
			t.Errorf("with %d RPCs: got only %d lags and %d timestamps for %d groups",
				c.maxCalls, lags, times, len(timed))
		}
	}
}
