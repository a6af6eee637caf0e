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

// targetCluster describes the cluster that an interference workload uses.
type targetCluster struct {
	seeds     []string
	topic     string // topic to produce to
	dir       string // directory on the same disk as the nodes' data
	tlsConfig *tls.Config
}

// newProducer returns a client that produces uncompressed records to the topic.
func (t targetCluster) newProducer(to kgo.Partitioner, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(more, kgo.SeedBrokers(t.seeds...), kgo.DialTLSConfig(t.tlsConfig),
		kgo.DefaultProduceTopic(t.topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(to))...)
}

// partitionsOnLeaders selects the given number of leader nodes and returns their partitions.
func (t targetCluster) partitionsOnLeaders(ctx context.Context, c *kgo.Client, nodes int) ([]int32, error) {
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
		return nil, fmt.Errorf("need %d leader nodes, but only %d lead partitions of %s: increase --partitions",
			nodes, len(leaders), t.topic)
	}
	return chosen, nil
}

const interfereCommandName = "interfere"

// InterfereCommand returns the hidden child command that SecurityCommand uses to generate load. It
// prints one line when the load is established and a summary after stdin closes.
func InterfereCommand() *cobra.Command {
	var t targetCluster
	var authority string
	c := &cobra.Command{
		Use:          interfereCommandName + " NAME",
		Hidden:       true,
		Args:         cobra.ExactArgs(1),
		SilenceUsage: true,
		RunE: func(c *cobra.Command, args []string) error {
			at := slices.IndexFunc(interferences, func(d interference) bool {
				return d.name == args[0] && d.run != nil
			})
			if at < 0 {
				return fmt.Errorf("unknown interference workload %q", args[0])
			}
			pem, err := os.ReadFile(authority)
			if err != nil {
				return err
			}
			t.tlsConfig = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
			t.tlsConfig.RootCAs.AppendCertsFromPEM(pem)
			ctx, cancel := context.WithCancel(c.Context())
			defer cancel()
			go func() {
				defer cancel()
				_, _ = io.Copy(io.Discard, c.InOrStdin()) // wait for the parent to finish or exit
			}()
			summary, err := interferences[at].run(ctx, t, func() { fmt.Fprintln(c.OutOrStdout(), "begun") })
			if err == nil {
				fmt.Fprintln(c.OutOrStdout(), summary)
			}
			return err
		},
	}
	c.Flags().StringSliceVar(&t.seeds, "seeds", nil, "addresses of brokers")
	c.Flags().StringVar(&t.topic, "topic", "", "topic to produce to")
	c.Flags().StringVar(&t.dir, "dir", "", "a directory on the disk of the nodes")
	c.Flags().StringVar(&authority, "authority", "", "CA certificate file for verifying brokers")
	return c
}

// handshakesPerMinute is the connection rate of the handshake workload.
const handshakesPerMinute = 5000

// runHandshakes opens and closes TLS connections at a fixed rate, each with a full handshake.
func runHandshakes(ctx context.Context, t targetCluster, onStarted func()) (string, error) {
	const interval = time.Minute / handshakesPerMinute
	var all sync.WaitGroup
	var first measure.FirstError
	begin, started := time.Now(), 0
	onStarted()
	// Avoid measure.Pace: its precise kernel sleeps increase the Go runtime monitor's CPU use.
	for ticks := time.Tick(interval); ctx.Err() == nil; <-ticks {
		for ; started < int(time.Since(begin)/interval); started++ {
			to := t.seeds[started%len(t.seeds)]
			all.Go(func() { first.Set(t.handshake(context.WithoutCancel(ctx), to)) })
		}
	}
	all.Wait()
	rate := float64(started) / time.Since(begin).Minutes()
	if rate < 0.9*handshakesPerMinute {
		first.Set(fmt.Errorf("achieved only %.0f of %d handshakes per minute; the machine may be overloaded",
			rate, handshakesPerMinute))
	}
	return fmt.Sprintf("%.0f handshakes per minute", rate), first.Get()
}

// handshake completes a TLS handshake and closes the connection.
func (t targetCluster) handshake(ctx context.Context, to string) error {
	c, err := (&tls.Dialer{Config: t.tlsConfig}).DialContext(ctx, "tcp", to)
	if err == nil {
		_ = c.Close() // no data was sent
	}
	return err
}

// tenantQuota is the throttled tenant's produce quota per node, in bytes per second.
const tenantQuota = 1 << 20

// minTenantDuration is the minimum run time with the throttled tenant. The tenant sends each node a
// burst of about 5 MB and is then throttled for about 5 s, so a shorter run could miss it. The
// single-node variant has a third of the bursts and runs three times as long.
const minTenantDuration = 10 * time.Second

// throttleObserver measures a client's throughput after all target nodes have throttled it.
type throttleObserver struct {
	nodes          int
	onAllThrottled func() // called once when the burst allowance is exhausted on all nodes

	mu          sync.Mutex
	throttledBy map[int32]bool
	since       time.Time // time of onAllThrottled, or zero
	sent        int       // bytes of Produce requests completed after that time
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (s *throttleObserver) OnBrokerThrottle(node kgo.BrokerMetadata, _ time.Duration, _ bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.throttledBy[node.NodeID] = true; len(s.throttledBy) == s.nodes && s.since.IsZero() {
		s.since = time.Now()
		s.onAllThrottled()
	}
}

// OnBrokerE2E implements kgo.HookBrokerE2E. It runs before OnBrokerThrottle for the same response.
func (s *throttleObserver) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key == kmsg.Produce.Int16() && e.Err() == nil && !s.since.IsZero() {
		s.sent += e.BytesWritten
	}
}

// summarize describes the achieved throughput, or returns an error if the run is invalid.
func (s *throttleObserver) summarize() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since.IsZero() {
		return "", errors.New("tenant was not throttled by all target nodes")
	}
	rate, quota := float64(s.sent)/measure.MiB/time.Since(s.since).Seconds(), float64(s.nodes*tenantQuota)/measure.MiB
	if rate < quota*2/3 {
		return "", fmt.Errorf("tenant achieved only %.1f of its %.0f MiB/s quota; the machine may be overloaded",
			rate, quota)
	}
	return fmt.Sprintf("%.1f MiB/s from a tenant throttled to %.0f MiB/s", rate, quota), nil
}

// runTenantOnOneNode saturates the tenant's quota on one node. Quotas are per node, so
// runTenantOnAllNodes produces proportionally more.
func runTenantOnOneNode(ctx context.Context, t targetCluster, onStarted func()) (string, error) {
	return runThrottledTenant(ctx, t, 1, onStarted)
}

func runTenantOnAllNodes(ctx context.Context, t targetCluster, onStarted func()) (string, error) {
	return runThrottledTenant(ctx, t, len(t.seeds), onStarted)
}

// runThrottledTenant produces as fast as its quota allows to partitions on the given number of
// nodes. It calls onStarted once all of them throttle it.
func runThrottledTenant(ctx context.Context, t targetCluster, nodes int, onStarted func()) (string, error) {
	id := "greedy-" + rand.Text() // the previous run's ID may still be over quota
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(time.Minute, cancel) // an unthrottled tenant would fill the disk
	hook := &throttleObserver{
		nodes:          nodes,
		onAllThrottled: func() { watchdog.Stop(); onStarted() },
		throttledBy:    map[int32]bool{},
	}
	// With the default 10 s timeout, the client would resend throttled requests on a new
	// connection.
	client, err := t.newProducer(kgo.ManualPartitioner(), kgo.ClientID(id), kgo.WithHooks(hook),
		kgo.RequestTimeoutOverhead(time.Minute))
	if err != nil {
		return "", err
	}
	defer client.Close()
	partitions, err := t.partitionsOnLeaders(ctx, client, nodes)
	if err = errors.Join(err, setProduceQuota(ctx, client, id, tenantQuota)); err != nil {
		return "", err
	}
	value := make([]byte, 1<<10)
	_, _ = rand.Read(value) // never fails
	var first measure.FirstError
	for n := 0; ctx.Err() == nil; n++ {
		client.Produce(ctx, &kgo.Record{Value: value, Partition: partitions[n%len(partitions)]},
			func(_ *kgo.Record, err error) {
				if err != nil && ctx.Err() == nil {
					first.Set(err)
				}
			})
	}
	summary, err := hook.summarize()
	return summary, errors.Join(err, first.Get(), drainTenant(client, id))
}

// drainTenant waits for in-flight requests so that they do not affect the next baseline. It doubles
// the quota: draining at the original rate is too slow, and a much higher rate could affect the
// next run.
func drainTenant(client *kgo.Client, id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(setProduceQuota(ctx, client, id, 2*tenantQuota), client.AbortBufferedRecords(ctx))
}

// setProduceQuota sets a client ID's producer_byte_rate, in bytes per second.
func setProduceQuota(ctx context.Context, c *kgo.Client, id string, rate float64) error {
	name := id
	set, err := kadm.NewClient(c).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}},
	}})
	if err == nil {
		err = set[0].Err
	}
	return err
}
