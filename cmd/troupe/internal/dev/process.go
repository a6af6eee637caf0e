package dev

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/apply"
)

// nodeProcess is the child process of one node.
type nodeProcess struct {
	node     Node
	cmd      *exec.Cmd
	stopping atomic.Bool
	paused   atomic.Bool   // stopped with SIGSTOP
	exited   chan struct{} // closed when the process has exited
	err      error         // result of Wait; valid once exited is closed

	mu          sync.Mutex
	recentLines []string // guarded by mu
}

// maxRecentLines is the number of output lines included in an exit error.
const maxRecentLines = 10

// startProcess starts a node. If it exits unexpectedly, the process is sent on died.
func startProcess(o Options, n Node, out *logMux, died chan<- *nodeProcess) (*nodeProcess, error) {
	c := &nodeProcess{node: n, cmd: exec.Command(o.Binary, o.Args(n)...), exited: make(chan struct{})}
	c.cmd.Env = append(c.cmd.Environ(), FaultTokenEnv+"="+n.faultToken, PendingFileEnv+"="+n.pendingFile)
	c.cmd.Env = append(c.cmd.Env, apply.FileEnv+"=") // Only this process applies the file.
	c.cmd.SysProcAttr = childAttributes()

	r, w := io.Pipe()
	c.cmd.Stdout = w
	c.cmd.Stderr = w
	if err := c.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start node %d: %w", n.ID, err)
	}

	read := make(chan struct{})
	go func() {
		defer close(read)
		c.forwardOutput(r, out)
	}()
	go func() {
		c.err = c.cmd.Wait()
		w.Close()

		// The output is read to its end before the exit is reported, so that exitError has the last
		// lines.
		<-read
		close(c.exited)
		if !c.stopping.Load() {
			died <- c
		}
	}()
	return c, nil
}

// forwardOutput copies the node's output to out and retains the most recent lines.
func (p *nodeProcess) forwardOutput(r io.Reader, out *logMux) {
	s := bufio.NewScanner(r)
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		out.printNodeLine(p.node.ID, s.Text())

		p.mu.Lock()
		p.recentLines = append(p.recentLines, s.Text())
		if len(p.recentLines) > maxRecentLines {
			p.recentLines = p.recentLines[1:]
		}
		p.mu.Unlock()
	}
}

// exitStatus describes the exit status. The process must have exited.
func (p *nodeProcess) exitStatus() string {
	if p.err != nil {
		return p.err.Error()
	}
	return "exit code 0"
}

func (p *nodeProcess) exitError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Errorf("node %d exited unexpectedly (%s); last output:\n%s",
		p.node.ID, p.exitStatus(), strings.Join(p.recentLines, "\n"))
}

// hasExited reports whether the process has exited.
func (p *nodeProcess) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// isResponsive reports whether the process has neither exited nor been paused.
func (p *nodeProcess) isResponsive() bool { return !p.hasExited() && !p.paused.Load() }

// pauseTimeout limits the wait for a process to stop. A thread that takes longer is blocked in the
// kernel, for example on disk I/O, and stops before it returns to user space.
const pauseTimeout = 10 * time.Second

// setPaused pauses or resumes the process. Pausing waits for all threads to stop, because on a busy
// machine they can still serve requests after the signal is sent.
func (p *nodeProcess) setPaused(paused bool) error {
	p.paused.Store(paused)
	if !paused {
		return p.cmd.Process.Signal(resumeSignal)
	}

	if err := p.cmd.Process.Signal(pauseSignal); err != nil {
		return err
	}

	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	deadline := time.Now().Add(pauseTimeout)
	for p.paused.Load() && isRunning(p.cmd.Process.Pid) && time.Now().Before(deadline) {
		<-tick.C
	}
	return nil
}

// stop shuts the node down gracefully, kills it after shutdownTimeout, and waits for it to exit.
func (p *nodeProcess) stop() {
	p.terminate()
	select {
	case <-p.exited:
	case <-time.After(shutdownTimeout):
		p.kill()
	}
}

func (p *nodeProcess) terminate() {
	p.stopping.Store(true)
	if p.paused.Load() {
		_ = p.setPaused(false) // A paused process cannot handle SIGTERM.
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // The process may have exited.
}

// kill sends SIGKILL and waits for the process to exit.
func (p *nodeProcess) kill() {
	p.stopping.Store(true)
	_ = p.cmd.Process.Kill() // The process may have exited.
	<-p.exited
}

// logMux merges the output of several nodes, prefixing each line with the node name.
type logMux struct {
	mu    sync.Mutex
	w     io.Writer
	color bool
	file  string // if set and writable, receives node output instead of w
}

// colors are the ANSI foreground colors assigned to nodes in round-robin order.
var colors = []int{36, 33, 35, 32, 34, 31}

func (l *logMux) printNodeLine(id int, line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := fmt.Sprintf("node-%d", id)
	if l.file != "" && appendLog(l.file, name+" "+line) == nil {
		return
	}

	if l.color {
		name = fmt.Sprintf("\x1b[%dm%s\x1b[0m", colors[(id-1)%len(colors)], name)
	}
	fmt.Fprintln(l.w, name, line)
}

func (l *logMux) print(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprint(l.w, text)
}
