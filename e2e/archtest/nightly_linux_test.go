package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestNightlyResumes(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write(".ci/nightly", readFile(t, ".ci/nightly"))
	write(".ci/nightly-suites", "a a\nb b\nc c\n")
	write("task", `#!/bin/sh
printf %s "$1" >> .task/ran
[ "$1" != "$INTERRUPT" ] || kill $PPID
[ "$1" != "$FAIL" ]
`)
	for _, step := range []struct {
		name, source, env, args string
		wantRan, wantOutput     string
		wantStatus              int
	}{
		{name: "interruption", env: "INTERRUPT=b", wantRan: "ab", wantStatus: 130},
		{name: "failure", env: "FAIL=b", wantRan: "bc", wantOutput: "2 passed, 1 failed", wantStatus: 1},
		{name: "rerun", wantRan: "b", wantOutput: "FAILED passed"},
		{name: "all passed", wantOutput: "3 passed, 0 failed"},
		{name: "interrupted fresh run", env: "INTERRUPT=b", args: "--fresh b c", wantRan: "b", wantStatus: 130},
		{name: "resumed fresh run", wantRan: "bc"},
		{name: "unknown suite", args: "--fresh a x", wantOutput: "unknown suite", wantStatus: 2},
		{name: "changed source", source: "package p", wantRan: "abc"},
	} {
		write("source.go", step.source)
		write("nightly.log", step.name) // redirected output is not source
		write("nohup.out", step.name)
		write(".task/ran", "")
		c := exec.CommandContext(t.Context(), "env", strings.Fields(step.env+" bash .ci/nightly "+step.args)...)
		c.Dir = dir
		output, err := c.CombinedOutput()
		if c.ProcessState.ExitCode() != step.wantStatus || !strings.Contains(string(output), step.wantOutput) {
			t.Fatalf("%s: got %v, want status %d and %q:\n%s", step.name, err, step.wantStatus, step.wantOutput, output)
		}
		if ran, err := os.ReadFile(filepath.Join(dir, ".task/ran")); err != nil || string(ran) != step.wantRan {
			t.Fatalf("%s: ran suites %q (error: %v), want %q", step.name, ran, err, step.wantRan)
		}
	}
}
