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

func (p *clientProcess) readOutput(out io.Reader) {
	for s := bufio.NewScanner(out); s.Scan(); {
		r, ok := parseRecord(s.Text())
		p.mu.Lock()
		if ok {
			p.got = append(p.got, r)
		} else {
			p.otherLines = append(p.otherLines, s.Text())
		}
		p.mu.Unlock()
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

func (w *stderrWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stderr.Write(b)
}

// records returns the records received so far.
func (p *clientProcess) records() []record {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.got[:len(p.got):len(p.got)]
}

// nonRecordLines returns the output lines that are not records.
func (p *clientProcess) nonRecordLines() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.otherLines[:len(p.otherLines):len(p.otherLines)]
}

func (p *clientProcess) hasExited() bool { return p.done.Err() != nil }

// stop signals the client to commit and leave its group, then waits for it to exit.
func (p *clientProcess) stop() {
	p.t.Helper()
	if err := p.cmd.Process.Signal(stopSignal); err != nil {
		p.t.Fatalf("%s: %v", p, err)
	}
	limit := time.AfterFunc(waitTimeout, func() { _ = p.cmd.Process.Signal(syscall.SIGKILL) })
	<-p.done.Done()
	if !limit.Stop() {
		p.t.Fatalf("client did not exit within %s: %s", waitTimeout, p)
	}
	// A JVM exits with 128 plus the signal number after running its shutdown hooks.
	if code := p.cmd.ProcessState.ExitCode(); code != 0 && code != 128+int(stopSignal) {
		p.t.Errorf("exit code %d: %s", code, p)
	}
}

// String summarizes the command and its output for failure messages.
func (p *clientProcess) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	errs := p.stderr.String()
	return fmt.Sprintf("%s: %d records, %v\n%s\n%s", strings.Join(p.cmd.Args, " "), len(p.got), p.err,
		strings.Join(p.otherLines, "\n"), errs[max(0, len(errs)-4000):])
}

// commandInDir returns a command with working directory dir.
func commandInDir(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = dir, os.Environ()
	return cmd
}
