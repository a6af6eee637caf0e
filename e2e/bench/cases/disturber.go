package cases

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// target is the cluster that disturbing clients connect to.
type target struct {
	seeds  []string
	topic  string // for what they write
	dir    string // on the nodes' disk
	trusts *tls.Config
}

// producer is a client that writes to the topic, uncompressed.
func (t target) producer(to kgo.Partitioner, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(more, kgo.SeedBrokers(t.seeds...), kgo.DialTLSConfig(t.trusts), kgo.DefaultProduceTopic(t.topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(to))...)
}

// ledBy returns the partitions of the topic that so many of its leaders lead, one at least.
func (t target) ledBy(ctx context.Context, c *kgo.Client, nodes int) ([]int32, error) {
	topics, err := kadm.NewClient(c).ListTopics(ctx, t.topic)
	if err = errors.Join(err, topics.Error()); err != nil {
		return nil, err
	}
	var chosen []int32
	leaders := map[int32]bool{}
	for _, p := range topics[t.topic].Partitions.Sorted() {
		if p.Leader >= 0 && (leaders[p.Leader] || len(leaders) < nodes) {
			leaders[p.Leader], chosen = true, append(chosen, p.Partition)
		}
	}
	if len(leaders) < nodes {
		return nil, fmt.Errorf("%d nodes are to be flooded, and %d lead partitions of %s: give it more", nodes, len(leaders), t.topic)
	}
	return chosen, nil
}

const disturbName = "disturb"

// DisturbCommand is the process of clients that disturb others: it says when it counts, and how
// much it did once its standard input has ended. DoorsCommand starts it.
func DisturbCommand() *cobra.Command {
	var t target
	var authority string
	c := &cobra.Command{Use: disturbName + " NAME", Hidden: true, Args: cobra.ExactArgs(1), SilenceUsage: true, RunE: func(c *cobra.Command, args []string) error {
		at := slices.IndexFunc(disturbances, func(d disturbance) bool { return d.name == args[0] && d.do != nil })
		if at < 0 {
			return fmt.Errorf("nothing disturbs by the name %q", args[0])
		}
		pem, err := os.ReadFile(authority)
		if err != nil {
			return err
		}
		t.trusts = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
		t.trusts.RootCAs.AppendCertsFromPEM(pem)
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		go func() {
			defer cancel()
			_, _ = io.Copy(io.Discard, c.InOrStdin()) // until whoever measures has what it wants, or is gone
		}()
		what, err := disturbances[at].do(ctx, t, func() { fmt.Fprintln(c.OutOrStdout(), "begun") })
		if err == nil {
			fmt.Fprintln(c.OutOrStdout(), what)
		}
		return err
	}}
	c.Flags().StringSliceVar(&t.seeds, "seeds", nil, "addresses of brokers")
	c.Flags().StringVar(&t.topic, "topic", "", "where to write")
	c.Flags().StringVar(&t.dir, "dir", "", "a directory on the disk of the nodes")
	c.Flags().StringVar(&authority, "authority", "", "the file of the authority that the brokers' certificates are from")
	return c
}

// handshakesPerMinute is how many clients of a crowd come.
const handshakesPerMinute = 5000

// crowd are clients who connect by TLS, each with a handshake of its own, and go again.
func crowd(ctx context.Context, t target, counts func()) (string, error) {
	const apart = time.Minute / handshakesPerMinute
	var all sync.WaitGroup
	var first measure.FirstError
	begin, came := time.Now(), 0
	counts()
	// Not measure.Pace: it sleeps in the kernel to be punctual, which keeps Go's monitor busy.
	for ticks := time.Tick(apart); ctx.Err() == nil; <-ticks {
		for ; came < int(time.Since(begin)/apart); came++ {
			to := t.seeds[came%len(t.seeds)]
			all.Go(func() { first.Set(t.visit(context.WithoutCancel(ctx), to)) })
		}
	}
	all.Wait()
	rate := float64(came) / time.Since(begin).Minutes()
	if rate < 0.9*handshakesPerMinute {
		first.Set(fmt.Errorf("%.0f of %d clients came in a minute: is the machine busy?", rate, handshakesPerMinute))
	}
	return fmt.Sprintf("%.0f handshakes a minute", rate), first.Get()
}

// visit is a handshake and nothing else.
func (t target) visit(ctx context.Context, to string) error {
	c, err := (&tls.Dialer{Config: t.trusts}).DialContext(ctx, "tcp", to)
	if err == nil {
		_ = c.Close() // it has said nothing
	}
	return err
}

// greedyRate is how many bytes a second the greedy tenant may write to a node.
const greedyRate = 1 << 20

// greedySpan is how long a run beside the greedy tenant lasts at least. It sends a node some 5 MB
// at once and is then silent for as many seconds: a shorter run may see nothing of it. One that
// floods a single node has a third of the bursts, and so runs that are three times as long.
const greedySpan = 10 * time.Second

// silenced watches a client that is to be held back by some nodes.
type silenced struct {
	nodes int
	all   func() // called once all have told it to be silent: it has used up what it had saved

	mu    sync.Mutex
	by    map[int32]bool
	since time.Time // when all had; zero before
	sent  int       // bytes of requests to write that were answered since
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (s *silenced) OnBrokerThrottle(node kgo.BrokerMetadata, _ time.Duration, _ bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by[node.NodeID] = true; len(s.by) == s.nodes && s.since.IsZero() {
		s.since = time.Now()
		s.all()
	}
}

// OnBrokerE2E implements kgo.HookBrokerE2E. It is called before the silence in an answer is told.
func (s *silenced) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key == kmsg.Produce.Int16() && e.Err() == nil && !s.since.IsZero() {
		s.sent += e.BytesWritten
	}
}

// told tells how much the client got through, or why others cannot have been measured beside it.
func (s *silenced) told() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since.IsZero() {
		return "", errors.New("the tenant was not held back by all nodes that it floods")
	}
	rate, may := float64(s.sent)/measure.MiB/time.Since(s.since).Seconds(), float64(s.nodes*greedyRate)/measure.MiB
	if rate < may*2/3 {
		return "", fmt.Errorf("the tenant wrote %.1f MiB/s of the %.0f that it may, too little to judge by: is the machine busy?", rate, may)
	}
	return fmt.Sprintf("%.1f MiB/s of a tenant that may write %.0f and wants more", rate, may), nil
}

// greedAtOne floods one node, and greedAtAll every node. A quota is a node's, so the second may
// write as many times more as there are nodes.
func greedAtOne(ctx context.Context, t target, counts func()) (string, error) {
	return greed(ctx, t, 1, counts)
}

func greedAtAll(ctx context.Context, t target, counts func()) (string, error) {
	return greed(ctx, t, len(t.seeds), counts)
}

// greed is a client that writes all it can to the partitions that so many nodes lead, in turn, and
// may write little. It counts from when its quota holds it back on each of them.
func greed(ctx context.Context, t target, nodes int, counts func()) (string, error) {
	id := "greedy-" + rand.Text() // the one of the run before may owe still
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	unheld := time.AfterFunc(time.Minute, giveUp) // or it would fill the disk
	hook := &silenced{nodes: nodes, all: func() { unheld.Stop(); counts() }, by: map[int32]bool{}}
	// With the usual ten seconds it gives up a request that a silent connection does not take yet,
	// and sends it again by a new one.
	client, err := t.producer(kgo.ManualPartitioner(), kgo.ClientID(id), kgo.WithHooks(hook), kgo.RequestTimeoutOverhead(time.Minute))
	if err != nil {
		return "", err
	}
	defer client.Close()
	flooded, err := t.ledBy(ctx, client, nodes)
	if err = errors.Join(err, holdBack(ctx, client, id, greedyRate)); err != nil {
		return "", err
	}
	value := make([]byte, 1<<10)
	_, _ = rand.Read(value) // never fails
	var first measure.FirstError
	for n := 0; ctx.Err() == nil; n++ {
		client.Produce(ctx, &kgo.Record{Value: value, Partition: flooded[n%len(flooded)]}, func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				first.Set(err)
			}
		})
	}
	what, err := hook.told()
	return what, errors.Join(err, first.Get(), seeThrough(client, id))
}

// seeThrough waits for what a client has sent ahead. Nodes would else write that while others are
// measured as if they were alone. At its quota that would take longer than the run did; with much
// more it would be a flood, of which the next run might see something.
func seeThrough(client *kgo.Client, id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(holdBack(ctx, client, id, 2*greedyRate), client.AbortBufferedRecords(ctx))
}

// holdBack gives a client a quota of so many bytes a second.
func holdBack(ctx context.Context, c *kgo.Client, id string, rate float64) error {
	name := id
	set, err := kadm.NewClient(c).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}},
	}})
	if err == nil {
		err = set[0].Err
	}
	return err
}
