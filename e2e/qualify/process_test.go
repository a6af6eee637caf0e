//go:build qualify && linux

package qualify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// process is a server or an application that runs until it is stopped or the test ends.
type process struct {
	r      *run
	cmd    *exec.Cmd
	log    string
	exited chan struct{}
}

// startProcess starts cmd and appends its output to the log with the given name.
func (r *run) startProcess(name string, cmd *exec.Cmd) *process {
	p := &process{r: r, cmd: cmd, log: r.path(name + ".log"), exited: make(chan struct{})}
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	r.must("open the log", err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	r.must("start "+name, cmd.Start())
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		close(p.exited)
	}()
	r.Cleanup(func() { p.stop(syscall.SIGKILL) })
	return p
}

func (p *process) stop(signal syscall.Signal) {
	_ = p.cmd.Process.Signal(signal) // the process may have exited
	p.wait()
}

func (p *process) wait() {
	select {
	case <-p.exited:
	case <-time.After(waitTimeout):
		p.r.Fatalf("process did not exit within %v; see %s", waitTimeout, p.log)
	}
}

func (p *process) requireSuccess() {
	if p.wait(); !p.cmd.ProcessState.Success() {
		p.r.Fatalf("process failed: %v; see %s", p.cmd.ProcessState, p.log)
	}
}

func (p *process) requireRunning() {
	select {
	case <-p.exited:
		p.r.Fatalf("process exited unexpectedly: %v; see %s", p.cmd.ProcessState, p.log)
	default:
	}
}

// execute runs a command that must succeed and returns its output.
func (r *run) execute(name string, args ...string) string {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), waitTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		r.Fatalf("run %s %q: %v\n%s", name, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (r *run) path(name string) string { return filepath.Join(r.dir, name) }

func (r *run) writeFile(name string, lines ...string) (path string) {
	r.must("write "+name, os.WriteFile(r.path(name), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return r.path(name)
}

// requestJSON sends an HTTP request. request and response may be nil.
func (r *run) requestJSON(ctx context.Context, method, url string, request, response any) error {
	var body bytes.Buffer
	if request != nil {
		if err := json.NewEncoder(&body).Encode(request); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, url, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := r.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s: %s", method, req.URL.Path, resp.Status, text)
	}
	if err != nil || response == nil {
		return err
	}
	return json.Unmarshal(text, response)
}
