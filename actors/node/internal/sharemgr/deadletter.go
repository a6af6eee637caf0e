package sharemgr

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Client performs Kafka client operations in process, with the same validation as for external
// clients.
type Client interface {
	// Append writes a batch to a partition that this node must lead. done is called once, on any
	// goroutine.
	Append(topic string, partition int32, b batch.Batch, done func(*protocol.Error))
	// CreateTopic creates a topic with the default partition count and replication factor, unless
	// it exists.
	CreateTopic(ctx context.Context, topic string, settings map[string]string) error
	// Submit commits a metadata command.
	Submit(context.Context, metadata.Command) (metadata.Result, error)
	// ShareGroupSettings returns the effective settings of a share group.
	ShareGroupSettings(group string) sharepartition.Settings
	// Authorizer returns the current authorizer. The other methods do not check ACLs.
	Authorizer() authz.Authorizer
}

// appendRequest carries a batch of dead-letter records for a partition.
type appendRequest struct {
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
	Batch     []byte `json:"Batch"`
}

// appendResponse is the result of an appendRequest.
type appendResponse struct {
	Code    int16  `json:"Code"` // Kafka error code
	Message string `json:"Message"`
}

// deadLetterRPC appends dead-letter records on the partition leader.
var deadLetterRPC = rpc.Method[appendRequest, appendResponse]{Name: "dead-letters"}

func (m *Manager) newDeadLetterWriter() *deadletter.Writer {
	return deadletter.New(deadletter.Options{
		Runtime:      m.nodeCtx,
		Logger:       m.nodeCtx.Log,
		Context:      m.nodeCtx.Context,
		Do:           m.nodeCtx.StartTask,
		Image:        m.nodeCtx.Image,
		Setting:      m.nodeCtx.Setting,
		SyncMetadata: m.options.SyncMetadata,
		Authorizer:   m.options.Client.Authorizer,
		Create:       m.options.Client.CreateTopic,
		Submit:       m.options.Client.Submit,
		Append:       m.appendToLeader,
	})
}

// DeadLetterStats returns the counters of this node's dead-letter writer.
func (m *Manager) DeadLetterStats() deadletter.Stats { return m.deadLetters.Stats() }

// appendToLeader appends a batch on the partition's local or remote leader and waits for the
// result.
func (m *Manager) appendToLeader(ctx context.Context, topic string, partition int32, b batch.Batch) error {
	p := m.nodeCtx.Image().Partition(topic, partition)
	if p == nil {
		return protocol.Errorf(kerr.UnknownTopicOrPartition, "partition %d of topic %q does not exist",
			partition, topic)
	}

	leader := m.options.Leaders.LeaderOf(p.RaftGroup)
	switch {
	case !leader.Known:
		return protocol.Errorf(kerr.LeaderNotAvailable, "%s-%d has no leader", topic, partition)
	case leader.Node != m.nodeCtx.ID:
		req := appendRequest{Topic: topic, Partition: partition, Batch: b}
		got, err := deadLetterRPC.Call(ctx, m.nodeCtx.Transport, leader.Node, req)
		if err != nil {
			return err
		}
		return got.error()
	}

	var failed *protocol.Error
	done := make(chan struct{})
	m.options.Client.Append(topic, partition, b, func(err *protocol.Error) {
		failed = err
		close(done)
	})

	if m.nodeCtx.Wait(actors.Forever, done, ctx.Done()) == 1 {
		return ctx.Err()
	}
	if failed != nil {
		return failed
	}
	return nil
}

func (r appendResponse) error() error {
	if r.Code == 0 {
		return nil
	}
	return protocol.Errorf(kerr.TypedErrorForCode(r.Code), "%s", r.Message)
}

// handleDeadLetterAppend validates and appends dead-letter records from another node.
func (m *Manager) handleDeadLetterAppend(_ metadata.NodeID, p appendRequest, reply func(appendResponse, error)) {
	b, err := batch.Check(p.Batch)
	if err != nil {
		reply(appendResponse{Code: err.Kafka.Code, Message: err.Error()}, nil)
		return
	}

	write := func() {
		m.options.Client.Append(p.Topic, p.Partition, b, func(err *protocol.Error) {
			if err != nil {
				reply(appendResponse{Code: err.Kafka.Code, Message: err.Error()}, nil)
				return
			}
			reply(appendResponse{}, nil)
		})
	}
	if !m.nodeCtx.StartTask(write) { // the batch may have to be compressed
		reply(appendResponse{Code: kerr.NotLeaderForPartition.Code, Message: "this node is stopping"}, nil)
	}
}
