package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Node manages one broker across process restarts. Its methods must be called from the test
// goroutine.
type Node struct {
	ID    int32
	Dir   string // contains the node's data and log
	Ports Ports

	t              testing.TB
	c              *Cluster
	machine        Machine // nil for the local host
	peers          []*Node // initial members passed in --peers
	join           *Node   // if set, passed in --join instead of peers
	extraArgs      []string
	binary         string // empty selects Binary
	decommissioned bool   // exited permanently; Verify does not restart it
	process        *process
	starts         int                   // number of processes started
	startFunc      func(*exec.Cmd) error // nil selects cmd.Start

	once   sync.Once
	client *kgo.Client // connects only to this node
}

// process is one run of a node.
type process struct {
	cmd          *exec.Cmd
	exited       chan struct{} // closed after err is set
	err          error         // result of cmd.Wait
	exitExpected bool          // the test requested or allowed the exit
	paused       bool
}

// UseBinary sets the binary for subsequent starts.
func (n *Node) UseBinary(path string) { n.binary = path }

// Binary returns the path that UseBinary or WithBinary has set, or "" if the node runs the default.
func (n *Node) Binary() string { return n.binary }

// AddCleanup registers f to release a resource after all nodes have stopped.
func (n *Node) AddCleanup(f func()) { n.c.cleanups = append(n.c.cleanups, f) }

// Addr returns the node's Kafka listener address.
func (n *Node) Addr() string { return n.addrForPort(n.Ports.Kafka) }

// TLSAddr returns the address of the listener that WithTLSListener adds.
func (n *Node) TLSAddr() string { return n.addrForPort(n.Ports.TLS) }

// addrForPort returns the address of a port on the node's host.
func (n *Node) addrForPort(port int) string {
	if n.machine == nil {
		return address(port)
	}
	return net.JoinHostPort(n.machine.IP(), strconv.Itoa(port))
}

// MetricsAddr returns the HTTP address that serves /metrics and the admin endpoints.
func (n *Node) MetricsAddr() string { return address(n.Ports.Metrics) }

// Data returns the node's data directory.
func (n *Node) Data() string {
	if int(n.ID) <= len(n.c.dataDirs) {
		return n.c.dataDirs[n.ID-1]
	}

	dir := filepath.Join(n.Dir, "data")
	if n.machine == nil {
		return dir
	}
	return n.machine.Data(dir)
}

// Log returns the path of the log file shared by all runs of the node.
func (n *Node) Log() string { return filepath.Join(n.Dir, "log") }

// Args adds command-line arguments for subsequent starts.
func (n *Node) Args(args ...string) { n.extraArgs = append(n.extraArgs, args...) }

// Peers overrides the node's list of initial members.
func (n *Node) Peers(members ...*Node) { n.peers = members }

// SetStartFunc sets the function that starts the process. Nil restores the default.
func (n *Node) SetStartFunc(f func(*exec.Cmd) error) { n.startFunc = f }

// Join configures the node to join through an existing member instead of using a peer list.
func (n *Node) Join(member *Node) { n.join = member }

// Running reports whether the process is alive, even if paused.
func (n *Node) Running() bool {
	if n.process == nil {
		return false
	}
	select {
	case <-n.process.exited:
		return false
	default:
		return true
	}
}

// Start starts the process and does not wait for it.
func (n *Node) Start() {
	n.t.Helper()

	if n.Running() {
		n.t.Fatalf("node %d is already running", n.ID)
	}
	if n.process != nil && !n.process.exitExpected {
		n.t.Fatalf("node %d exited unexpectedly: %v; log:\n%s", n.ID, n.process.err, n.Tail(30))
	}

	n.decommissioned = false
	if err := n.start(); err != nil {
		n.t.Fatalf("node %d: start the process: %v", n.ID, err)
	}
}

func (n *Node) start() error {
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		return err
	}
	cmd, err := n.c.flavor.Command(n.c, n)
	if err != nil {
		return err
	}

	log, err := os.OpenFile(n.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()

	cmd.Args = append(cmd.Args, n.extraArgs...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Dir = n.Dir
	cmd.Env = n.environment()
	cmd.SysProcAttr = processAttributes()

	marker := fmt.Sprintf("%s%s %s", startMarker, time.Now().Format(time.TimeOnly), cmd)
	if err := n.writeLogMarker(marker); err != nil {
		return err
	}
	if err := n.launch(cmd); err != nil {
		return err
	}

	p := &process{cmd: cmd, exited: make(chan struct{})}
	n.process = p
	n.starts++
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return nil
}

func (n *Node) launch(cmd *exec.Cmd) error {
	start := cmd.Start
	if n.startFunc != nil {
		start = func() error { return n.startFunc(cmd) }
	}

	if n.machine == nil {
		return start()
	}
	return n.machine.Do(start)
}

// SkipBootstrapWait is the environment entry with which a new node forms its cluster without first
// listening for an existing one.
const SkipBootstrapWait = "TROUPETEST_SKIP_BOOTSTRAP_WAIT=1"

// environment returns the test's environment without TROUPE_ variables. Only nodes on separate
// machines get the opt-outs for unauthenticated access. E2E_EXTENTS=off disables extent files, and
// E2E_EXTENTS=alternate disables them in every second run of a node.
func (n *Node) environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "TROUPE_") })
	env = append(env, SkipBootstrapWait)

	mode := os.Getenv("E2E_EXTENTS")
	isSecondRun := n.starts%2 == 1
	if mode == "off" || (mode == "alternate" && isSecondRun) {
		env = append(env, "TROUPE_DISK_EXTENTS_ENABLED=false")
	}

	if n.c.delayedNode != 0 {
		env = append(env, fmt.Sprintf("%s=%d", delayedNodeEnv, n.c.delayedNode))
	}

	if n.machine == nil {
		return env
	}
	return append(env, "TROUPE_SECURITY_INSECURE=true", "TROUPE_PEER_ALLOW_ANONYMOUS=true")
}

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() {
	n.t.Helper()
	n.signalAndWait(syscall.SIGKILL, n.c.Timeout(10*time.Second))
}

// ExpectCrash allows the current process to crash, for example after its disk is removed.
func (n *Node) ExpectCrash() {
	n.t.Helper()
	n.process.exitExpected = true
	if err := n.writeLogMarker(crashExpectedMarker); err != nil {
		n.t.Fatalf("node %d: mark the expected crash in its log: %v", n.ID, err)
	}
}

// writeLogMarker appends text to the node's log. It starts a new line in case a killed process left
// a partial line.
func (n *Node) writeLogMarker(text string) error {
	log, err := os.OpenFile(n.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}

	_, err = fmt.Fprintf(log, "\n%s\n", text)
	return errors.Join(err, log.Close())
}

// Crash kills the process unless it has already exited, as it may after ExpectCrash.
func (n *Node) Crash() {
	n.t.Helper()
	if n.Running() {
		n.Kill()
	}
}

// Stop sends SIGTERM. The process must exit with code 0 within 15 seconds (see Cluster.Timeout).
func (n *Node) Stop() {
	n.t.Helper()
	n.signalAndWait(syscall.SIGTERM, n.c.Timeout(15*time.Second))

	// The JVM exits with 128 plus the signal number even after an orderly shutdown.
	code := n.process.cmd.ProcessState.ExitCode()
	isJVMShutdown := n.c.flavor.Name() == "kafka" && code == 128+int(syscall.SIGTERM)
	if code != 0 && !isJVMShutdown {
		n.t.Errorf("node %d exited with code %d after SIGTERM, want 0", n.ID, code)
	}
}

func (n *Node) signalAndWait(s syscall.Signal, timeout time.Duration) {
	n.t.Helper()

	if !n.Running() {
		n.t.Fatalf("node %d: send signal %q: the process is not running; log:\n%s", n.ID, s, n.Tail(20))
	}

	p := n.process
	p.exitExpected = true
	n.signal(s)

	// A stopped process cannot handle a signal until it continues, but SIGKILL needs no handler.
	if p.paused && s != syscall.SIGKILL {
		n.Resume()
	}

	if !p.wait(timeout) {
		n.signal(syscall.SIGQUIT) // dumps goroutine stacks to the log
		n.t.Fatalf("node %d did not exit within %s of signal %s", n.ID, timeout, s)
	}
}

func (p *process) wait(timeout time.Duration) bool {
	after := time.NewTimer(timeout)
	defer after.Stop()
	select {
	case <-p.exited:
		return true
	case <-after.C:
		return false
	}
}

// WaitExit waits for the process to exit and returns its exit code and log tail. Verify does not
// restart the node.
func (n *Node) WaitExit(timeout time.Duration) (code int, output string) {
	n.t.Helper()
	n.process.exitExpected = true
	n.decommissioned = true

	if !n.process.wait(timeout) {
		n.t.Fatalf("node %d is still running after %s; log:\n%s", n.ID, timeout, n.Tail(30))
	}
	return n.process.cmd.ProcessState.ExitCode(), n.Tail(200)
}

// Pause sends SIGSTOP, which leaves connections open but unresponsive. It waits for all threads to
// stop, because they can still acknowledge requests briefly after the signal.
func (n *Node) Pause() {
	n.t.Helper()

	n.process.paused = true
	n.signal(syscall.SIGSTOP)
	polltest.Eventually(n.t, fmt.Sprintf("wait for node %d to pause", n.ID),
		func(context.Context) error {
			return checkThreadsStopped(n.Pid())
		})
}

// Resume sends SIGCONT to a paused node.
func (n *Node) Resume() {
	n.t.Helper()
	n.process.paused = false
	n.signal(syscall.SIGCONT)
}

func (n *Node) signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.process.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		n.t.Fatalf("node %d: send signal %q: %v", n.ID, s, err)
	}
}

// Pid returns the process ID.
func (n *Node) Pid() int { return n.process.cmd.Process.Pid }
