package messaging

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
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	fetchTopic      = "t"
	fetchPartitions = 4
	fetchReaders    = 12
)

// fetchFixture holds a cluster, its clients and the response verifier.
type fetchFixture struct {
	*fetchVerifier
	t       *testing.T
	cluster *troupetest.Cluster
	client  *kgo.Client
	admin   *kadm.Client
	random  *rand.Rand
	written atomic.Uint64
	workers sync.WaitGroup
}

// tlsKeystoreOption creates a broker certificate and returns the option that configures it.
func tlsKeystoreOption(t *testing.T) troupetest.Option {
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

func newFetchFixture(t *testing.T, seed uint64) *fetchFixture {
	t.Helper()
	s := &fetchFixture{fetchVerifier: newFetchVerifier(fetchPartitions), t: t, random: rand.New(rand.NewPCG(seed, 0))}
	s.cluster = inprocess.Start(t, troupetest.Nodes(3), troupetest.OnDisk(), troupetest.Listener("SSL"),
		tlsKeystoreOption(t), troupetest.Setting("replication.factor.raise.enable", "false"))
	s.client = s.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(900<<10))
	s.admin = kadm.NewClient(s.client)
	if _, err := s.admin.CreateTopic(t.Context(), fetchPartitions, 2, nil, fetchTopic); err != nil {
		t.Fatal(err)
	}
	name := throttledClientID
	quota := kadm.AlterClientQuotaEntry{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 64 << 20}},
	}
	if _, err := s.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{quota}); err != nil {
		t.Fatal(err)
	}
	inprocess.AwaitMetadata(t, s.cluster)
	return s
}

// valueSizes covers small values and large values, which are
// read into reused buffers.
var valueSizes = []int{minValueBytes, 500, 5 << 10, 40 << 10, 300 << 10, 800 << 10}

// produceLoop produces batches of random size until ctx is done.
func (f *fetchFixture) produceLoop(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		size := valueSizes[random.IntN(len(valueSizes))]
		var records []*kgo.Record
		for range 1 + random.IntN(1+(1<<20)/(size+10_000)) {
			p := random.Int32N(fetchPartitions)
			records = append(records, &kgo.Record{
				Topic: fetchTopic, Partition: p, Value: recordValue(f.written.Add(1), p, size),
			})
		}
		_ = f.client.ProduceSync(ctx, records...) // The leader may be down.
	}
}

// startClients starts producers and readers that run until ctx is done.
func (f *fetchFixture) startClients(ctx context.Context) {
	described, err := f.admin.ListTopics(ctx, fetchTopic)
	if err != nil {
		f.t.Fatal(err)
	}
	for range 2 {
		random := rand.New(rand.NewPCG(f.random.Uint64(), 0))
		f.workers.Go(func() { f.produceLoop(ctx, random) })
	}
	for range fetchReaders {
		r := &fetchReader{
			fetchVerifier:  f.fetchVerifier,
			topic:          fetchTopic,
			id:             described[fetchTopic].ID,
			plaintextAddrs: f.cluster.Addresses(),
			tlsAddrs:       f.cluster.ListenerAddresses("SSL"),
			random:         rand.New(rand.NewPCG(f.random.Uint64(), 0)),
		}
		f.workers.Go(func() { r.run(ctx) })
	}
}

// awaitResponses waits for more verified responses and fails the test on any verification error.
func (f *fetchFixture) awaitResponses(more int) {
	f.t.Helper()
	before, _ := f.results()
	for end := polltest.Deadline(); ; <-time.After(5 * time.Millisecond) {
		responses, errs := f.results()
		for i, err := range errs {
			if i < 10 {
				f.t.Error(err)
			}
		}
		switch {
		case len(errs) > 0:
			f.t.FailNow()
		case responses >= before+more:
			return
		case time.Now().After(end):
			f.t.Fatalf("got %d responses, want %d", responses-before, more)
		}
	}
}

// trimRandomPartition deletes the first half of a random partition's records.
func (f *fetchFixture) trimRandomPartition() {
	p := f.random.Int32N(fetchPartitions)
	start, end := f.bounds(p)
	to := make(kadm.Offsets)
	to.Add(kadm.Offset{Topic: fetchTopic, Partition: p, At: start + (end-start)/2})
	_, _ = f.admin.DeleteRecords(f.t.Context(), to) // The partition may be leaderless.
}

// reassignRandomPartition assigns a random partition to two random nodes.
func (f *fetchFixture) reassignRandomPartition() {
	at := f.random.Perm(3)[:2]
	request := make(kadm.AlterPartitionAssignmentsReq)
	request.Assign(fetchTopic, f.random.Int32N(fetchPartitions), []int32{int32(at[0] + 1), int32(at[1] + 1)})
	// A reassignment may already be in progress.
	_, _ = f.admin.AlterPartitionAssignments(f.t.Context(), request)
}

func (f *fetchFixture) restartRandomNode() { f.cluster.Restart(1 + f.random.IntN(3)) }

// Every fetched byte must match the produced data, regardless of consumer behavior, trimming,
// reassignment and restarts.
func TestFetchReturnsProducedBytes(t *testing.T) {
	longtest.Require(t)
	s := newFetchFixture(t, longtest.Seed(t))
	rounds, responses := 1, 100
	if os.Getenv("E2E_LONG") != "" {
		rounds, responses = 20, 300
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.startClients(ctx)
	for range rounds {
		for _, disrupt := range []func(){
			s.trimRandomPartition, s.reassignRandomPartition, s.restartRandomNode, s.trimRandomPartition,
			s.reassignRandomPartition,
		} {
			s.awaitResponses(responses)
			disrupt()
		}
	}
	s.awaitResponses(responses)
	cancel()
	s.workers.Wait()
	t.Logf("%d records were written", s.written.Load())
}
