package broker_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/panics"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// trigger panics once after it is armed.
type trigger struct{ armed atomic.Bool }

func (t *trigger) fire() {
	if t.armed.Swap(false) {
		panic("injected")
	}
}

type panickingRuntime struct {
	actors.Runtime
	*trigger
}

func (r panickingRuntime) Wait(d time.Duration, signals ...<-chan struct{}) int {
	r.fire()
	return r.Runtime.Wait(d, signals...)
}

type panickingStore struct {
	storage.Store
	*trigger
}

func (s panickingStore) Write(appends []storage.Append) error {
	s.fire()
	return s.Store.Write(appends)
}

type panickingHandler struct {
	server.Handler
	*trigger
}

func (h panickingHandler) Handle(r *server.Request, p *server.Pending) {
	h.fire()
	h.Handler.Handle(r, p)
}

type panickingHost struct {
	node.Host
	*trigger
}

func (h panickingHost) Spawn(name string, a actors.Actor) (actors.Address, error) {
	return h.Host.Spawn(name, panickingActor{a, h.trigger})
}

type panickingActor struct {
	actors.Actor
	*trigger
}

func (a panickingActor) HandleBatch(messages []any) {
	a.fire()
	a.Actor.HandleBatch(messages)
}

// An unrecovered panic would terminate the test process. Package node injects a panic into every
// registered component.
func TestPanicStopsBrokerWithError(t *testing.T) {
	for name, inject := range map[string]func(*hooks.Options, *trigger){
		"task": func(h *hooks.Options, p *trigger) { h.Env.Runtime = panickingRuntime{h.Env.Runtime, p} },
		"actor": func(h *hooks.Options, p *trigger) {
			h.Env.Host = func(o actors.Options) node.Host { return panickingHost{actors.NewSystem(o), p} }
		},
		"group commit writer": func(h *hooks.Options, p *trigger) {
			h.Env.Store = func(node.Config) (storage.Store, error) { return panickingStore{memory.New(), p}, nil }
		},
		"Kafka handler": func(h *hooks.Options, p *trigger) {
			h.Env.Server = func(o server.Options) (node.Server, error) {
				o.Handler = panickingHandler{o.Handler, p}
				return server.Listen(o)
			}
		},
		"HTTP API": func(h *hooks.Options, p *trigger) {
			h.FaultHandler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { p.fire() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := &trigger{}
			b := startSingleBroker(t, memory.New(), func(c *broker.Config) { inject(hooksOf(c), p) })
			client := newClient(t, b, kgo.AllowAutoTopicCreation())
			defer client.Close()
			p.armed.Store(true)
			client.Produce(t.Context(), &kgo.Record{Topic: "t"}, nil)
			if resp, err := http.Post("http://"+b.Addresses().HTTP+"/dev/fault", "", nil); err == nil {
				resp.Body.Close()
			}
			select {
			case <-b.Done():
			case <-time.After(polltest.HangTimeout):
				t.Fatal("the broker did not stop")
			}
			if e, ok := errors.AsType[*panics.Error](b.Stop(t.Context())); !ok || e.Value != "injected" {
				t.Errorf("got error %v, want the injected panic", b.Err())
			}
		})
	}
}

// panickingLogHandler panics for every record, including those that report its panic.
type panickingLogHandler struct{}

func (panickingLogHandler) Enabled(context.Context, slog.Level) bool  { return true }
func (panickingLogHandler) Handle(context.Context, slog.Record) error { panic("injected") }
func (h panickingLogHandler) WithAttrs([]slog.Attr) slog.Handler      { return h }
func (h panickingLogHandler) WithGroup(string) slog.Handler           { return h }

func TestPanicInLogHandlerStopsBrokerWithError(t *testing.T) {
	c := newConfig(1, t.TempDir())
	c.Logger = slog.New(panickingLogHandler{})
	b, err := broker.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-b.Done():
	case <-time.After(polltest.HangTimeout):
		t.Fatal("the broker did not stop")
	}
	if e, ok := errors.AsType[*panics.Error](b.Err()); !ok || e.Value != "injected" {
		t.Errorf("got error %v, want the injected panic", b.Err())
	}
}
