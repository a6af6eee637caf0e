//go:build helm && linux

package helm

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/protocol/adminapi"
)

const (
	partitions = 4
	maxBrokers = 5
)

// load writes consecutive numbers to the topic "load", and records the cluster ID of every pod.
type load struct {
	*release
	acked      atomic.Int64
	clusterIDs map[string]bool // read only after stop
	stop       func()
}

func (r *release) newClient(options ...kgo.Opt) *kgo.Client {
	defaults := []kgo.Opt{kgo.SeedBrokers(r.serviceHost()), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	client, err := kgo.NewClient(append(defaults, options...)...)
	r.check(err)
	r.t.Cleanup(client.Close)
	return client
}

func (r *release) startLoad() *load {
	r.kubectl(inPod(0, fmt.Sprint("topic create load --partitions ", partitions)))
	l, client := &load{release: r, clusterIDs: map[string]bool{}}, r.newClient()
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { l.produce(ctx, client) })
	running.Go(func() { l.watchClusterIDs(ctx) })
	l.stop = func() {
		cancel()
		client.Close() // Canceling does not abort a record in flight.
		running.Wait()
	}
	r.t.Cleanup(l.stop)
	l.awaitWrites()
	return l
}

func (l *load) produce(ctx context.Context, client *kgo.Client) {
	for range time.Tick(100 * time.Millisecond) {
		n := l.acked.Load()
		record := &kgo.Record{Topic: "load", Partition: int32(n % partitions), Value: fmt.Append(nil, n)}
		if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
			if ctx.Err() == nil {
				l.t.Errorf("produce record %d: %v", n, err)
			}
			return
		}
		l.acked.Add(1)
	}
}

func (l *load) watchClusterIDs(ctx context.Context) {
	client := &http.Client{Timeout: 2 * time.Second}
	for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
		for id := range maxBrokers {
			var status adminapi.NodeStatus
			body, err := readResponse(client.Get("http://" + l.podHost(id) + ":9094/admin/node"))
			if err == nil && json.Unmarshal(body, &status) == nil && status.ClusterID != "" {
				l.clusterIDs[status.ClusterID] = true
			}
		}
	}
}

// awaitWrites waits until every partition has acknowledged another record.
func (l *load) awaitWrites() {
	l.t.Helper()
	want := l.acked.Load() + partitions + 1
	l.eventually("all partitions accept writes", func() error {
		if got := l.acked.Load(); got < want {
			return fmt.Errorf("%d of %d records are acknowledged", got, want)
		}
		return nil
	})
}

// verify stops the load. Each acknowledged record must exist once, at its expected offset.
func (l *load) verify() {
	l.awaitWrites()
	l.stop()
	if len(l.clusterIDs) != 1 {
		l.t.Errorf("got cluster IDs %v, want one", l.clusterIDs)
	}
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	client, acked := l.newClient(kgo.ConsumeTopics("load")), l.acked.Load()
	for missing := acked; missing > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			l.t.Fatalf("%d of %d acknowledged records are missing: %v", missing, acked, err)
		}
		for _, record := range fetches.Records() {
			want := record.Offset*partitions + int64(record.Partition)
			if string(record.Value) != strconv.FormatInt(want, 10) {
				l.t.Fatalf("got record %s, want %d", record.Value, want)
			}
			if want < acked {
				missing--
			}
		}
	}
	l.t.Logf("verified %d acknowledged records", acked)
}
