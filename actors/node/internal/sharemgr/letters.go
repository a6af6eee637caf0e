package sharemgr

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Client has the node do what clients do, by the rules that hold for them.
type Client struct {
	// Append writes a batch to a partition that this node must lead. done is called once, on any
	// goroutine.
	Append func(topic string, partition int32, b batch.Batch, done func(*protocol.Error))
	// Create makes a topic with the cluster's number of partitions and replicas, unless it is there.
	Create  func(ctx context.Context, topic string, settings map[string]string) error
	Setting func(name string) configdef.Value // of the brokers
}

// post is a batch of dead letters for a partition.
type post struct {
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
	Batch     []byte `json:"Batch"`
}

// posted is what became of it.
type posted struct {
	Code    int16  `json:"Code"` // Kafka's
	Message string `json:"Message"`
}

// lettersQuestion has the leader of a partition write dead letters to it.
var lettersQuestion = rpc.Method[post, posted]{Name: "dead-letters"}

func (s *Shares) newWriter() *deadletter.Writer {
	return deadletter.New(deadletter.Options{
		Runtime: s.here, Logger: s.here.Log, Context: s.here.Context, Do: s.here.StartTask, Image: s.here.Image,
		Setting: s.options.Client.Setting, Create: s.options.Client.Create, Append: s.append,
	})
}

// Letters tells how many dead letters this node has written.
func (s *Shares) Letters() deadletter.Written { return s.letters.Read() }

// append writes a batch to a partition, wherever that is led.
func (s *Shares) append(ctx context.Context, topic string, partition int32, b batch.Batch) error {
	p := s.here.Image().Partition(topic, partition)
	if p == nil {
		return protocol.Errorf(kerr.UnknownTopicOrPartition, "there is no partition %d of topic %q", partition, topic)
	}
	l := s.options.Leader(p.RaftGroup)
	switch {
	case !l.Known:
		return protocol.Errorf(kerr.LeaderNotAvailable, "%s-%d has no leader", topic, partition)
	case l.Node != s.here.ID:
		got, err := lettersQuestion.Call(ctx, s.here.Transport, l.Node, post{topic, partition, b})
		if err != nil {
			return err
		}
		return got.error()
	}
	var failed *protocol.Error
	done := make(chan struct{})
	s.options.Client.Append(topic, partition, b, func(err *protocol.Error) {
		failed = err
		close(done)
	})
	if s.here.Wait(actors.Forever, done, ctx.Done()) == 1 {
		return ctx.Err()
	}
	if failed != nil {
		return failed
	}
	return nil
}

func (p posted) error() error {
	if p.Code == 0 {
		return nil
	}
	return protocol.Errorf(kerr.TypedErrorForCode(p.Code), "%s", p.Message)
}

// appendAsked writes letters of another node's groups.
func (s *Shares) appendAsked(_ metadata.NodeID, p post, reply func(posted, error)) {
	b, err := batch.Check(p.Batch)
	if err != nil {
		reply(posted{err.Kafka.Code, err.Error()}, nil)
		return
	}
	write := func() {
		s.options.Client.Append(p.Topic, p.Partition, b, func(err *protocol.Error) {
			if err != nil {
				reply(posted{err.Kafka.Code, err.Error()}, nil)
				return
			}
			reply(posted{}, nil)
		})
	}
	if !s.here.StartTask(write) { // the batch may have to be compressed
		reply(posted{kerr.NotLeaderForPartition.Code, "this node is stopping"}, nil)
	}
}
