package goldentest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSupersetReportsFirstDifference(t *testing.T) {
	for _, c := range []struct{ got, want, problem string }{
		{`{"B":2,"A":[{"X":1,"Y":2}]}`, `{"A":[{"X":1}]}`, ""},
		{"\x01" + `{"A":1,"B":2}`, "\x01" + `{"A":1}`, ""},
		{`{"A":[{"Y":1}]}`, `{"A":[{"X":1}]}`, "$.A[0].X is missing"},
		{`{}`, `{"A":null}`, "$.A is missing"},
		{`{"A":"1"}`, `{"A":1}`, "$.A is"},
		{`{"A":{"B":1}}`, `{"A":1}`, "$.A is"},
		{`{"A":1}`, `{"A":{}}`, "$.A is"},
		{`[1,2]`, `[1]`, "$ is"},
		{`9223372036854775807`, `9223372036854775806`, "$ is"},
		{"\x02{}", "\x01{}", "version byte is 2"},
		{"\x01binary", "\x01{}", "invalid JSON"},
	} {
		err := checkSuperset([]byte(c.got), []byte(c.want))
		if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("checkSuperset(%q, %q) = %v, want %q", c.got, c.want, err, c.problem)
		}
	}
}

func TestUpdateOnlyAddsRevisions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ping.json")
	const first, second = `{"A":1}`, `{"A":1,"B":2}`

	for _, step := range []struct {
		got     string
		update  bool
		problem string
	}{
		{first, false, "-update to create " + path},
		{first, true, ""},
		{first, true, ""},
		{`{"Renamed":1}`, true, Advice},
		{second, false, "ping.2.json"},
		{second, true, ""},
		{second, false, ""},
		{first, true, "ping.2.json: the field $.B is missing"},
	} {
		err := checkRevisions(path, []byte(step.got), step.update)
		if (err == nil) != (step.problem == "") || err != nil && !strings.Contains(err.Error(), step.problem) {
			t.Fatalf("%+v: got error %v", step, err)
		}
	}

	revisions, err := readRevisions(path)
	if err != nil || !slices.EqualFunc(revisions, []string{first, second},
		func(got []byte, want string) bool { return string(got) == want }) {
		t.Errorf("got revisions %q (%v), want %s and %s", revisions, err, first, second)
	}
}

// errorCounter counts the failures that a check reports.
type errorCounter struct {
	testing.TB
	errors int
}

func (c *errorCounter) Errorf(string, ...any) { c.errors++ }

func TestUnusedGoldenFileIsReported(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"ping.json", "ping.2.json", "removed.json"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}

	counter := &errorCounter{TB: t}
	CheckAllUsed(counter, dir, func(name string) bool { return name == "ping" })
	if counter.errors != 1 {
		t.Errorf("got %d errors, want 1", counter.errors)
	}
}
