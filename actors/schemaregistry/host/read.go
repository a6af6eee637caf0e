package host

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// readBytes is the target size of a read. Reads share the control connection with heartbeats.
const readBytes = 256 << 10

// Position describes the log that a reader has read. The zero value precedes every log.
type Position struct {
	RaftGroup   storage.RaftGroupID `json:"RaftGroup"` // 0 if the topic does not exist
	LogStart    int64               `json:"LogStart"`
	Offset      int64               `json:"Offset"`      // next offset to read
	LeaderEpoch int32               `json:"LeaderEpoch"` // of the leader that served the read
	// Compaction is the Raft index of the latest compaction's first entry, or 0.
	Compaction uint64 `json:"Compaction"`
}

// ReadResult is a range of the committed log.
type ReadResult struct {
	// Reset means that Batches starts at the beginning of the log, and that the reader must discard
	// its state: the log was replaced or truncated, or compaction may have removed an unread
	// tombstone.
	Reset   bool     `json:"Reset"`
	Next    Position `json:"Next"`
	End     int64    `json:"End"` // high watermark
	Batches []byte   `json:"-"`
}

type readRequest struct {
	From         Position `json:"From"`
	Linearizable bool     `json:"Linearizable"`
}

// readRPC responds with one line of JSON, followed by the batches.
var readRPC = rpc.Method[readRequest, ReadResult]{Name: "schemas-read", Response: rpc.Codec[ReadResult]{
	Encode: func(r ReadResult) ([]byte, error) {
		header, err := json.Marshal(r)
		return slices.Concat(header, []byte("\n"), r.Batches), err
	},
	Decode: func(b []byte) (r ReadResult, err error) {
		header, batches, _ := bytes.Cut(b, []byte("\n"))
		r.Batches = batches
		err = json.Unmarshal(header, &r)
		return r, err
	},
}}

// Read returns the batches that follow a position. A missing topic is an empty log. If linearizable
// is set, the result's End includes every append that was acknowledged before the call.
func (l *Log) Read(from Position, linearizable bool) (ReadResult, error) {
	// This node's metadata may lag behind the creation of the topic, which would then appear empty.
	if l.Topic() == nil && linearizable {
		if err := l.syncMetadata(); err != nil {
			return ReadResult{}, err
		}
	}
	if l.Topic() == nil {
		return ReadResult{Reset: from != Position{}}, nil
	}

	leader, err := l.Leader()
	if err != nil {
		return ReadResult{}, err
	}

	// A retry reads the same batches, so on a slow link it needs more time.
	ctx, end := l.readTimeouts.Begin(l.node.Context, l.node, leader, rpcTimeout)
	defer end()
	return readRPC.Call(ctx, l.rpcs, leader, readRequest{From: from, Linearizable: linearizable})
}

func (l *Log) serveRead(_ metadata.NodeID, r readRequest) (ReadResult, error) {
	t, ref, err := l.localLeader()
	switch {
	case err != nil:
		return ReadResult{}, err
	case t.Restoring:
		return ReadResult{}, t.CheckAvailable()
	case len(t.Partitions) > 1:
		return ReadResult{}, fmt.Errorf("topic %s has %d partitions instead of one, so it is not a registry's log; "+
			"delete the topic, or unset schema.registry.listen", t.Name, len(t.Partitions))
	case r.From.RaftGroup > ref.View().RaftGroup:
		// The reader has already seen a later incarnation of the topic, so this replica is
		// outdated.
		return ReadResult{}, errNotLeader
	case (r.Linearizable || !canResume(ref.View(), r.From)) && !l.confirmLeadership(ref):
		return ReadResult{}, errNotLeader // A reset must not revert the reader to a deposed leader's log.
	}

	for v := ref.View(); v.Role == replica.Leader; v = ref.View() {
		// A concurrent compaction redirects the read to the new log, for which the position may be
		// invalid.
		if result, err := readView(v, r.From); compactionOf(ref.View()) == compactionOf(v) {
			return result, err
		}
	}
	return ReadResult{}, errNotLeader
}

func (l *Log) confirmLeadership(ref *replica.Ref) bool {
	ctx, cancel := l.node.Timeout(l.node.Context, rpcTimeout)
	defer cancel()

	results := nodectx.NewCollectorExpecting[bool](1)
	ref.Send(&replica.ConfirmLeadership{
		Epoch: ref.View().Epoch, Done: func(err *protocol.Error) { results.Add(err == nil) },
	})
	return slices.Contains(results.Wait(ctx, l.node), true)
}

func compactionOf(v *replica.View) uint64 {
	if retained := v.Source().Cleaned.Retained; len(retained) > 0 {
		return retained[0].Index
	}
	return 0
}

// canResume reports whether the log of v extends the log that was read up to p.
func canResume(v *replica.View, p Position) bool {
	_, epochEnd := v.EpochEnd(p.LeaderEpoch)
	sameLog := p.RaftGroup == v.RaftGroup && p.LogStart == v.LogStart
	if !sameLog || p.Offset > min(epochEnd, v.HighWatermark) {
		return false
	}

	// A new compaction that passed the position may have removed an unread tombstone.
	return p.Compaction == compactionOf(v) || p.Offset >= v.Source().Cleaned.Upto
}

func readView(v *replica.View, from Position) (ReadResult, error) {
	r := ReadResult{
		Reset: !canResume(v, from), End: v.HighWatermark,
		Next: Position{
			RaftGroup: v.RaftGroup, LogStart: v.LogStart, Offset: from.Offset,
			LeaderEpoch: v.Epoch, Compaction: compactionOf(v),
		},
	}
	if r.Reset {
		r.Next.Offset = v.LogStart
	}

	chunks, err := v.Read(r.Next.Offset, logreader.Limits{MaxBytes: readBytes, MinOne: true, Upto: r.End})
	r.Batches = slices.Concat(chunks...)
	for b, rest, ok := batch.Next(r.Batches); ok; b, rest, ok = batch.Next(rest) {
		r.Next.Offset = b.NextOffset()
	}

	if err == nil && len(r.Batches) == 0 && r.Next.Offset < r.End {
		err = fmt.Errorf("no readable batch at offset %d, before high watermark %d", r.Next.Offset, r.End)
	}
	return r, err
}
