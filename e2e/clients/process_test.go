//go:build clients

package clients

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// commandTimeout is the maximum duration of one command, including client installation.
const commandTimeout = 5 * time.Minute

// mustRun runs cmd and returns its standard output. It fails the test on error.
func mustRun(t *testing.T, cmd *exec.Cmd, input string) string {
	t.Helper()
	out, err := runCommand(cmd, input)
	if err != nil {
		t.Fatalf("%s\n%v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return out
}

// runCommand runs cmd and returns its standard output, followed by standard error if it fails.
func runCommand(cmd *exec.Cmd, input string) (string, error) {
	var out, errs bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &errs
	if err := cmd.Start(); err != nil {
		return "", err
	}
	limit := time.AfterFunc(commandTimeout, func() { _ = cmd.Process.Kill() })
	err := cmd.Wait()
	if !limit.Stop() {
		err = fmt.Errorf("timed out after %s: %w", commandTimeout, err)
	}
	if err != nil {
		return out.String() + "\n" + errs.String(), err
	}
	return out.String(), nil
}

// clientProcess is a background client, usually a consumer group member.
type clientProcess struct {
	t    *testing.T
	cmd  *exec.Cmd
	done context.Context // canceled when the process exits

	mu         sync.Mutex
	got        []record
	otherLines []string // output lines that are not records
	stderr     bytes.Buffer
	err        error // result of cmd.Wait
}

// startClient starts cmd and collects its output. Test cleanup kills the process.
func startClient(t *testing.T, cmd *exec.Cmd) *clientProcess {
	t.Helper()
	done, ended := context.WithCancel(context.Background())
	m := &clientProcess{t: t, cmd: cmd, done: done}
	out, w := io.Pipe()
	cmd.Stdout, cmd.Stderr = w, (*stderrWriter)(m)
	if err := cmd.Start(); err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	var reading sync.WaitGroup
	reading.Go(func() { m.readOutput(out) })
	go func() {
		err := cmd.Wait()
		w.Close()
		reading.Wait()
		m.mu.Lock()
		m.err = err
		m.mu.Unlock()
		ended()
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-done.Done()
	})
	return m
}

func (m *clientProcess) readOutput(out io.Reader) {
	for s := bufio.NewScanner(out); s.Scan(); {
		r, ok := parseRecord(s.Text())
		m.mu.Lock()
		if ok {
			m.got = append(m.got, r)
		} else {
			m.otherLines = append(m.otherLines, s.Text())
		}
		m.mu.Unlock()
	}
}

// parseRecord parses a line of consumer output, ignoring the field labels that Kafka's console
// consumer adds.
func parseRecord(line string) (r record, ok bool) {
	f := strings.Split(line, "\t")
	if len(f) != 4 {
		return r, false
	}
	p, err1 := strconv.ParseInt(strings.TrimPrefix(f[0], "Partition:"), 10, 32)
	o, err2 := strconv.ParseInt(strings.TrimPrefix(f[1], "Offset:"), 10, 64)
	return record{partition: int32(p), offset: o, key: f[2], value: f[3]}, err1 == nil && err2 == nil
}

// stderrWriter collects a client's standard error.
type stderrWriter clientProcess

func (m *stderrWriter) Write(b []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stderr.Write(b)
}

// records returns the records received so far.
func (m *clientProcess) records() []record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.got[:len(m.got):len(m.got)]
}

// nonRecordLines returns the output lines that are not records.
func (m *clientProcess) nonRecordLines() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.otherLines[:len(m.otherLines):len(m.otherLines)]
}

func (m *clientProcess) hasExited() bool { return m.done.Err() != nil }

// stop signals the client to commit and leave its group, then waits for it to exit.
func (m *clientProcess) stop() {
	m.t.Helper()
	if err := m.cmd.Process.Signal(stopSignal); err != nil {
		m.t.Fatalf("%s: %v", m, err)
	}
	limit := time.AfterFunc(waitTimeout, func() { _ = m.cmd.Process.Signal(syscall.SIGKILL) })
	<-m.done.Done()
	if !limit.Stop() {
		m.t.Fatalf("client did not exit within %s: %s", waitTimeout, m)
	}
	// A JVM exits with 128 plus the signal number after running its shutdown hooks.
	if code := m.cmd.ProcessState.ExitCode(); code != 0 && code != 128+int(stopSignal) {
		m.t.Errorf("exit code %d: %s", code, m)
	}
}

// String summarizes the command and its output for failure messages.
func (m *clientProcess) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	errs := m.stderr.String()
	return fmt.Sprintf("%s: %d records, %v\n%s\n%s", strings.Join(m.cmd.Args, " "), len(m.got), m.err,
		strings.Join(m.otherLines, "\n"), errs[max(0, len(errs)-4000):])
}

// commandInDir returns a command with working directory dir.
func commandInDir(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = dir, os.Environ()
	return cmd
}
