//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// stopTimeout exceeds the shutdown timeout of "troupe dev", which must outlive its nodes.
	stopTimeout  = 30 * time.Second
	maxLogBytes  = 16 << 20
	maxTailBytes = 64 << 10
	// maxErrorLines is the number of output lines in the error for an unexpected exit.
	maxErrorLines = 12
)

// supervisor runs child processes. It is not safe for concurrent use.
type supervisor struct {
	dir      string                  // receives one log file per child
	fail     context.CancelCauseFunc // called when a child exits
	children []child
}

type child struct {
	process *os.Process
	exited  chan struct{}
}

// start starts cmd and logs its standard error.
func (s *supervisor) start(name string, cmd *exec.Cmd) error {
	log := logFile(filepath.Join(s.dir, name+".log"))
	var tail tailBuffer
	cmd.Stderr = io.MultiWriter(&tail, log)
	cmd.SysProcAttr = childAttributes()
	cmd.WaitDelay = stopTimeout

	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}

	c := child{process: cmd.Process, exited: make(chan struct{})}
	s.children = append(s.children, c)

	go func() {
		_ = cmd.Wait() // ProcessState describes the result.
		s.fail(fmt.Errorf("%s exited unexpectedly (%s); last lines of %s:\n%s",
			name, cmd.ProcessState, log, tail.lastLines(maxErrorLines)))
		close(c.exited)
	}()
	return nil
}

// stopAll stops the children in reverse start order and waits for them to exit.
func (s *supervisor) stopAll() {
	signal.Ignore(syscall.SIGPIPE) // Ctrl-C also stops a program that reads the output, such as tee.
	fmt.Println("Stopping...")

	for _, c := range slices.Backward(s.children) {
		_ = c.process.Signal(syscall.SIGTERM) // The process may have exited.
		kill := time.AfterFunc(stopTimeout, func() { _ = c.process.Kill() })
		<-c.exited
		kill.Stop()
	}
}

// logFile is the path of a log that is rotated at maxLogBytes, with one previous file retained.
type logFile string

// Write appends to the log. It ignores errors, which would otherwise close the child's output.
func (l logFile) Write(p []byte) (int, error) {
	path := string(l)
	if info, err := os.Stat(path); err == nil && info.Size() >= maxLogBytes {
		_ = os.Rename(path, path+".1")
	}

	if f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err == nil {
		_, _ = f.Write(p)
		f.Close()
	}
	return len(p), nil
}

// tailBuffer retains the last maxTailBytes of its input. It is safe for concurrent use.
type tailBuffer struct {
	mu   sync.Mutex
	data []byte
}

// Write implements io.Writer.
func (b *tailBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = append(b.data, p...)
	b.data = b.data[max(0, len(b.data)-maxTailBytes):]
	return len(p), nil
}

func (b *tailBuffer) lastLines(n int) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	lines := strings.Split(strings.TrimSpace(string(b.data)), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
