package access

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

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// told notes for how long a client is told to be silent.
type told struct{ longest atomic.Int64 }

func (h *told) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	h.longest.Store(max(h.longest.Load(), int64(d)))
}

// A client that writes more than its quota is told so and slowed down; others are not.
func TestAClientIsThrottled(t *testing.T) {
	c := troupetest.Start(t, troupetest.Topic("orders", 1))
	admin := kadm.NewClient(c.Client())
	id, rate := "greedy", 100_000.0
	entity := kadm.ClientQuotaEntity{{Type: "client-id", Name: &id}}
	altered := must(admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}}}}))(t)
	if len(altered) != 1 || altered[0].Err != nil {
		t.Fatalf("%+v", altered)
	}
	described := must(admin.DescribeClientQuotas(t.Context(), true, []kadm.DescribeClientQuotaComponent{{Type: "client-id", MatchName: &id}}))(t)
	if len(described) != 1 || len(described[0].Values) != 1 || described[0].Values[0].Value != rate {
		t.Errorf("%+v", described)
	}
	write := func(id string) (time.Duration, time.Duration) {
		var h told
		client := c.Client(kgo.ClientID(id), kgo.WithHooks(&h), kgo.ProducerBatchCompression(kgo.NoCompression()))
		began := time.Now()
		for range 4 { // ten seconds' worth are saved up; what is beyond takes three more
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 400_000)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		return time.Duration(h.longest.Load()), time.Since(began)
	}
	if told, took := write("greedy"); told < time.Second || took < time.Second {
		t.Errorf("a client that writes too much is told to be silent for %v, and wrote for %v", told, took)
	}
	if told, _ := write("modest"); told != 0 {
		t.Errorf("another client is told to be silent for %v", told)
	}
}

// What a client writes to several partitions beyond its quota is spread, and all of it is written.
func TestWhatIsSpreadIsWritten(t *testing.T) {
	c := troupetest.Start(t, troupetest.Topic("orders", 3))
	id := greedy(t, c)
	client := c.Client(kgo.ClientID(id), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(100*time.Millisecond))
	var records []*kgo.Record
	for partition := range int32(3) {
		records = append(records, &kgo.Record{Topic: "orders", Partition: partition, Value: make([]byte, 350_000)})
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	ends := must(kadm.NewClient(c.Client()).ListEndOffsets(t.Context(), "orders"))(t)
	ends.Each(func(o kadm.ListedOffset) {
		if o.Err != nil || o.Offset != 1 {
			t.Errorf("%+v", o)
		}
	})
}

// What one tenant sends beyond its quota it waits for itself, for seconds at a time. The requests
// of another take what they always take.
func TestAFloodHoldsNobodyElseUp(t *testing.T) {
	longtest.Require(t)
	c := troupetest.Start(t, troupetest.Topic("orders", 1))
	id := greedy(t, c)
	ctx, end := context.WithCancel(t.Context())
	var flood sync.WaitGroup
	defer flood.Wait()
	defer end()
	var h told
	for range 4 { // connections
		client := c.Client(kgo.ClientID(id), kgo.WithHooks(&h), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer client.Close() // or the last of its requests would be waited for
		flood.Go(func() {
			for ctx.Err() == nil {
				client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: make([]byte, 400_000)})
			}
		})
	}
	for h.longest.Load() < int64(2*time.Second) {
		select {
		case <-time.After(time.Millisecond):
		case <-t.Context().Done():
			t.Fatal("the flood is not throttled")
		}
	}
	modest, took := c.Client(kgo.ClientID("modest")), make([]time.Duration, 50)
	for i := range took {
		began := time.Now()
		if err := modest.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("hello")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	if median := took[len(took)/2]; median > time.Second {
		t.Errorf("beside a flood that is silenced for %v, half of another client's requests take %v or more", time.Duration(h.longest.Load()), median)
	}
}

// An address that opens too many connections is turned away; others are not.
func TestConnectionsAreThrottled(t *testing.T) {
	c := troupetest.Start(t)
	ip := guest
	admin := kadm.NewClient(c.Client())
	altered := must(admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "ip", Name: &ip}}, Ops: []kadm.AlterClientQuotaOp{{Key: "connection_creation_rate", Value: 1}},
	}}))(t)
	if altered[0].Err != nil {
		t.Fatal(altered[0].Err, altered[0].ErrMessage)
	}
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(guest)}}
	var last net.Conn
	for range 60 { // ten are saved up
		last = must(d.DialContext(t.Context(), "tcp", c.Address(1)))(t)
		defer last.Close()
	}
	if err := last.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := last.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("an address opens connections without end: %v", err)
	}
	if _, err := admin.ListTopics(t.Context()); err != nil {
		t.Errorf("another address: %v", err)
	}
}

// greedy returns the id of a client that may write 100 kB a second.
func greedy(t *testing.T, c *troupetest.Cluster) string {
	t.Helper()
	allow(t, c, "greedy", "producer_byte_rate", 100_000)
	return "greedy"
}

// allow gives a client id a quota.
func allow(t *testing.T, c *troupetest.Cluster, id, quota string, rate float64) {
	t.Helper()
	altered := must(kadm.NewClient(c.Client()).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &id}}, Ops: []kadm.AlterClientQuotaOp{{Key: quota, Value: rate}},
	}}))(t)
	if altered[0].Err != nil {
		t.Fatal(altered[0].Err)
	}
}
