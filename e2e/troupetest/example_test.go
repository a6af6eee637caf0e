package troupetest_test

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// t stands for the parameter of the enclosing test. TestExample sets it.
var t *testing.T

// This example checks that an acknowledged record survives a leader failure.
func Example() {
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 6))

	// Pass c.Addresses() to the application under test as its bootstrap servers.
	client := c.Client(kgo.DefaultProduceTopic("orders"))
	order := &kgo.Record{Key: []byte("42"), Value: []byte("two teas")}
	if err := client.ProduceSync(context.Background(), order).FirstErr(); err != nil {
		t.Fatal(err)
	}

	c.Kill(c.LeaderOf("orders", order.Partition))
	c.CheckAcknowledged(order)
}

// This example checks that a producer writes no duplicate when a response is lost.
func ExampleCluster_DropResponses() {
	c := troupetest.Start(t, troupetest.Topic("orders", 1))
	c.DropResponses(int16(kmsg.Produce), 1)

	order := &kgo.Record{Topic: "orders", Value: []byte("two teas")}
	if err := c.Client().ProduceSync(t.Context(), order).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if order.Offset != 0 {
		t.Errorf("got offset %d, want 0: the retry wrote a duplicate", order.Offset)
	}
}

// This example runs the same test with two compression codecs.
func ExampleMatrix() {
	test := func(t *testing.T, c *troupetest.Cluster) {
		order := &kgo.Record{Topic: "orders", Value: []byte("two teas")}
		if err := c.Client().ProduceSync(t.Context(), order).FirstErr(); err != nil {
			t.Fatal(err)
		}
		c.CheckAcknowledged(order)
	}
	troupetest.Matrix(t, test,
		troupetest.Always(troupetest.Topic("orders", 1)),
		troupetest.OverCodecs("none", "zstd"))
}

// TestExample runs the examples, which need a testing.T.
func TestExample(current *testing.T) {
	t = current
	Example()
	ExampleCluster_DropResponses()
	ExampleMatrix()
}
