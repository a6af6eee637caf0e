package transport

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
	_ "github.com/troupe-mq/troupe/storage/storagetest/racetest" // protoactor races on the gRPC logger
)

// nodeProcess controls a child process that runs a transport.
type nodeProcess struct {
	t            *testing.T
	id           int
	address      Address
	window       int
	initialPeers []*nodeProcess // configured before listening
	cmd          *exec.Cmd
	in           io.WriteCloser
	out          *bufio.Reader
	log          *logLines
}

// startNode runs a node and waits until it listens.
func startNode(t *testing.T, id, window int) *nodeProcess {
	t.Helper()
	n := &nodeProcess{t: t, id: id, address: Address{freePort(t), freePort(t)}, window: window}
	n.run()
	t.Cleanup(n.kill)
	return n
}

// startPair starts two nodes and waits until they are connected. They are configured as peers
// before listening, because a node that first responds to an unknown sender later appears to that
// sender as restarted (see bootIDFor).
func startPair(t *testing.T, window int) (*nodeProcess, *nodeProcess) {
	t.Helper()
	a := &nodeProcess{t: t, id: 1, address: Address{freePort(t), freePort(t)}, window: window}
	b := &nodeProcess{t: t, id: 2, address: Address{freePort(t), freePort(t)}, window: window}
	a.initialPeers, b.initialPeers = []*nodeProcess{b}, []*nodeProcess{a}
	for _, n := range []*nodeProcess{a, b} {
		n.run()
		t.Cleanup(n.kill)
	}
	awaitConnected(t, a, b)
	return a, b
}

func (n *nodeProcess) run() {
	n.t.Helper()
	n.cmd = exec.Command(os.Args[0])
	spec := fmt.Sprintf("%s=%d %s %s %d", childEnv, n.id, n.address.Control, n.address.Bulk, n.window)
	for _, other := range n.initialPeers {
		spec += fmt.Sprintf(" %d %s %s", other.id, other.address.Control, other.address.Bulk)
	}
	n.cmd.Env = append(os.Environ(), spec)
	n.log = &logLines{t: n.t, id: n.id}
	n.cmd.Stderr = n.log
	var err error
	if n.in, err = n.cmd.StdinPipe(); err != nil {
		n.t.Fatal(err)
	}
	out, err := n.cmd.StdoutPipe()
	if err != nil {
		n.t.Fatal(err)
	}
	n.out = bufio.NewReader(out)
	if err := n.cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	if line := n.readLine(); line != "ready" {
		n.t.Fatalf("node %d: %q", n.id, line)
	}
}

func (n *nodeProcess) kill() {
	if n.cmd.ProcessState != nil {
		return
	}
	n.cmd.Process.Kill()
	n.cmd.Wait()
	n.log.checkRaces()
}

func (n *nodeProcess) signal(s syscall.Signal) {
	n.t.Helper()
	err := n.cmd.Process.Signal(s)
	if err == nil && s == syscall.SIGSTOP { // Wait until all threads have stopped.
		var status syscall.WaitStatus
		if _, err = syscall.Wait4(n.cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err == nil && !status.Stopped() {
			n.t.Fatalf("node %d has ended with status %#x", n.id, status)
		}
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *nodeProcess) readLine() string {
	n.t.Helper()
	line, err := n.out.ReadString('\n')
	if err != nil {
		n.t.Fatalf("read from node %d: %v", n.id, err)
	}
	return strings.TrimSpace(line)
}

// runCommand sends a command to the child and returns its response.
func (n *nodeProcess) runCommand(format string, args ...any) string {
	n.t.Helper()
	if _, err := fmt.Fprintf(n.in, format+"\n", args...); err != nil {
		n.t.Fatal(err)
	}
	return n.readLine()
}

func (n *nodeProcess) addPeer(other *nodeProcess) {
	n.t.Helper()
	n.runCommand("peer %d %s %s", other.id, other.address.Control, other.address.Bulk)
}

func (n *nodeProcess) isConnectedTo(other *nodeProcess) bool {
	n.t.Helper()
	return strings.HasPrefix(n.runCommand("up %d", other.id), "true")
}

// received returns the message count and last index for a sender and class. It fails the test on
// duplicates or reordering.
func (n *nodeProcess) received(from *nodeProcess, class string) (count int, last uint64) {
	n.t.Helper()
	var disorder int
	fmt.Sscan(n.runCommand("count %d %s", from.id, class), &count, &last, &disorder)
	if disorder > 0 {
		n.t.Fatalf("%d messages from node %d arrived out of order in class %s", disorder, from.id, class)
	}
	return count, last
}

// send sends messages and returns the number that did not fit or were reported unreachable.
func (n *nodeProcess) send(to *nodeProcess, class string, count, size int) (dropped int) {
	n.t.Helper()
	fmt.Sscan(n.runCommand("send %d %s %d %d", to.id, class, count, size), &dropped)
	return dropped
}

func awaitConnected(t *testing.T, a, b *nodeProcess) {
	t.Helper()
	polltest.Until(t, "both nodes are connected", func() bool {
		return a.isConnectedTo(b) && b.isConnectedTo(a)
	})
}

// Test ports are below the ephemeral range, so that the kernel cannot assign them to another socket
// before a child process binds them. They do not overlap the ports of the end-to-end tests.
const firstTestPort, numTestPorts = 5000, 4000

// portOffset separates concurrent test processes. portsIssued counts the candidates tried.
var (
	portOffset  = rand.Uint32N(numTestPorts)
	portsIssued atomic.Uint32
)

// freePort returns an unused loopback address that it has not returned recently.
func freePort(t testing.TB) string {
	t.Helper()
	for range numTestPorts {
		address := fmt.Sprint("127.0.0.1:", firstTestPort+(portOffset+portsIssued.Add(1))%numTestPorts)
		if l, err := net.Listen("tcp", address); err == nil {
			l.Close()
			return address
		}
	}
	t.Fatalf("none of the %d ports from %d is free", numTestPorts, firstTestPort)
	return ""
}

// logLines forwards a child's log output to the test log.
type logLines struct {
	t   *testing.T
	id  int
	all bytes.Buffer
}

func (l *logLines) Write(b []byte) (int, error) {
	l.t.Logf("node %d: %s", l.id, strings.TrimSpace(string(b)))
	return l.all.Write(b)
}

// checkRaces fails the test if the child reported a data race.
func (l *logLines) checkRaces() {
	if strings.Contains(l.all.String(), "WARNING: DATA RACE") {
		l.t.Errorf("node %d reported a data race; see its log", l.id)
	}
}
