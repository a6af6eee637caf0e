package broker_test

import (
	"os"
	"runtime"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// newLeakCheck records the current goroutines and file descriptors. The returned function fails the
// test if additional ones remain.
func newLeakCheck(t *testing.T) func() {
	t.Helper()
	running, open := goleak.IgnoreCurrent(), openDescriptors(t)
	return func() {
		t.Helper()
		err := goleak.Find(running) // retries internally
		for deadline := polltest.LeakDeadline(); err != nil &&
			time.Now().Before(deadline); err = goleak.Find(running) {
			runtime.Gosched()
		}
		if err != nil {
			t.Errorf("leaked goroutines: %v", err)
		}
		current := openDescriptors(t)
		for deadline := polltest.LeakDeadline(); len(current) > len(open) &&
			time.Now().Before(deadline); current = openDescriptors(t) {
			runtime.Gosched()
		}
		if len(current) > len(open) {
			for fd, target := range current {
				if open[fd] != target {
					t.Errorf("leaked file descriptor: %s", target)
				}
			}
		}
	}
}

// openDescriptors maps the open file descriptors to their targets. It returns nil without /proc.
func openDescriptors(t *testing.T) map[string]string {
	t.Helper()
	dir, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return nil
	}
	all := map[string]string{}
	for _, e := range dir {
		// skips the descriptor that ReadDir used
		if target, err := os.Readlink("/proc/self/fd/" + e.Name()); err == nil {
			all[e.Name()] = target
		}
	}
	return all
}

func memoryEnv(metadata.NodeID) *node.Env { return hooks.InMemory(memory.New()) }

func diskEnv(metadata.NodeID) *node.Env {
	w := node.DefaultEnv()
	return &w
}

// Repeatedly starting and stopping an in-process cluster leaks no resources.
func TestInProcessClusterHasNoLeaks(t *testing.T) {
	longtest.Require(t)
	checkLeaks := newLeakCheck(t)
	for round := range 6 {
		newEnv := memoryEnv
		if round%2 == 1 {
			newEnv = diskEnv
		}
		all := startCluster(t, 3, newEnv)
		produceAndConsume(t, all...)
		stopBrokers(t, all...)
	}
	checkLeaks()
}
