//go:build diagnosis

package cli

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	ledgerAdmin    = "admin"
	ledgerMonitor  = "prometheus" // has only the permission of the monitoring guide
	ledgerPassword = "secret"

	ledgerRetention = 3650 * 24 * time.Hour // retains the old timestamps
)

// ledger is a cluster, and the test's own account of everything that clients have done in it.
type ledger struct {
	t         *testing.T
	random    *rand.Rand
	cluster   *cluster.Cluster
	committer *kgo.Client

	// A client holds operations for reading from a request until it has entered the result.
	operations sync.RWMutex
	background sync.WaitGroup

	mu      sync.Mutex // guards the data that background clients enter, and the results of checks
	topics  map[string]*topicLog
	groups  map[string]*groupLog
	clients map[string]*meteredClient

	began    time.Time
	started  map[int32]period // latest start of each node
	restarts int
	stopped  int32 // 0 while all nodes run

	strayFetch period // the only fetch of deleted offsets

	// delay is the longest time that a command has needed without an outage. It stands for the
	// lateness of the nodes' timers, so that a busy machine widens the bounds.
	delay time.Duration

	stage   string
	checked int      // number of figures
	unknown []string // figures of the latest round
}

// startLedger starts three nodes as processes, because a crash must lose their memory.
func startLedger(t *testing.T, seed uint64) *ledger {
	l := &ledger{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), began: time.Now(), started: map[int32]period{},
		topics: map[string]*topicLog{}, groups: map[string]*groupLog{}, clients: map[string]*meteredClient{},
	}

	milliseconds := func(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
	options := []cluster.Option{
		cluster.TolerateStalls(),
		cluster.WithCredentials(kgo.SASL(plain.Auth{User: ledgerAdmin, Pass: ledgerPassword}.AsMechanism())),
	}
	for name, value := range map[string]string{
		"authorizer.class.name":   "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":             "User:" + ledgerAdmin,
		"sasl.enabled.mechanisms": "PLAIN",
		"sasl.jaas.config": fmt.Sprintf(`org.apache.kafka.common.security.plain.PlainLoginModule required `+
			`user_%s=%[3]q user_%[2]s=%[3]q;`, ledgerAdmin, ledgerMonitor, ledgerPassword),

		"log.retention.ms":           milliseconds(ledgerRetention),
		"log.cleaner.backoff.ms":     "500",
		"transaction.max.timeout.ms": milliseconds(ledgerTransactionTimeout),

		"group.streams.initial.rebalance.delay.ms":     "0",
		"share.coordinator.state.topic.num.partitions": "1",
		"transaction.state.log.num.partitions":         "1",
	} {
		options = append(options, cluster.Set(name, value))
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		options = append(options, cluster.Set("group."+kind+".session.timeout.ms", milliseconds(ledgerSessionTimeout)),
			cluster.Set("group."+kind+".max.session.timeout.ms", milliseconds(ledgerSessionTimeout)))
	}

	l.cluster = cluster.New(t, 3, options...)
	for _, n := range l.cluster.Nodes {
		n.Args("--listeners=SASL_PLAINTEXT://"+n.Addr(), "--advertised.listeners=SASL_PLAINTEXT://"+n.Addr())
		n.Start()
	}
	l.cluster.WaitReady()
	for _, n := range l.cluster.Nodes {
		l.started[n.ID] = periodSince(l.began)
	}

	l.committer = l.cluster.Client()
	l.observe(ledgerAdmin, "acl create --allow "+ledgerMonitor+" --operation describe --cluster")
	return l
}

func (l *ledger) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *ledger) record(enter func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	enter()
}

// repeat calls step in the background until the test ends.
func (l *ledger) repeat(interval time.Duration, step func(context.Context)) {
	ctx := l.t.Context()
	l.t.Cleanup(l.background.Wait)
	l.background.Go(func() {
		for ticks := time.Tick(interval); ctx.Err() == nil; {
			step(ctx)
			select {
			case <-ticks:
			case <-ctx.Done():
			}
		}
	})
}

// pause waits for a period of the nodes that no request reveals, or spaces expensive polls.
func (l *ledger) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-l.t.Context().Done():
	}
}

// stop ends a node with Node.Kill or Node.Stop.
func (l *ledger) stop(id int32, stop func(*cluster.Node)) {
	l.stopped = id
	stop(l.cluster.Node(id))
}

// restart starts the stopped node, and waits until it is in sync.
func (l *ledger) restart() {
	begin := time.Now()
	l.cluster.Node(l.stopped).Restart()
	l.record(func() { l.started[l.stopped] = periodSince(begin) })
	l.restarts++
	l.stopped = 0

	for name := range l.topics {
		l.cluster.WaitInSync(name)
	}
}

// postdateArrivals edits the saved times of the stopped node as if its clock had been an hour ahead.
func (l *ledger) postdateArrivals() {
	var saved struct {
		ClusterID string
		Logs      map[uint64]lag.Arrivals
		Topics    []traffic.Activity
		Since     time.Time
	}
	path := filepath.Join(l.cluster.Node(l.stopped).Data(), "arrival-times")
	data, err := os.ReadFile(path)
	l.must(err)
	l.must(gob.NewDecoder(bytes.NewReader(data)).Decode(&saved))

	for _, spans := range saved.Logs {
		for i := range spans {
			spans[i].First += time.Hour.Milliseconds()
			spans[i].Last += time.Hour.Milliseconds()
		}
	}

	var edited bytes.Buffer
	l.must(gob.NewEncoder(&edited).Encode(saved))
	l.must(os.WriteFile(path, edited.Bytes(), 0o600))
}

// arrivalDelay returns the time that the nodes may take to note a write.
func (l *ledger) arrivalDelay() time.Duration { return time.Second + l.delay }

// checkAll compares every command with the ledger, and leaves the unknown figures in l.unknown.
func (l *ledger) checkAll(stage string) {
	l.stage = stage
	l.unknown = nil

	checks := []func(){l.checkTopicList, l.checkTopicDescribe, l.checkGroupDescribe}
	for _, name := range slices.Sorted(maps.Keys(l.groups)) {
		checks = append(checks, func() { l.checkExplainLag(l.groups[name], 0) })
	}
	for _, check := range checks {
		check()
	}
	l.t.Logf("%s, after %s: %d figures checked so far, %d unknown, delay %s", stage,
		time.Since(l.began).Round(time.Second), l.checked, len(l.unknown), l.delay.Round(time.Millisecond))
}

// addMissing counts the topics or groups that a command has omitted as unknown.
func (l *ledger) addMissing(command string, names []string) {
	for _, name := range names {
		l.unknown = append(l.unknown, command+": "+name)
	}
}

// await polls like polltest.Eventually, but lets the test continue to its remaining checks. A test
// that has already failed waits only for the periods of an idle machine.
func (l *ledger) await(description string, check func(context.Context) error) {
	timeout := polltest.HangTimeout
	if l.t.Failed() {
		timeout = 40 * time.Second
	}
	if err := polltest.Poll(timeout, check); err != nil {
		l.t.Errorf("%s: %v", description, err)
	}
}
