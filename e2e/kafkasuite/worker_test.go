//go:build kafka && unix

package kafkasuite

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// Each worker has its own ports, above those of the other suites and Linux's ephemeral range.
const (
	firstPort      = 61000
	portsPerWorker = 250
	maxWorkers     = 16
)

type workerConfig struct {
	classpath, binary, logDir string
	timeout                   time.Duration // per invocation
}

// event is one output line of Worker.java: the result of an invocation, or the end of a method.
type event struct {
	invocation
	Done    bool `json:"done"`
	Restart bool `json:"restart"` // the method leaked threads
}

// worker runs tests sequentially in a JVM, which it replaces after a timeout, crash or thread leak.
type worker struct {
	workerConfig
	index int

	cmd     *exec.Cmd // nil while stopped
	stdin   io.Writer
	events  chan event
	tempDir string
}

// run runs all invocations of a test method. Test failures, including timeouts, are not errors.
func (w *worker) run(ctx context.Context, test string) (r result, err error) {
	if err := os.RemoveAll(filepath.Join(w.logDir, test)); err != nil {
		return r, err
	}
	if w.cmd == nil {
		if err := w.start(); err != nil {
			return r, err
		}
	}
	if _, err := fmt.Fprintln(w.stdin, test); err != nil {
		return r, err
	}
	start := time.Now()
	invocations := w.collect(ctx)
	return result{Test: test, Seconds: time.Since(start).Seconds(), Invocations: invocations}, ctx.Err()
}

// collect receives results until the current method ends.
func (w *worker) collect(ctx context.Context) (all []invocation) {
	abort := func(message string) []invocation {
		w.stop()
		name := fmt.Sprint("invocation ", len(all)+1)
		return append(all, invocation{Name: name, Status: statusFailed, Message: message})
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(w.timeout):
			return abort(fmt.Sprint("timed out after ", w.timeout))
		case e, ok := <-w.events:
			switch {
			case !ok:
				return abort("the JVM exited")
			case !e.Done:
				all = append(all, e.invocation)
				continue
			case len(all) == 0:
				return abort("JUnit found no invocation of the method")
			case e.Restart:
				w.stop()
			}
			return all
		}
	}
}

func (w *worker) start() (err error) {
	if w.tempDir, err = os.MkdirTemp("", "troupe-kafkasuite-"); err != nil {
		return err
	}
	cmd := exec.Command("java", slices.Concat(jvmFlags, []string{
		"-ea", "-Xmx2g", "-cp", w.classpath,
		"-Djava.io.tmpdir=" + w.tempDir,
		"-Dtroupe.binary=" + w.binary,
		fmt.Sprint("-Dtroupe.port.first=", firstPort+w.index*portsPerWorker),
		fmt.Sprint("-Dtroupe.port.count=", portsPerWorker),
		"troupe.Worker", w.logDir,
	})...)
	cmd.Dir, cmd.Stderr = w.tempDir, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if w.stdin, err = cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	w.cmd, w.events = cmd, make(chan event)
	go readEvents(stdout, w.events)
	return nil
}

func readEvents(r io.Reader, events chan<- event) {
	defer close(events)
	for lines := bufio.NewScanner(r); lines.Scan(); {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			fmt.Println(lines.Text()) // a warning from the JVM
			continue
		}
		events <- e
	}
}

// stop kills the JVM's process group, which includes its nodes, and deletes their data.
func (w *worker) stop() {
	if w.cmd != nil {
		_ = syscall.Kill(-w.cmd.Process.Pid, syscall.SIGKILL)
		_ = w.cmd.Wait()
		for range w.events {
		}
		w.cmd = nil
	}
	_ = os.RemoveAll(w.tempDir)
}
