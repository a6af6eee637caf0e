package broker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startSingleBroker starts a single-node cluster on store s and waits until it is ready.
func startSingleBroker(t testing.TB, s *memory.Store, configure func(*broker.Config)) *broker.Broker {
	t.Helper()
	c := newConfig(1, t.TempDir())
	hooksOf(&c).Env = hooks.WithNetwork(hooks.InMemory(s), transport.NewNetwork(), 1)
	if configure != nil {
		configure(&c)
	}
	b, err := broker.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	waitReady(t, b)
	return b
}

// After a store failure the broker calls OnFatal once, shuts down and leaks no resources.
func TestBrokerStopsAfterStoreFailure(t *testing.T) {
	longtest.Require(t)
	checkLeaks := newLeakCheck(t)
	for range 3 {
		s, fatalCalls := memory.New(), atomic.Int64{}
		b := startSingleBroker(t, s, func(c *broker.Config) {
			c.OnFatal = func(error) { fatalCalls.Add(1) }
		})
		if err := b.Err(); err != nil {
			t.Errorf("Err() = %v while running, want nil", err)
		}
		cause := errors.New("injected disk failure")
		s.FailWrites(cause)
		client := newClient(t, b, kgo.AllowAutoTopicCreation())
		ctx, cancel := context.WithTimeout(t.Context(), polltest.HangTimeout)
		acknowledged := make(chan error, 1)
		go func() {
			acknowledged <- client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr()
		}()
		select {
		case <-b.Done():
		case <-time.After(polltest.HangTimeout):
			t.Fatal("broker did not stop after the store failed")
		}
		if !errors.Is(b.Err(), cause) || fatalCalls.Load() != 1 {
			t.Errorf("got error %v and %d OnFatal calls, want the store error and 1 call", b.Err(), fatalCalls.Load())
		}
		if err := b.Stop(ctx); !errors.Is(err, cause) {
			t.Errorf("Stop() = %v, want the store error", err)
		}
		cancel()
		client.Close()
		if err := <-acknowledged; err == nil {
			t.Error("broker acknowledged a record that it did not persist")
		}
	}
	checkLeaks()
}

// A failed Start releases the components that it had already started.
func TestStartFailureReleasesResources(t *testing.T) {
	checkLeaks := newLeakCheck(t)
	occupied, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := occupied.Addr().String()
	for name, configure := range map[string]func(*broker.Config){
		"HTTP":         func(c *broker.Config) { c.HTTP = addr },
		"Kafka":        func(c *broker.Config) { c.Listeners[0].Listen = addr },
		"no listeners": func(c *broker.Config) { c.Listeners = nil },
	} {
		c := newConfig(1, t.TempDir())
		hooksOf(&c).Env = hooks.WithNetwork(hooks.InMemory(memory.New()), transport.NewNetwork(), 1)
		configure(&c)
		if b, err := broker.Start(t.Context(), c); err == nil || b != nil {
			t.Errorf("%s: Start succeeded, want an error", name)
		}
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := broker.Start(canceled, newConfig(1, t.TempDir())); !errors.Is(err, context.Canceled) {
		t.Errorf("Start with a canceled context: got %v, want context.Canceled", err)
	}
	occupied.Close()
	checkLeaks()
}

func TestStartRejectsUnsupportedFormatUnchanged(t *testing.T) {
	dir := t.TempDir()
	store := filepath.Join(dir, "store")
	err := errors.Join(os.Mkdir(store, 0o750), os.WriteFile(filepath.Join(store, "MANIFEST"), nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	storagetest.CheckUnchanged(t, dir, func() {
		if _, err := broker.Start(t.Context(), newConfig(1, dir)); !errors.Is(err, storage.ErrUnsupportedFormat) {
			t.Errorf("got %v, want ErrUnsupportedFormat", err)
		}
	})
}

// The HTTP server is optional.
func TestBrokerWithoutHTTP(t *testing.T) {
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) { c.HTTP = "" })
	if addr := b.Addresses().HTTP; addr != "" {
		t.Errorf("got HTTP address %s, want none", addr)
	}
	produceAndConsume(t, b)
	stopBrokers(t, b)
}

// Addresses reports the assigned port and advertised address of each listener.
func TestAddressesReportAssignedPorts(t *testing.T) {
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		second := c.Listeners[0]
		second.Name, second.AdvertisedHost = "SECOND", "broker.example"
		third := second
		third.Name, third.AdvertisedHost, third.AdvertisedPort = "THIRD", "outside.example", 19092
		fourth := second
		fourth.Name, fourth.Listen, fourth.AdvertisedHost = "FOURTH", ":0", ""
		c.Listeners = append(c.Listeners, second, third, fourth)
		c.Insecure = true
	})
	defer stopBrokers(t, b)
	addr := b.Addresses()
	for i, host := range []string{"127.0.0.1", "broker.example", "outside.example", "localhost"} {
		listener := addr.Kafka[i]
		_, port, err := net.SplitHostPort(listener.Listen)
		if err != nil || port == "0" {
			t.Errorf("%s listens on %s, want an assigned port", listener.Name, listener.Listen)
		}
		if host == "outside.example" {
			port = "19092"
		}
		if want := fmt.Sprintf("%s:%s", host, port); listener.Advertised != want {
			t.Errorf("%s is advertised as %s, want %s", listener.Name, listener.Advertised, want)
		}
	}
	resp, err := http.Get("http://" + addr.HTTP + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); !strings.Contains(string(text), "troupe_") {
		t.Errorf("no troupe_ metrics in response: %.200s", text)
	}
	http.DefaultClient.CloseIdleConnections()
}

// A restarted broker retains its records and cluster ID.
func TestBrokerRestartRetainsData(t *testing.T) {
	s := memory.New()
	b := startSingleBroker(t, s, nil)
	cluster := hooks.Node(b).Image().ClusterID
	produceAndConsume(t, b)
	ctx := polltest.Context(t)
	if err := b.Kill(ctx); err != nil {
		t.Error(err)
	}
	b = startSingleBroker(t, s, nil)
	defer stopBrokers(t, b)
	if got := hooks.Node(b).Image().ClusterID; got != cluster {
		t.Errorf("got cluster ID %q, want %q", got, cluster)
	}
	client := newClient(t, b, kgo.ConsumeTopics("t"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	if got := client.PollRecords(ctx, 1); got.Err() != nil || got.NumRecords() != 1 {
		t.Errorf("got %d records and error %v, want 1 record", got.NumRecords(), got.Err())
	}
}
