package troupetest_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Close ends clients and brokers, one that is paused too, however often it is called.
func TestClose(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 2))
	topics, err := c.Admin().ListTopics(within(t))
	if err != nil || len(topics["t"].Partitions) != 2 {
		t.Fatalf("%v: %v", topics, err)
	}
	client := c.Client(kgo.ConsumeTopics("t"), fromStart)
	produce(t, client, "t", 0, 10)
	consume(t, client, 10) // and it waits for more
	ended := []<-chan struct{}{c.Broker(1).Done(), c.Broker(2).Done(), c.Broker(3).Done()}
	c.Pause(3)
	c.Close()
	for i, done := range ended {
		select {
		case <-done:
		default:
			t.Errorf("node %d runs", i+1)
		}
	}
	if err := client.PollFetches(within(t)).Err0(); !errors.Is(err, kgo.ErrClientClosed) {
		t.Errorf("the client is not closed: %v", err)
	}
	c.Close()
}
