//go:build long

package apifuzz

import (
	"errors"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// TestExtremeRequests sends a random sample of the cases. E2E_SEED repeats a sample; the standalone
// fuzzer runs them all.
func TestExtremeRequests(t *testing.T) {
	if _, err := cluster.AnonymousMemory(os.Getpid()); err != nil {
		t.Skipf("process memory statistics are unavailable: %v", err)
	}
	seed := longtest.Seed(t)

	// The standalone fuzzer limits latency to one second.
	limits := Limits{
		MaxLatency:     polltest.LatencyBound(20 * time.Second),
		Memory:         MemoryLimit * 5 / 4,
		ReleaseTimeout: polltest.HangTimeout,
	}
	report, err := Run(t.Context(), StartNode(t, cluster.TolerateStalls()), limits, Plan{
		Seed: seed, Cases: 3000, Duration: time.Minute, Clients: 4, Logf: t.Logf,
	})
	t.Logf("%+v", report)
	if err != nil {
		t.Errorf("E2E_SEED=%d: %v", seed, err)
	}
}

// Every unmutated request must succeed in every version and variant. Otherwise its mutations would
// be rejected regardless of their values.
func TestValidRequestsSucceed(t *testing.T) {
	h := validreq.New(t.Context(), StartNode(t, cluster.TolerateStalls()).Address, "0")
	defer h.Close()
	h.Timeout = polltest.HangTimeout

	for _, s := range requestShapes() {
		began := time.Now()
		r, err := h.BuildRequest(s.key, s.version, s.variant)
		if err != nil {
			t.Errorf("build request %s: %v", s, err)
			continue
		}
		send := func(r kmsg.Request) (kmsg.Response, error) { return h.Do(r) }
		if s.variant.WantErr != nil {
			send = h.DoOnce // Retrying would return the same error.
		}
		_, err = send(r)
		t.Logf("%s after %s: %v", s, time.Since(began).Round(time.Millisecond), err)
		if !errors.Is(err, s.variant.WantErr) {
			t.Errorf("%s: %v", s, err)
		}
		if err := h.Undo(s.key); err != nil {
			t.Errorf("clean up after %s: %v", s, err)
		}
		checkSizeEstimate(t, h, s, r)
	}
}

// checkSizeEstimate enlarges each field and checks that estimateSize accounts for it. A missed
// field could be repeated a million times and exhaust the fuzzer's memory.
func checkSizeEstimate(t *testing.T, h *validreq.Client, s requestShape, r kmsg.Request) {
	t.Helper()
	for _, f := range s.fields {
		for _, e := range f.extremes() {
			if e.name != maxLengthString && e.name != "100 KB of zeros" && e.name != "1000 times" {
				continue
			}
			v := f.resolve(h, r)
			original := reflect.ValueOf(v.Interface())
			e.apply(v, h)
			if estimated, actual :=
				estimateSize(reflect.ValueOf(r).Elem()), len(r.AppendTo(nil)); actual > 2*estimated+100 {
				t.Errorf("%s, %s = %s: encoded size is %d bytes, estimated %d", s, f.path, e.name, actual, estimated)
			}
			v.Set(original)
		}
	}
}

// Every field of every request must have a case, because a gap in coverage would otherwise go
// unnoticed.
func TestCasesCoverEveryField(t *testing.T) {
	singles := SingleFieldCases("")
	tried := make(map[string]bool)
	for _, c := range singles {
		tried[c.shape.String()+c.mutations[0].field.path] = true
	}
	for _, s := range requestShapes() {
		for _, f := range s.fields {
			if !tried[s.String()+f.path] {
				t.Errorf("%s: no case for field %s", s, f.path)
			}
		}
	}
	if len(singles) < 10_000 {
		t.Errorf("got %d single-field cases, want at least 10000", len(singles))
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		if p := RandomPairCase(random, singles); len(p.mutations) != 2 ||
			p.mutations[0].field.path == p.mutations[1].field.path {
			t.Errorf("got pair %s, want mutations of two different fields", p)
		}
	}
}
