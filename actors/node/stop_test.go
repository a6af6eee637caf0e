package node

import (
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
	_ "github.com/troupe-mq/troupe/storage/storagetest/racetest" // protoactor races on the gRPC logger
)

// moduleGoroutines returns the stacks of goroutines that run this module's code, excluding test
// runners.
func moduleGoroutines() (found []string) {
	buffer := make([]byte, 8<<20)
	for _, g := range strings.Split(string(buffer[:runtime.Stack(buffer, true)]), "\n\n") {
		if strings.Contains(g, "troupe-mq/troupe/") && !strings.Contains(g, "testing.tRunner") {
			found = append(found, g)
		}
	}
	return found
}

// The test stops a node while RPC handler goroutines are running and checks for leaks.
func TestStopLeaksNoGoroutines(t *testing.T) {
	before := len(moduleGoroutines())
	n, err := Start(Config{
		ID:  1,
		Dir: t.TempDir(),
		Listeners: []Listener{
			{Name: "PLAINTEXT", Listen: "127.0.0.1:0", AdvertisedHost: "127.0.0.1", AdvertisedPort: 27001},
		},
		Control: Endpoint{Listen: "127.0.0.1:0", Advertised: "127.0.0.1:27002"},
		Bulk:    Endpoint{Listen: "127.0.0.1:0", Advertised: "127.0.0.1:27003"},
		Peers:   map[metadata.NodeID]transport.Address{1: {Control: "127.0.0.1:27002", Bulk: "127.0.0.1:27003"}},
		Logger:  slog.New(slog.DiscardHandler),
		Fatal:   func(err error) { t.Errorf("fatal: %v", err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-n.Ready():
	case <-time.After(polltest.HangTimeout):
		t.Error("timed out waiting for the node to become ready")
	}
	responses := make(chan error, 104)
	reply := func(_ []byte, err error) { responses <- err }
	sendRPCs := func(times int) {
		for range times {
			n.local.rpcs.Dispatch(1, "report", nil, reply)
			n.local.rpcs.Dispatch(1, "quorum-status", []byte("1"), reply)
			n.local.rpcs.Dispatch(1, "surviving-replicas", nil, reply)
			n.local.rpcs.Dispatch(1, "log-ends", []byte("[]"), reply)
		}
	}
	sendRPCs(25)
	if err := n.Stop(); err != nil {
		t.Error(err)
	}
	for range 100 {
		polltest.Receive(t, "waiting for an RPC response", responses)
	}
	sendRPCs(1) // no task may start after Stop
	for range 4 {
		select {
		case err := <-responses:
			if !errors.Is(err, nodectx.ErrStopping) {
				t.Errorf("stopped node returned %v, want ErrStopping", err)
			}
		case <-time.After(polltest.HangTimeout):
			t.Fatal("timed out waiting for an RPC response")
		}
	}
	remaining := moduleGoroutines()
	for deadline := polltest.LeakDeadline(); len(remaining) > before &&
		time.Now().Before(deadline); remaining = moduleGoroutines() {
		time.Sleep(20 * time.Millisecond) //nolint:forbidigo // library goroutines exit shortly after Stop
	}
	if len(remaining) > before {
		t.Errorf("leaked %d goroutines:\n%s", len(remaining)-before, strings.Join(remaining, "\n\n"))
	}
}
