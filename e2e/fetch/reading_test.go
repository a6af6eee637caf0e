package fetch

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

const (
	topic      = "t"
	partitions = 4
	readers    = 12
	patience   = 5 * time.Minute
)

// stage is a cluster, its records and who reads them.
type stage struct {
	*truth
	t       *testing.T
	cluster *troupetest.Cluster
	client  *kgo.Client
	admin   *kadm.Client
	random  *rand.Rand
	written atomic.Uint64
	ended   sync.WaitGroup
}

// secret returns the settings of a listener with TLS.
func secret(t *testing.T) troupetest.Option {
	t.Helper()
	authority, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	certificate, key, err := authority.Issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "broker.pem")
	if err := os.WriteFile(file, append(key, certificate...), 0o600); err != nil {
		t.Fatal(err)
	}
	return troupetest.Setting("ssl.keystore.location", file)
}

func open(t *testing.T) *stage {
	t.Helper()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	s := &stage{truth: newTruth(partitions), t: t, random: rand.New(rand.NewPCG(seed, 0))}
	s.cluster = troupetest.Start(t, troupetest.Nodes(3), troupetest.OnDisk(), troupetest.Listener("SSL"), secret(t))
	s.client = s.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(900<<10))
	s.admin = kadm.NewClient(s.client)
	if _, err := s.admin.CreateTopic(t.Context(), partitions, 2, nil, topic); err != nil {
		t.Fatal(err)
	}
	name := held
	quota := kadm.AlterClientQuotaEntry{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 64 << 20}},
	}
	if _, err := s.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{quota}); err != nil {
		t.Fatal(err)
	}
	return s
}

// sizes are those of values: small ones lie in the store's tree, large ones are read into memory
// that is used again.
var sizes = []int{least, 500, 5 << 10, 40 << 10, 300 << 10, 800 << 10}

// write writes a few records at a time until the context ends.
func (s *stage) write(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		size := sizes[random.IntN(len(sizes))]
		var some []*kgo.Record
		for range 1 + random.IntN(1+(1<<20)/(size+10_000)) {
			p := random.Int32N(partitions)
			some = append(some, &kgo.Record{Topic: topic, Partition: p, Value: value(s.written.Add(1), p, size)})
		}
		_ = s.client.ProduceSync(ctx, some...) // whoever leads may be down
	}
}

// reading has writers and readers at work until the test ends it.
func (s *stage) begin(ctx context.Context) {
	described, err := s.admin.ListTopics(ctx, topic)
	if err != nil {
		s.t.Fatal(err)
	}
	for range 2 {
		random := rand.New(rand.NewPCG(s.random.Uint64(), 0))
		s.ended.Go(func() { s.write(ctx, random) })
	}
	for range readers {
		r := &reader{
			truth: s.truth, topic: topic, id: described[topic].ID, plain: s.cluster.Addresses(), secret: s.cluster.ListenerAddresses("SSL"),
			random: rand.New(rand.NewPCG(s.random.Uint64(), 0)),
		}
		s.ended.Go(func() { r.run(ctx) })
	}
}

// await waits until more answers were looked at, and fails the test if one was wrong.
func (s *stage) await(more int) {
	s.t.Helper()
	before, _ := s.told()
	for end := time.Now().Add(patience); ; <-time.After(5 * time.Millisecond) {
		answers, wrong := s.told()
		for i, err := range wrong {
			if i < 10 {
				s.t.Error(err)
			}
		}
		switch {
		case len(wrong) > 0:
			s.t.FailNow()
		case answers >= before+more:
			return
		case time.Now().After(end):
			s.t.Fatalf("%d answers came, and %d were to come", answers-before, more)
		}
	}
}

// trim has a log begin later.
func (s *stage) trim() {
	p := s.random.Int32N(partitions)
	start, end := s.reach(p)
	to := make(kadm.Offsets)
	to.Add(kadm.Offset{Topic: topic, Partition: p, At: start + (end-start)/2})
	_, _ = s.admin.DeleteRecords(s.t.Context(), to) // it may have no leader now
}

// move has a partition have its replicas elsewhere.
func (s *stage) move() {
	at := s.random.Perm(3)[:2]
	request := make(kadm.AlterPartitionAssignmentsReq)
	request.Assign(topic, s.random.Int32N(partitions), []int32{int32(at[0] + 1), int32(at[1] + 1)})
	_, _ = s.admin.AlterPartitionAssignments(s.t.Context(), request) // one may be under way
}

func (s *stage) restart() { s.cluster.Restart(1 + s.random.IntN(3)) }

// TestConsumersGetWhatWasWritten: whatever consumers do, and whatever happens to the logs that they
// read meanwhile, each byte that they get is the one that was written there.
func TestConsumersGetWhatWasWritten(t *testing.T) {
	longtest.Require(t)
	s := open(t)
	rounds, answers := 1, 100
	if os.Getenv("E2E_LONG") != "" {
		rounds, answers = 20, 300
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.begin(ctx)
	for range rounds {
		for _, trouble := range []func(){s.trim, s.move, s.restart, s.trim, s.move} {
			s.await(answers)
			trouble()
		}
	}
	s.await(answers)
	cancel()
	s.ended.Wait()
	t.Logf("%d records were written", s.written.Load())
}
