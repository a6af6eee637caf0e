package handler

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// lateTimerCluster tracks quota usage. Its timers are late, as on a busy machine.
type lateTimerCluster struct {
	*idleSession
	actors.Goroutines
	tracker *quota.Manager
}

func (c lateTimerCluster) Quotas() *quota.Manager  { return c.tracker }
func (c lateTimerCluster) Runtime() actors.Runtime { return c }

func (c lateTimerCluster) After(d time.Duration, f func()) actors.Timer {
	return c.Goroutines.After(d+time.Hour, f)
}

// The reader handles the next request as soon as the throttle time ends, so the order of the
// appends must not depend on a timer.
func TestThrottledProduceIsNotOvertaken(t *testing.T) {
	c := lateTimerCluster{idleSession: newIdleSession(t), tracker: quota.NewManager()}
	callHandler[*kmsg.AlterClientQuotasResponse](t, c, alterClientQuotas, &kmsg.AlterClientQuotasRequest{
		Entries: []kmsg.AlterClientQuotasRequestEntry{quotaEntry("client-id", new("greedy"), "producer_byte_rate", 1)},
	})
	handle := func(call *Call) {
		call.ClientID = "greedy"
		call.handleWithQuotas(c.Image().Quotas, produce)
	}
	send := func(partitions ...int32) *server.Pending {
		topic := kmsg.ProduceRequestTopic{Topic: "wide"}
		for _, p := range partitions {
			records := batch.Build([]batch.Record{{Timestamp: time.Now().UnixMilli()}})
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: records})
		}
		return startHandler(t, c, handle,
			&kmsg.ProduceRequest{Version: 9, Acks: 1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic}})
	}

	first := send(0, 1)
	second := send(1)

	got := awaitResponse[*kmsg.ProduceResponse](t, second).Topics[0].Partitions[0]
	if got.BaseOffset != 1 {
		t.Fatalf("second request: got offset %d and error code %d, want offset 1", got.BaseOffset, got.ErrorCode)
	}
	if throttle := awaitResponse[*kmsg.ProduceResponse](t, first).ThrottleMillis; throttle <= 0 {
		t.Errorf("first request: got a throttle time of %d ms, want a positive one", throttle)
	}
}
