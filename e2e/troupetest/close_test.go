package troupetest_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Close is idempotent and stops all clients and brokers, including paused brokers.
func TestClose(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 2))
	topics, err := c.Admin().ListTopics(polltest.Context(t))
	if err != nil || len(topics["t"].Partitions) != 2 {
		t.Fatalf("%v: %v", topics, err)
	}
	client := c.Client(kgo.ConsumeTopics("t"), fromStart)
	produce(t, client, "t", 0, 10)
	consume(t, client, 10) // leaves a fetch pending
	ended := []<-chan struct{}{c.Broker(1).Done(), c.Broker(2).Done(), c.Broker(3).Done()}
	c.Pause(3)
	c.Close()
	for i, done := range ended {
		select {
		case <-done:
		default:
			t.Errorf("node %d is still running after Close", i+1)
		}
	}
	if err := client.PollFetches(polltest.Context(t)).Err0(); !errors.Is(err, kgo.ErrClientClosed) {
		t.Errorf("got %v, want ErrClientClosed", err)
	}
	c.Close()
}
