package status

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
)

// maxShareStateReads limits the concurrent requests to share coordinators in one measurement.
const maxShareStateReads = 256

// offsetIndex identifies groups[group].Offsets[offset] in a list of groups.
type offsetIndex struct{ group, offset int }

// groupPartition identifies a share partition.
type groupPartition struct {
	group, topic string
	partition    int32
}

// shareOffset is the progress of one share partition.
type shareOffset struct {
	at               offsetIndex
	start, completed int64
}

// loadShareOffsets stores the start offsets of share groups in groups, and returns the number of
// completed offsets after each start offset. The result omits partitions whose share coordinator
// does not respond within sampleStepTimeout.
func (o *Observer) loadShareOffsets(ctx context.Context, groups []offsets.GroupStats) map[groupPartition]int64 {
	var all []offsetIndex
	for i, g := range groups {
		for j := range g.Offsets {
			all = append(all, offsetIndex{group: i, offset: j})
		}
	}

	ctx, cancel := o.nodeCtx.Timeout(ctx, sampleStepTimeout)
	defer cancel()

	completed := make(map[groupPartition]int64, len(all))
	for chunk := range slices.Chunk(all, maxShareStateReads) {
		if ctx.Err() != nil {
			break
		}

		responses := nodectx.NewCollectorExpecting[shareOffset](len(chunk))
		for _, at := range chunk {
			o.requestShareOffset(&groups[at.group], at, responses)
		}

		for _, r := range responses.Wait(ctx, o.nodeCtx) {
			g := &groups[r.at.group]
			p := &g.Offsets[r.at.offset]
			p.Offset = r.start
			completed[groupPartition{group: g.Group, topic: p.Topic, partition: p.Partition}] = r.completed
		}
	}
	return completed
}

// requestShareOffset adds one response to responses, which is empty on failure. It does not block or
// modify the share state.
func (o *Observer) requestShareOffset(
	g *offsets.GroupStats, at offsetIndex, responses *nodectx.Collector[shareOffset],
) {
	p := g.Offsets[at.offset]
	topic := o.nodeCtx.Image().Topics[p.Topic]
	if topic == nil || topic.Restoring {
		responses.Add()
		return
	}

	key := sharestate.Key{Group: g.Group, Topic: topic.ID, Partition: p.Partition}
	describe := sharestate.Command{Op: sharestate.Describe, Key: key}
	o.Shares.ExecuteStateCommand(describe, func(state sharestate.State, err *kerr.Error) {
		switch err {
		case nil:
			responses.Add(shareOffset{at: at, start: state.Start, completed: int64(max(state.Done, 0))})
		case kerr.GroupIDNotFound: // The group has not fetched from the partition.
			responses.Add(shareOffset{at: at, start: sharestate.Unset})
		default:
			responses.Add()
		}
	})
}
