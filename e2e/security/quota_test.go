package security

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// throttleRecorder records a client's maximum throttle time in nanoseconds.
type throttleRecorder struct{ maxThrottle atomic.Int64 }

func (r *throttleRecorder) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	r.maxThrottle.Store(max(r.maxThrottle.Load(), int64(d)))
}

// A client that exceeds its produce quota is throttled, and other clients are unaffected.
func TestProduceQuotaThrottlesClient(t *testing.T) {
	c := inprocess.Start(t, troupetest.Topic("orders", 1))
	admin := kadm.NewClient(c.Client())
	id, rate := "greedy", 100_000.0
	entity := kadm.ClientQuotaEntity{{Type: "client-id", Name: &id}}
	altered := must(admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{
		{Entity: entity, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}}},
	}))(t)
	if len(altered) != 1 || altered[0].Err != nil {
		t.Fatalf("%+v", altered)
	}
	described := must(admin.DescribeClientQuotas(t.Context(), true,
		[]kadm.DescribeClientQuotaComponent{{Type: "client-id", MatchName: &id}}))(t)
	if len(described) != 1 || len(described[0].Values) != 1 || described[0].Values[0].Value != rate {
		t.Errorf("%+v", described)
	}

	ctx := polltest.Context(t)
	write := func(id string) (time.Duration, time.Duration) {
		var h throttleRecorder
		client := c.Client(kgo.ClientID(id), kgo.WithHooks(&h), kgo.ProducerBatchCompression(kgo.NoCompression()))
		began := time.Now()
		produce := func() {
			record := &kgo.Record{Topic: "orders", Value: make([]byte, 400_000)}
			if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}

		// Three records exceed the ten-second burst allowance by two seconds of quota. On a slow
		// machine, the allowance refills meanwhile, so more are needed.
		for range 3 {
			produce()
		}
		for id == "greedy" && h.maxThrottle.Load() < int64(time.Second) {
			produce()
		}

		produce() // waits for the throttle time
		return time.Duration(h.maxThrottle.Load()), time.Since(began)
	}
	if throttle, took := write("greedy"); throttle < time.Second || took < time.Second {
		t.Errorf("client over quota: got throttle time %v and duration %v, want at least 1s each", throttle, took)
	}
	if throttle, _ := write("modest"); throttle != 0 {
		t.Errorf("client without a quota: got throttle time %v, want 0", throttle)
	}
}

// Throttling one tenant for several seconds must not increase another tenant's latency.
func TestThrottledClientDoesNotDelayOtherClients(t *testing.T) {
	longtest.Require(t)
	c := inprocess.Start(t, troupetest.Topic("orders", 1))
	id := limitedProducerID(t, c)
	ctx, end := context.WithCancel(t.Context())
	var producers sync.WaitGroup
	defer producers.Wait()
	defer end()
	var h throttleRecorder
	for range 4 { // connections
		client := c.Client(kgo.ClientID(id), kgo.WithHooks(&h), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer client.Close() // Close first to avoid waiting for a throttled request.
		producers.Go(func() {
			for ctx.Err() == nil {
				client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: make([]byte, 400_000)})
			}
		})
	}
	polltest.Until(t, "the client over quota is throttled", func() bool {
		return h.maxThrottle.Load() >= int64(2*time.Second)
	})

	lowRateClient, took := c.Client(kgo.ClientID("modest")), make([]time.Duration, 50)
	for i := range took {
		began := time.Now()
		if err := lowRateClient.ProduceSync(t.Context(),
			&kgo.Record{Topic: "orders", Value: []byte("hello")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	if median := took[len(took)/2]; median > polltest.LatencyBound(time.Second) {
		t.Errorf("with another tenant throttled for %v, median latency is %v, want at most 1s",
			time.Duration(h.maxThrottle.Load()), median)
	}
}

// Connections from an IP address over its connection rate quota are closed. Other addresses are
// unaffected.
func TestConnectionsAreThrottled(t *testing.T) {
	longtest.Require(t) // needs a second loopback address

	c := inprocess.Start(t)
	ip := clientIP
	admin := kadm.NewClient(c.Client())
	altered := must(admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "ip", Name: &ip}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "connection_creation_rate", Value: 1}},
	}}))(t)
	if altered[0].Err != nil {
		t.Fatal(altered[0].Err, altered[0].ErrMessage)
	}
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(clientIP)}}
	var last net.Conn
	for range 60 { // The burst allowance is ten connections.
		last = must(d.DialContext(t.Context(), "tcp", c.Address(1)))(t)
		defer last.Close()
	}
	if err := last.SetReadDeadline(polltest.Deadline()); err != nil {
		t.Fatal(err)
	}
	if _, err := last.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("connection over the rate quota was not closed: %v", err)
	}
	if _, err := admin.ListTopics(t.Context()); err != nil {
		t.Errorf("another address: %v", err)
	}
}

// limitedProducerID sets a produce quota of 100 kB/s and returns the client ID that it applies to.
func limitedProducerID(t *testing.T, c *troupetest.Cluster) string {
	t.Helper()
	setClientQuota(t, c, "greedy", "producer_byte_rate", 100_000)
	return "greedy"
}

// setClientQuota sets a quota for a client ID.
func setClientQuota(t *testing.T, c *troupetest.Cluster, id, quota string, rate float64) {
	t.Helper()
	altered := must(kadm.NewClient(c.Client()).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &id}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: quota, Value: rate}},
	}}))(t)
	if altered[0].Err != nil {
		t.Fatal(altered[0].Err)
	}
}
