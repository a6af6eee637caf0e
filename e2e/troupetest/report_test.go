package troupetest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// artifactDirs returns the artifact directories that the test's clusters created.
func artifactDirs(t *testing.T) []string {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(t.ArtifactDir(), "cluster-*"))
	if err != nil {
		t.Fatal(err)
	}
	return dirs
}

// A failed test gets diagnostics and a rerun command, even if it failed after Close.
func TestArtifactsWrittenOnFailure(t *testing.T) {
	t.Setenv(seedEnvVar, "42")
	f := newRecordingTB(t)
	c := Start(f, Nodes(3))
	c.DelayResponses(1, time.Millisecond)
	c.Kill(2)
	c.Pause(3)
	c.Close()
	f.Errorf("injected failure")
	f.runCleanups()
	dirs := artifactDirs(t)
	if len(dirs) != 1 {
		t.Fatalf("%v:\n%s", dirs, &f.output)
	}
	const runFlag = " -run '^TestArtifactsWrittenOnFailure$' github.com/troupe-mq/troupe/e2e/troupetest\n"
	for name, wanted := range map[string][]string{
		"repeat.txt":  {"TROUPETEST_SEED=42", runFlag},
		"faults.txt":  {"s DelayResponses(1, 1ms)\n", "s Kill(2)\n", "s Pause(3)\n"},
		"node-1.json": {`"Running": true`, `"Node": 1`},
		"node-2.json": {`"Running": false`},
		"node-3.json": {`"Paused": true`},
		"node-2.log":  {"event=node.connected"},
	} {
		text, err := os.ReadFile(filepath.Join(dirs[0], name))
		for _, want := range wanted {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s has no %q (%v):\n%s", name, want, err, text)
			}
		}
	}
	for _, want := range []string{"node 3 log tail", "Kill(2)", dirs[0], runFlag} {
		if !strings.Contains(f.output.String(), want) {
			t.Errorf("output does not contain %q:\n%s", want, &f.output)
		}
	}
}

func TestSuccessLeavesNoArtifacts(t *testing.T) {
	f := newRecordingTB(t)
	Start(f)
	f.runCleanups()
	if dirs := artifactDirs(t); len(dirs) > 0 || f.output.Len() > 0 {
		t.Errorf("%v:\n%s", dirs, &f.output)
	}
}

// The Seed option overrides the environment variable, which must be numeric.
func TestSeedPrecedence(t *testing.T) {
	t.Setenv(seedEnvVar, "42")
	if o, err := resolveOptions([]Option{Seed(7)}); err != nil || o.seed != 7 {
		t.Errorf("%d: %v", o.seed, err)
	}
	t.Setenv(seedEnvVar, "many")
	if _, err := resolveOptions(nil); err == nil {
		t.Error("non-numeric seed was accepted")
	}
}

func TestRerunCommand(t *testing.T) {
	for want, r := range map[string]testRun{
		`TROUPETEST_SEED=1 go test -count=1 -artifacts -race -run '^TestA$/^it\x27s_2\.8$' a/b`: {
			test: "TestA/it's_2.8", flags: []string{"-race"},
		},
		`TROUPETEST_SEED=1 go test -count=1 -artifacts -run '^$' -bench '^BenchmarkA$' a/b`: {test: "BenchmarkA"},
		`$env:TROUPETEST_SEED=1; go test -count=1 -artifacts -run '^TestA$' a/b`: {test: "TestA",
			windows: true},
	} {
		r.seed, r.pkg = 1, "a/b"
		if got := r.rerunCommand(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
