package apifuzz

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Target provides access to the node under test.
type Target struct {
	Address          string // SASL listener
	PlaintextAddress string // unauthenticated listener
	// Alive returns an error if the process has exited.
	Alive func() error
	// Memory returns the process's anonymous memory in bytes.
	Memory func() (int64, error)
	// LeakedResources describes client resources that the node has not released, or returns "".
	LeakedResources func(context.Context) (string, error)
	// Restart gracefully stops the node and starts it again.
	Restart func()
	// Errors returns error-level messages from the node's log.
	Errors func() []string
	// Stacks writes a goroutine dump and returns its path.
	Stacks func() string
}

// Limits specifies the bounds that the node must satisfy.
type Limits struct {
	MaxLatency     time.Duration // for the probe client's requests
	Memory         int64         // bytes
	ReleaseTimeout time.Duration // time to release resources after the last connection closes
}

// Plan configures a fuzzing run.
type Plan struct {
	Seed      uint64
	Cases     int           // maximum number of cases; 0 means unlimited
	Duration  time.Duration // maximum duration; 0 means unlimited
	Clients   int           // number of concurrent clients
	APIPrefix string        // restricts cases to a prefix of the API name and version
	Logf      func(format string, args ...any)
}

// Report summarizes a run.
type Report struct {
	Sent                int
	Memory              int64         // peak usage in bytes
	MaxLatency          time.Duration // observed by the probe client
	MaxLatencyCases     string        // cases in flight during the slowest probe
	ValidRequestSummary string        // count of valid requests and reasons for their rejection
}

// errRunComplete is the cancellation cause of a run that finished its plan.
var errRunComplete = errors.New("fuzzing run complete")

// Run fuzzes the target while monitoring it. If a limit is exceeded, the error lists the cases in
// flight.
func Run(ctx context.Context, t Target, l Limits, p Plan) (Report, error) {
	probe, err := newLatencyProbe(ctx, t.PlaintextAddress)
	if err != nil {
		return Report{}, err
	}

	idleClient := validreq.New(ctx, t.PlaintextAddress, "paused")
	idleClient.Anonymous = true
	defer idleClient.Close()
	// Prepare early, because fuzzing may exhaust the capacity for topics.
	if err := idleClient.Prepare(); err != nil {
		return Report{}, err
	}

	r := &fuzzRun{probe: probe, target: t, limits: l, plan: p, currentCases: make([]atomic.Value, p.Clients)}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	var watching sync.WaitGroup
	watching.Go(func() { r.stopOnError(stop, r.probe.watch(ctx, l.MaxLatency, r.inFlightCases)) })
	watching.Go(func() { r.stopOnError(stop, r.watchMemory(ctx)) })

	r.runClients(ctx, stop)
	if ctx.Err() == nil && p.APIPrefix == "" {
		r.stopOnError(stop, r.exhaustConnections(ctx, idleClient))
	}

	idleClient.Close()
	stop(errRunComplete)
	watching.Wait()

	report := Report{
		Sent:       int(r.sent.Load()),
		Memory:     r.memory.Load(),
		MaxLatency: time.Duration(r.probe.maxLatency.Load()),
	}
	report.MaxLatencyCases, _ = r.probe.maxLatencyCases.Load().(string)
	report.ValidRequestSummary = r.validStats.String()

	if err := context.Cause(ctx); err != nil && !errors.Is(err, errRunComplete) {
		return report, err
	}
	return report, errors.Join(r.validStats.checkRejectionRate(), r.waitResourcesReleased(), r.verifyAfterRestart())
}

type fuzzRun struct {
	target       Target
	limits       Limits
	plan         Plan
	probe        *latencyProbe
	sent         atomic.Int64
	memory       atomic.Int64
	currentCases []atomic.Value // description of each client's current case
	validStats   validRequestStats
}

func (r *fuzzRun) stopOnError(stop context.CancelCauseFunc, err error) {
	if err != nil {
		stop(err)
	}
}

// runClients runs the fuzzing clients until the plan is complete.
func (r *fuzzRun) runClients(ctx context.Context, stop context.CancelCauseFunc) {
	next := newCaseGenerator(r.plan)
	if r.plan.Duration > 0 {
		bounded, cancel := context.WithTimeout(ctx, r.plan.Duration)
		defer cancel()
		ctx = bounded
	}

	var sending sync.WaitGroup
	for i := range r.plan.Clients {
		sending.Go(func() { r.stopOnError(stop, r.runClient(ctx, i, next)) })
	}
	sending.Wait()

	for i := range r.currentCases {
		r.currentCases[i].Store("")
	}
}

func (r *fuzzRun) runClient(ctx context.Context, i int, next func() (Case, bool)) error {
	h := validreq.New(ctx, r.target.Address, fmt.Sprint(i))
	defer h.Close()
	for ctx.Err() == nil {
		c, more := next()
		if !more {
			return nil
		}

		r.currentCases[i].Store(c.String())
		err := r.sendCase(ctx, h, c)
		if exitErr := r.target.Alive(); exitErr != nil {
			return fmt.Errorf("node exited (%w); cases in flight: %s", exitErr, r.inFlightCases())
		}
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%w; cases in flight: %s", err, r.inFlightCases())
		}

		if n := r.sent.Add(1); n%1000 == 0 {
			r.plan.Logf("%d requests, peak memory %d MiB, maximum probe latency %s", n, r.memory.Load()>>20,
				time.Duration(r.probe.maxLatency.Load()).Round(time.Millisecond))
		}
	}
	return nil
}

// sendCase sends one case. Failures of valid requests, setup and cleanup are counted instead of
// returned, because other cases can cause them temporarily.
func (r *fuzzRun) sendCase(ctx context.Context, h *validreq.Client, c Case) error {
	request, err := c.buildRequest(h)
	switch {
	case err != nil:
		r.validStats.record(c.shape, err)
		return nil
	case len(c.mutations) == 0:
		_, requestErr := h.Do(request, c.shape.variant.WantErr)
		r.validStats.record(c.shape, requestErr)
	case estimateSize(reflect.ValueOf(request).Elem()) > 2*maxArrayBytes:
		return nil // Too large for the node's request limit and the fuzzer's memory.
	default:
		err = h.Send(ctx, request)
	}

	if undoErr := h.Undo(c.shape.key); undoErr != nil {
		r.validStats.record(c.shape, fmt.Errorf("cleanup: %w", undoErr))
	}
	return err
}

// inFlightCases describes the cases currently being sent.
func (r *fuzzRun) inFlightCases() (all string) {
	for i := range r.currentCases {
		if s, ok := r.currentCases[i].Load().(string); ok && s != "" {
			all += "\n  " + s
		}
	}
	return all
}

func (r *fuzzRun) watchMemory(ctx context.Context) error {
	for ctx.Err() == nil {
		r.checkFuzzerMemory()
		if n, err := r.target.Memory(); err == nil {
			r.memory.Store(max(r.memory.Load(), n))
			if n > r.limits.Memory {
				return fmt.Errorf("node uses %d MiB of memory, limit is %d MiB; cases in flight: %s",
					n>>20, r.limits.Memory>>20, r.inFlightCases())
			}
		}

		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
	return nil
}

// maxFuzzerMemory is in bytes and far exceeds the needs of the largest requests.
const maxFuzzerMemory = 8 << 30

// checkFuzzerMemory panics with the current cases if the fuzzer exceeds maxFuzzerMemory. Building a
// request cannot be cancelled, and an OOM kill would leave no diagnostics.
func (r *fuzzRun) checkFuzzerMemory() {
	if n, err := cluster.AnonymousMemory(os.Getpid()); err == nil && n > maxFuzzerMemory {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("fuzzer uses %d MiB with seed %d; cases in flight: %s",
			n>>20, r.plan.Seed, r.inFlightCases()))
	}
}

// waitResourcesReleased waits until the node has released all client resources.
func (r *fuzzRun) waitResourcesReleased() error {
	ctx, cancel := context.WithTimeout(context.Background(), r.limits.ReleaseTimeout)
	defer cancel()

	var leaked string
	var err error
	for ctx.Err() == nil {
		if leaked, err = r.target.LeakedResources(ctx); err == nil && leaked == "" {
			return nil
		}

		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
		}
	}

	return fmt.Errorf("resources still held %s after the last connection closed: %s (%v); goroutine dump: %s",
		r.limits.ReleaseTimeout, leaked, err, r.target.Stacks())
}
