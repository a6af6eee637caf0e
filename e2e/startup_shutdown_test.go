package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// These tests run the binary as a first-time user would.

// process is a running troupe binary with captured output.
type process struct {
	t    *testing.T
	cmd  *exec.Cmd
	done chan error
	mu   sync.Mutex
	out  bytes.Buffer
}

func (p *process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(b)
}

func (p *process) output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.String()
}

func startProcess(t *testing.T, dir string, args ...string) *process {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(bin, args...)
	if args[0] == "server" && !polltest.ChecksLatency() {
		// With the default timeout, a stall during shutdown would change the exit code.
		cmd.Env = append(os.Environ(), "TROUPE_SHUTDOWN_TIMEOUT="+polltest.HangTimeout.String())
	}
	return startCommand(t, dir, cmd)
}

// startCommand is like startProcess for any program.
func startCommand(t *testing.T, dir string, cmd *exec.Cmd) *process {
	t.Helper()
	r := &process{t: t, cmd: cmd, done: make(chan error, 1)}
	r.cmd.Dir, r.cmd.Stdout, r.cmd.Stderr = dir, r, r
	// The result must not depend on the free space of this machine's disk.
	r.cmd.Env = append(r.cmd.Environ(), "TROUPE_DISK_FREE_MIN_PERCENT=0", "TROUPE_DISK_FREE_MIN_BYTES=0")
	r.cmd.Env = append(r.cmd.Env, cluster.SkipBootstrapWait)
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}

	go func() { r.done <- r.cmd.Wait() }()
	t.Cleanup(func() {
		r.cmd.Process.Kill()
		if t.Failed() {
			t.Logf("output of %v:\n%s", cmd.Args[1:], r.output())
		}
	})
	return r
}

func (p *process) waitOutput(text string) {
	p.t.Helper()
	p.waitOutputWithin(text, polltest.HangTimeout)
}

func (p *process) waitOutputWithin(text string, limit time.Duration) {
	p.t.Helper()
	polltest.Within(p.t, limit, fmt.Sprintf("output contains %q", text), func(context.Context) error {
		if out := p.output(); !strings.Contains(out, text) {
			return fmt.Errorf("got output:\n%s", out)
		}
		return nil
	})
}

// waitExit waits for the process to exit and checks its exit code.
func (p *process) waitExit(want int) {
	p.t.Helper()
	p.waitExitWithin(polltest.HangTimeout, want)
}

func (p *process) waitExitWithin(limit time.Duration, want int) {
	p.t.Helper()
	select {
	case <-p.done:
		if code := p.cmd.ProcessState.ExitCode(); code != want {
			p.t.Errorf("got exit code %d, want %d; output:\n%s", code, want, p.output())
		}
	case <-time.After(limit):
		p.t.Fatalf("process still running after %s; output:\n%s", limit, p.output())
	}
}

// signal sends s to a node of the development cluster.
func (p *process) signal(node int, s syscall.Signal) {
	p.t.Helper()
	if err := syscall.Kill(p.nodePID(node), s); err != nil {
		p.t.Fatal(err)
	}
}

// nodePID parses a node's process ID from the startup banner.
func (p *process) nodePID(node int) (pid int) {
	p.t.Helper()
	found := regexp.MustCompile(fmt.Sprintf(`node %d: .* process (\d+)`, node)).FindStringSubmatch(p.output())
	if found == nil {
		p.t.Fatalf("output lacks the PID of node %d:\n%s", node, p.output())
	}

	pid, err := strconv.Atoi(found[1])
	if err != nil {
		p.t.Fatal(err)
	}
	return pid
}

// waitReady waits for readiness of the node with the given Kafka port.
func waitReady(t *testing.T, port int) {
	t.Helper()
	polltest.Eventually(t, "node is ready", func(context.Context) error {
		resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/readyz", port+2))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("got status %s, want 200", resp.Status)
		}
		return nil
	})
}

func newClient(t *testing.T, port int, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	seed := fmt.Sprintf("127.0.0.1:%d", port)
	return clienttest.New(t, []string{seed}, append(options, kgo.AllowAutoTopicCreation())...)
}

// produceAt produces records with a temporary client. A long-lived client would recreate the topic
// later.
func produceAt(t *testing.T, port int, records []*kgo.Record) {
	t.Helper()
	cl := newClient(t, port)
	defer cl.Close()
	produce(t, cl, records...)
}

// consumeValues returns the first n values in a topic.
func consumeValues(t *testing.T, port int, topic string, n int) (got []string) {
	t.Helper()
	cl := newClient(t, port, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx := polltest.Context(t)
	for len(got) < n && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	return got
}

// By default, troupe server runs a single node in ./data on port 9092, creates topics automatically
// and persists data. A new node rejects an unauthenticated external listener. A node with existing
// data allows it, so that an upgrade does not lock out clients.
func TestStandaloneServer(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	if err := checkPortsFree(9092, 9093, 9094, 9095); err != nil {
		t.Skip(err)
	}

	dir := t.TempDir()
	const exitInvalidConfig = 78
	insecure := startProcess(t, dir, "server")
	insecure.waitExit(exitInvalidConfig)
	insecure.waitOutput("security.insecure: true")

	// A local listener creates the data, with which the default listener is allowed.
	allValues := []string{"0-0", "0-1", "1-0", "1-1"}
	for round, args := range [][]string{{"server", "--listeners=PLAINTEXT://localhost:9092"}, {"server"}} {
		r := startProcess(t, dir, args...)
		records, _ := numberedRecords("greetings", 0, fmt.Sprint(round), 2)
		produceAt(t, 9092, records)

		want := allValues[:2*(round+1)]
		if got := consumeValues(t, 9092, "greetings", len(want)); !slices.Equal(got, want) {
			t.Errorf("round %d: got values %q, want %q", round, got, want)
		}

		r.cmd.Process.Signal(syscall.SIGTERM)
		r.waitExit(0)
	}

	if _, err := os.Stat(filepath.Join(dir, "data")); err != nil {
		t.Errorf("default data directory: %v", err)
	}
}

// The first signal starts a graceful shutdown, which an unresponsive OTLP collector blocks. The
// second signal forces an immediate exit.
func TestSecondSignalForcesExit(t *testing.T) {
	t.Parallel()

	collector, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer collector.Close()
	base := cluster.FreeRange(t, 4)

	// The collector delays the exit by only two seconds, which a stalled test can miss.
	polltest.Eventually(t, "the second signal interrupts a shutdown", func(context.Context) error {
		r := startProcess(t, t.TempDir(), "server", fmt.Sprintf("--listeners=PLAINTEXT://127.0.0.1:%d", base),
			"--shutdown.timeout=10m",
			"--otlp.endpoint=http://"+collector.Addr().String(), "--otlp.protocol=http", "--otlp.metrics.interval=10m")
		waitReady(t, base)
		r.cmd.Process.Signal(syscall.SIGTERM)
		r.waitOutput("leadership drain finished")

		r.cmd.Process.Signal(syscall.SIGTERM)
		if polltest.Receive(t, "the node exits", r.done) == nil {
			return fmt.Errorf("the node completed its shutdown:\n%s", r.output())
		}

		checkEqual(t, "exit code", r.cmd.ProcessState.ExitCode(), 1)
		r.waitOutput("received second signal; exiting immediately")
		return nil
	})
}

// leadershipTransfers sums the leadership transfers that nodes logged during shutdown.
func (p *process) leadershipTransfers() (sum int) {
	drained := regexp.MustCompile(`leadership drain finished.* transferred=(\d+)`)
	for _, found := range drained.FindAllStringSubmatch(p.output(), -1) {
		n, _ := strconv.Atoi(found[1])
		sum += n
	}
	return sum
}

// killListener finds and kills the current process that serves the given Kafka port.
func killListener(t *testing.T, port int) {
	t.Helper()
	listener := fmt.Sprintf("--listeners=PLAINTEXT://127.0.0.1:%d", port)
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		if !slices.Contains(strings.Split(string(text), "\x00"), listener) {
			continue
		}

		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err == nil {
			err = syscall.Kill(pid, syscall.SIGKILL)
		}
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("no process listens with %s", listener)
}

// createReplicatedTopic creates a topic with three replicas and waits until every partition has a
// leader.
func createReplicatedTopic(t *testing.T, port int, topic string, partitions int32) {
	t.Helper()
	cl := newClient(t, port)
	defer cl.Close()

	req := kmsg.NewPtrCreateTopicsRequest()
	spec := kmsg.NewCreateTopicsRequestTopic()
	spec.Topic, spec.NumPartitions, spec.ReplicationFactor = topic, partitions, 3
	req.Topics = append(req.Topics, spec)
	resp, err := req.RequestWith(polltest.Context(t), cl)
	if err != nil {
		t.Fatalf("create topic %s: %v", topic, err)
	}
	if code := resp.Topics[0].ErrorCode; code != 0 {
		t.Fatalf("create topic %s: got error code %d, want 0: %+v", topic, code, resp)
	}

	polltest.Eventually(t, "every partition has a leader", func(ctx context.Context) error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
		if err != nil {
			return err
		}

		isCreated := func(known kmsg.MetadataResponseTopic) bool { return *known.Topic == topic }
		if !slices.ContainsFunc(resp.Topics, isCreated) {
			return fmt.Errorf("the responding node does not list %s", topic)
		}
		for _, known := range resp.Topics {
			for _, p := range known.Partitions {
				if p.ErrorCode != 0 {
					return fmt.Errorf("%s-%d: error %d", *known.Topic, p.Partition, p.ErrorCode)
				}
			}
		}
		return nil
	})
}

func checkPortsFree(ports ...int) error {
	for _, p := range ports {
		if !cluster.IsPortFree(p) {
			return fmt.Errorf("cannot test the default ports: port %d is in use", p)
		}
	}
	return nil
}

// TestLocalCluster covers the troupe dev startup banner, automatic node restarts, graceful and
// forced shutdown, data persistence, --fresh and --nodes.
func TestLocalCluster(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	base := cluster.FreeRange(t, 50)
	dir := t.TempDir()
	local := func(args ...string) *process {
		return startProcess(t, dir, append([]string{"dev", "--base-port", fmt.Sprint(base)}, args...)...)
	}

	r := local("--verbose")
	r.waitOutput("ready in")
	r.waitOutput(fmt.Sprintf("kcat -b 127.0.0.1:%d", base))
	r.waitOutput("node-3 ")
	records, want := numberedRecords("local", 0, "kept", 3)
	produceAt(t, base, records)

	// A killed node is restarted, with a longer delay the second time.
	r.signal(2, syscall.SIGKILL)
	r.waitOutput("node 2 exited unexpectedly (signal: killed)")
	waitReady(t, base+10)
	killListener(t, base+10)
	r.waitOutput("node 2 exited unexpectedly (signal: killed); restarting in 4s")
	waitReady(t, base+10)

	// A graceful shutdown does not pass leadership back and forth between stopping nodes.
	createReplicatedTopic(t, base, "spread", 60)
	r.cmd.Process.Signal(os.Interrupt)
	r.waitExit(0)
	if transfers := r.leadershipTransfers(); transfers > 60 {
		t.Errorf("got %d leadership transfers during cluster shutdown, want at most one for each of 60 partitions",
			transfers)
	}

	// The second run adds sample data, and omits the node logs.
	r = local("--demo")
	r.waitOutput(fmt.Sprintf("Web console: http://127.0.0.1:%d/console/", base+2))
	payments := consumeValues(t, base, "demo-payments", 1)
	if len(payments) == 0 || !strings.HasPrefix(payments[0], "\x00\x00\x00\x00\x02") {
		t.Errorf("got demo payments %q, want schema ID 2", payments)
	}
	if orders := consumeValues(t, base, "demo-orders", 1); len(orders) == 0 {
		t.Error("got no demo orders, want at least one")
	}
	if out := r.output(); strings.Contains(out, "node-1 ") {
		t.Errorf("got node logs without --verbose:\n%s", out)
	}

	tracesURL := fmt.Sprintf("http://127.0.0.1:%d/console/traces", base+2)
	r.waitOutput(tracesURL)
	polltest.Eventually(t, "the console lists a sample trace", func(context.Context) error {
		resp, err := http.Get(tracesURL)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if page, _ := io.ReadAll(resp.Body); !bytes.Contains(page, []byte("demo-shop")) {
			return fmt.Errorf("got a page without demo-shop: %s", page)
		}
		return nil
	})

	// The records of the first run remain.
	if got := consumeValues(t, base, "local", 3); !slices.Equal(got, want) {
		t.Errorf("after a restart: got values %q, want %q", got, want)
	}
	r.cmd.Process.Signal(os.Interrupt)
	r.waitExit(0)

	// The third run discards the data and has five nodes.
	r = local("--fresh", "--nodes", "5")
	r.waitOutput("ready in")
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(polltest.Context(t), newClient(t, base))
	if err != nil {
		t.Fatalf("metadata request: %v", err)
	}
	checkEqual(t, "nodes with --nodes 5", len(resp.Brokers), 5)
	checkEqual(t, "topics after --fresh", len(resp.Topics), 0)

	// A second interrupt kills all nodes.
	r.signal(2, syscall.SIGSTOP) // Block the graceful shutdown.
	r.cmd.Process.Signal(os.Interrupt)
	r.waitOutput("stopping: transferring partition leadership")
	r.cmd.Process.Signal(os.Interrupt)
	r.waitExit(1)
	for n := range 5 {
		if err := syscall.Kill(r.nodePID(n+1), 0); !errors.Is(err, syscall.ESRCH) {
			t.Errorf("node %d is still running after the second Ctrl-C: %v", n+1, err)
		}
	}
}

// A parent process reads the cluster addresses from one JSON line and stops the cluster by closing
// its standard input. No files remain.
func TestLocalClusterForPrograms(t *testing.T) {
	t.Parallel()

	c := startDevCluster(t, "--nodes", "1", "--topic", "orders:6")
	if len(c.Brokers) != 1 {
		t.Errorf("got brokers %v, want one", c.Brokers)
	}

	topics, err := kadm.NewClient(c.client()).ListTopics(polltest.Context(t))
	if err != nil {
		t.Errorf("list topics: %v", err)
	}
	checkEqual(t, "partitions of orders", len(topics["orders"].Partitions), 6)

	c.stop()
	if left, _ := os.ReadDir(c.dir); len(left) > 0 {
		t.Errorf("files remain after exit: %v", left)
	}
}
