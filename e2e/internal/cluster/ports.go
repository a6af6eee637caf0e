package cluster

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
)

// Ports lists a node's ports, which use Troupe's default offsets.
type Ports struct {
	Kafka   int // clients
	Control int // Kafka+1: Raft messages and RPCs
	Metrics int // Kafka+2: /readyz, /debug
	Bulk    int // Kafka+3: snapshots and logs between nodes
	TLS     int // Kafka+4: clients, only with WithTLSListener
}

const (
	// This range is below the ephemeral ports and the ports of "troupe dev --ports auto", so that
	// neither can take the port of a stopped node.
	firstPort  = 10000
	lastPort   = 19900
	portsBlock = 10
)

// defaultPorts is used by nodes on separate machines.
var defaultPorts = portsFrom(9092)

func portsFrom(base int) Ports {
	return Ports{Kafka: base, Control: base + 1, Metrics: base + 2, Bulk: base + 3, TLS: base + 4}
}

// reservePorts reserves the ports for one node.
func reservePorts() (p Ports, release func(), err error) {
	base, release, err := reservePortRange(portsBlock)
	return portsFrom(base), release, err
}

// reservePortRange reserves n consecutive ports across test processes until release or process
// exit. It uses file locks so that a crash leaves no stale reservation.
func reservePortRange(n int) (base int, release func(), err error) {
	// The directory is per user, because lock files left by root are not writable by other users.
	dir := filepath.Join(os.TempDir(), "troupe-e2e-ports-"+strconv.Itoa(os.Getuid()))
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return 0, nil, err
	}

	blocks := (lastPort - firstPort) / portsBlock
	for range 10 * blocks {
		base := firstPort + portsBlock*rand.IntN(blocks)
		release, ok := lockPortBlocks(dir, base, n)
		if !ok {
			continue
		}

		// The locks exclude only other tests, so another program may still use a port.
		if arePortsFree(base, base+n-1) {
			return base, release, nil
		}
		release()
	}

	return 0, nil, fmt.Errorf("cannot find %d consecutive free ports between %d and %d; check for leftover nodes",
		n, firstPort, lastPort)
}

// lockPortBlocks locks either all or none of the blocks that cover n ports starting at base.
func lockPortBlocks(dir string, base, n int) (release func(), ok bool) {
	var lockFiles []*os.File
	release = func() {
		for _, f := range lockFiles {
			f.Close()
		}
	}

	for at := base; at < base+n; at += portsBlock {
		f, err := os.OpenFile(filepath.Join(dir, strconv.Itoa(at)), os.O_CREATE|os.O_RDWR, 0o666)
		if err == nil {
			lockFiles = append(lockFiles, f)
			err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		}
		if err != nil {
			release()
			return nil, false
		}
	}
	return release, true
}

func arePortsFree(from, to int) bool {
	for port := from; port <= to; port++ {
		l, err := net.Listen("tcp", address(port))
		if err != nil {
			return false
		}
		l.Close()
	}
	return true
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// IsPortFree reports whether the port can be bound.
func IsPortFree(port int) bool { return arePortsFree(port, port) }

// FreeRange reserves n consecutive ports for the duration of the test and returns the first.
func FreeRange(t testing.TB, n int) int {
	t.Helper()
	first, release, err := reservePortRange(n)
	if err != nil {
		t.Fatalf("reserve %d ports: %v", n, err)
	}
	t.Cleanup(release)
	return first
}
