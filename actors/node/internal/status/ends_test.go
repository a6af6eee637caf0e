package status

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	manyGroups     = 500
	manyPartitions = 400
	farOffset      = 1 << 60
	longest        = 16 << 20 // that links carry
)

// crowd are many groups that have committed an offset in each partition of a topic, which another
// node leads.
func crowd() (*metadata.Image, []offsets.Surveyed) {
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"t": {}}}
	for i := range int32(manyPartitions) {
		image.Topics["t"].Partitions = append(image.Topics["t"].Partitions, &metadata.Partition{Topic: "t", Index: i, RaftGroup: storage.RaftGroupID(1000 + i)})
	}
	groups := make([]offsets.Surveyed, manyGroups)
	for i := range groups {
		groups[i].Group = fmt.Sprint(i)
		for p := range int32(manyPartitions) {
			groups[i].Offsets = append(groups[i].Offsets, offsets.SurveyedOffset{Topic: "t", Partition: p, Offset: farOffset + int64(i)})
		}
	}
	return image, groups
}

// leads answers as the node does that leads all of them, so many questions of a size that links
// carry.
func leads(questions int) asked {
	return asked{answer: func(_ context.Context, _ metadata.NodeID, _ string, body []byte) ([]byte, error) {
		var positions []logPosition
		if questions--; questions < 0 || len(body) > longest {
			return nil, errors.New("too long, or too late")
		}
		if err := metadata.Unmarshal(body, &positions); err != nil {
			return nil, err
		}
		ends := make([]logEnd, len(positions))
		for i, p := range positions {
			ends[i] = logEnd{Known: true, End: 2 * farOffset, Time: -1, Stable: 2 * farOffset}
			if p.Offset < ends[i].End {
				ends[i].Time = p.Offset
			}
		}
		answer, err := metadata.Marshal(ends)
		if len(answer) > longest {
			return nil, errors.New("too long an answer")
		}
		return answer, err
	}}
}

// How many places there are is up to clients: one of them must not keep the lags of all groups from
// being told.
func TestLagsOfManyPlaces(t *testing.T) {
	image, groups := crowd()
	for _, c := range []struct{ questions, times int }{{1000, manyGroups * manyPartitions}, {2, manyGroups}} {
		o := observer(actors.Goroutines{}, leads(c.questions), bare{clusterinfo.LeaderAndISR{Known: true, Node: 2}})
		o.nodeCtx.SetImage(image)
		ends := o.collectLogEnds(t.Context(), groups)
		lags, times, timed := 0, 0, make(map[int64]bool)
		for p, e := range ends {
			if e.lag(p.Offset) == 2*farOffset-p.Offset {
				lags++
			}
			if e.Time == p.Offset {
				times++
				timed[p.Offset] = true
			}
		}
		if lags != manyGroups*manyPartitions || times < c.times || len(timed) != manyGroups {
			t.Errorf("%d questions are answered: %d lags and %d times are known, of %d groups", c.questions, lags, times, len(timed))
		}
	}
}
