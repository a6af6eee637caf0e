package rpc

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type sum struct{ A, B int }

var (
	add   = Method[sum, int]{Name: "add"}
	greet = Method[Empty, Empty]{Name: "greet", AllowUnverified: true}
	upper = Method[string, string]{Name: "upper", Request: text, Response: text}
	text  = Codec[string]{
		Encode: func(s string) ([]byte, error) { return []byte(s), nil },
		Decode: func(b []byte) (string, error) { return string(b), nil },
	}
)

// fakeTransport records requests and dispatches them directly to a Registry.
type fakeTransport struct {
	t    *Registry
	sent []string
}

func (t *fakeTransport) Call(_ context.Context, _ metadata.NodeID, kind string, body []byte) (resp []byte, err error) {
	t.sent = append(t.sent, kind+" "+string(body))
	t.t.Dispatch(1, kind, body, func(b []byte, e error) { resp, err = b, e })
	return resp, err
}

func newTestNode() *nodectx.Node {
	return nodectx.New(nodectx.Options{ID: 2, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
}

func TestCallRoundTrip(t *testing.T) {
	tr := &fakeTransport{t: NewRegistry(newTestNode())}
	add.Handle(tr.t, func(_ metadata.NodeID, s sum) (int, error) { return s.A + s.B, nil })
	greet.Handle(tr.t, func(metadata.NodeID, Empty) (none Empty, err error) { return none, errors.New("no time") })
	upper.HandleAsync(tr.t, func(_ metadata.NodeID, s string, reply func(string, error)) {
		reply(strings.ToUpper(s), nil)
	})
	if got, err := add.Call(t.Context(), tr, 2, sum{1, 2}); got != 3 || err != nil {
		t.Errorf("1+2 = %d, %v", got, err)
	}
	if got, err := upper.Call(t.Context(), tr, 2, "a"); got != "A" || err != nil {
		t.Errorf("upper(a) = %s, %v", got, err)
	}
	if _, err := greet.Call(t.Context(), tr, 2, Empty{}); err == nil || err.Error() != "no time" {
		t.Errorf("got %v, want the handler's error", err)
	}
	if want := `add {"A":1,"B":2}|upper a|greet `; strings.Join(tr.sent, "|") != want {
		t.Errorf("sent %q, want %q", tr.sent, want)
	}
	if tr.t.AllowsUnverified("add") || !tr.t.AllowsUnverified("greet") || tr.t.AllowsUnverified("unknown") {
		t.Error("AllowsUnverified must be true only for methods that set AllowUnverified")
	}
	for kind, body := range map[string]string{"add": "1", "unknown": ""} {
		if resp, err := tr.Call(t.Context(), 2, kind, []byte(body)); resp != nil || err == nil {
			t.Errorf("%s(%s) = %q, %v; want an error", kind, body, resp, err)
		}
	}
}

// An unknown field does not prevent decoding of the known fields.
func TestDispatchIgnoresUnknownFields(t *testing.T) {
	tr := &fakeTransport{t: NewRegistry(newTestNode())}
	add.Handle(tr.t, func(_ metadata.NodeID, s sum) (int, error) { return s.A + s.B, nil })
	if got, err := tr.Call(t.Context(), 2, "add", []byte(`{"A":1,"B":2,"C":{"D":3}}`)); string(got) != "3" ||
		err != nil {
		t.Errorf("got %s, %v; want 3", got, err)
	}
}

// After shutdown, a HandleInGoroutine handler responds with ErrStopping.
func TestHandleInGoroutineRespondsAfterStop(t *testing.T) {
	nodeCtx := newTestNode()
	table := NewRegistry(nodeCtx)
	add.HandleInGoroutine(table, func(_ metadata.NodeID, s sum) (int, error) { return s.A + s.B, nil })
	call := func() error {
		got := make(chan error, 1)
		table.Dispatch(1, "add", []byte(`{}`), func(_ []byte, err error) { got <- err })
		return <-got
	}
	if err := call(); err != nil {
		t.Error(err)
	}
	nodeCtx.Stop()
	nodeCtx.WaitForTasks()
	if err := call(); !errors.Is(err, nodectx.ErrStopping) {
		t.Errorf("stopped node returned %v, want ErrStopping", err)
	}
}
