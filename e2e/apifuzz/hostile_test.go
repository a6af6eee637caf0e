package apifuzz

import (
	"errors"
	"math/rand/v2"
	"os"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
)

// TestHostile sends a part of all hostile requests, each time another one: E2E_SEED sends the same
// again. The whole of it is `task hostile`.
func TestHostile(t *testing.T) {
	longtest.Require(t)
	if _, err := cluster.AnonymousMemory(os.Getpid()); err != nil {
		t.Skipf("this system does not tell what a process uses: %v", err)
	}
	seed := rand.Uint64()
	if s, err := strconv.ParseUint(os.Getenv("E2E_SEED"), 10, 64); err == nil {
		seed = s
	}
	t.Logf("E2E_SEED=%d", seed)
	// the machine may be busy; `task hostile` has another client answered within a second
	limits := Limits{MaxLatency: 20 * time.Second, Memory: MemoryLimit * 5 / 4, ReleaseTimeout: time.Minute}
	report, err := Run(t.Context(), StartNode(t), limits, Plan{Seed: seed, Cases: 3000, Duration: time.Minute, Clients: 4, Logf: t.Logf})
	t.Logf("%+v", report)
	if err != nil {
		t.Errorf("E2E_SEED=%d: %v", seed, err)
	}
}

// A request without extremes is carried out, of every API in every version and in every way that it
// is asked: or a hostile one would be refused at the door, whatever its extreme.
func TestHonestRequestsAreCarriedOut(t *testing.T) {
	longtest.Require(t)
	h := validreq.New(t.Context(), StartNode(t).Address, "0")
	defer h.Close()
	for _, s := range requestShapes() {
		began := time.Now()
		r, err := h.Request(s.key, s.version, s.variant)
		if err != nil {
			t.Errorf("%s is not even made: %v", s, err)
			continue
		}
		ask := func(r kmsg.Request) (kmsg.Response, error) { return h.Ask(r) }
		if s.variant.Refused != nil {
			ask = h.Once // as often as it is asked
		}
		_, err = ask(r)
		t.Logf("%s after %s: %v", s, time.Since(began).Round(time.Millisecond), err)
		if !errors.Is(err, s.variant.Refused) {
			t.Errorf("%s: %v", s, err)
		}
		if err := h.Undo(s.key); err != nil {
			t.Errorf("%s is not undone: %v", s, err)
		}
		sizeSeesEveryField(t, h, s, r)
	}
}

// sizeSeesEveryField makes each field of a request large in turn. One that size missed would be
// repeated a million times with its array, and the test itself would run out of memory.
func sizeSeesEveryField(t *testing.T, h *validreq.Client, s requestShape, r kmsg.Request) {
	t.Helper()
	for _, f := range s.fields {
		for _, e := range f.extremes() {
			if e.name != longestString && e.name != "100 KB of zeros" && e.name != "1000 times" {
				continue
			}
			v := f.resolve(h, r)
			was := reflect.ValueOf(v.Interface())
			e.to(v, h)
			if said, is := size(reflect.ValueOf(r).Elem()), len(r.AppendTo(nil)); is > 2*said+100 {
				t.Errorf("%s, %s = %s: %d bytes are taken for %d", s, f.path, e.name, is, said)
			}
			v.Set(was)
		}
	}
}

// Every field of every request is found, and a request with any of them at any extreme can be made:
// a field that is not found would not be tried, and nobody would miss it.
func TestEveryFieldIsTried(t *testing.T) {
	singles := SingleFieldCases("")
	tried := make(map[string]bool)
	for _, c := range singles {
		tried[c.shape.String()+c.mutations[0].field.path] = true
	}
	for _, s := range requestShapes() {
		for _, f := range s.fields {
			if !tried[s.String()+f.path] {
				t.Errorf("%s: %s is not tried", s, f.path)
			}
		}
	}
	if len(singles) < 10_000 {
		t.Errorf("only %d single extremes", len(singles))
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		if p := RandomPairCase(random, singles); len(p.mutations) != 2 || p.mutations[0].field.path == p.mutations[1].field.path {
			t.Errorf("a pair is %s", p)
		}
	}
}
