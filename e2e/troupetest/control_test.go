package troupetest_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// produceErrorResponse returns a Produce response with the given error for every partition.
func produceErrorResponse(r kmsg.Request, kafkaErr *kerr.Error) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ProduceResponse)
	for _, t := range r.(*kmsg.ProduceRequest).Topics {
		topic := kmsg.NewProduceResponseTopic()
		topic.Topic, topic.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			partition := kmsg.NewProduceResponseTopicPartition()
			partition.Partition, partition.ErrorCode = p.Partition, kafkaErr.Code
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// A control function handles one request unless it calls KeepControl, and none after DropControl.
// Unhandled requests reach the broker.
func TestControl(t *testing.T) {
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	client := c.Client(kgo.ProducerLinger(0))
	const key = int16(kmsg.Produce)
	var once, thrice, all atomic.Int32
	c.ControlKey(key, func(r kmsg.Request) (kmsg.Response, error, bool) {
		if id := c.CurrentNode(); id != 1 {
			t.Errorf("CurrentNode() = %d, want 1", id)
		}
		once.Add(1)
		return produceErrorResponse(r, kerr.NotEnoughReplicas), nil, true
	})
	c.ControlKey(key, func(kmsg.Request) (kmsg.Response, error, bool) {
		if thrice.Add(1) == 3 {
			c.DropControl()
		}
		c.KeepControl()
		return nil, errors.New("connection closed by test"), true
	})
	c.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		if r.Key() == key {
			all.Add(1)
		}
		return nil, nil, false
	})
	produce(t, client, "t", 0, 1)
	produce(t, client, "t", 1, 2)
	if o, n, a := once.Load(), thrice.Load(), all.Load(); o != 1 || n != 3 || a != 2 {
		t.Errorf("called %d, %d and %d times, want 1, 3 and 2", o, n, a)
	}
	if id := c.CurrentNode(); id != -1 {
		t.Errorf("CurrentNode() = %d outside a control function, want -1", id)
	}
}

// Other control functions and requests proceed while one function sleeps.
func TestSleepControl(t *testing.T) {
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	committed := make(chan struct{})
	c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.SleepControl(func() { <-committed })
		if c.CurrentNode() != 1 {
			t.Error("CurrentNode was not restored after SleepControl")
		}
		c.DropControl()
		return nil, nil, false
	})
	c.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		close(committed)
		c.DropControl()
		return nil, nil, false
	})
	sleeper, waker := c.Client(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck())), c.Client()
	produced := make(chan error)
	go func() {
		produced <- sleeper.ProduceSync(polltest.Context(t), &kgo.Record{Topic: "t", Value: []byte("a")}).FirstErr()
	}()
	produce(t, waker, "t", 0, 1)
	if err := <-produced; err != nil {
		t.Fatal(err)
	}
	consume(t, c.Client(kgo.ConsumeTopics("t"), fromStart), 2)
}

// A control function that sleeps indefinitely does not block shutdown.
func TestSleepControlDoesNotBlockClose(t *testing.T) {
	asleep := make(chan struct{})
	t.Run("cluster", func(t *testing.T) {
		c := troupetest.Start(t, troupetest.Topic("t", 1))
		c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			close(asleep)
			c.SleepControl(func() { select {} })
			return nil, nil, true
		})
		c.Client().Produce(t.Context(), &kgo.Record{Topic: "t", Value: []byte("a")}, nil)
		<-asleep
	})
}
