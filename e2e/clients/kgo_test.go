//go:build clients

package clients

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// kgoSkips matches the franz-go tests that run separately because they have fixed deadlines
// regardless of machine load.
const kgoSkips = "^(TestTxnEtl|TestShareGroupETL)$"

// kgoRequiredTests must pass without being skipped.
var kgoRequiredTests = []string{
	"TestGroupETL/range", "TestGroupETL/cooperative-sticky", "TestGroupETL/cooperative-sticky/static",
	"TestGroupETL/range/848", "TestGroupETL/sticky/848", "TestGroupETL/sticky/848/static", "Test848RegexBrokerResolves",
	"TestShareGroup", "TestShareGroupAckOnClose", "TestShareGroupOffsetsAdmin", "TestConsumeRegexShareSkipsInternal",
	"TestGroupSimple", "TestConsumeRegex", "TestPing", "TestUnknownGroupOffsetFetchPinned",
	"TestClient_ProduceLargeMessages",
}

// TestKgo runs franz-go's test suite with its default of 500,000 records. TestGroupETL and
// TestShareGroupETL copy records through a chain of groups with changing membership. No record may
// be lost, and only share groups may reorder or duplicate records.
func TestKgo(t *testing.T) {
	c := cluster.Start(t, 3)
	source := copyFranzSource(t)
	runKgoTests(t, c, source, kgoRequiredTests, "-skip", kgoSkips)
	runKgoTests(t, c, source, []string{"TestShareGroupETL"}, "-run", "^TestShareGroupETL$")
}

// runKgoTests runs the franz-go tests selected by flags and checks that the required tests passed.
func runKgoTests(t *testing.T, c *cluster.Cluster, source string, required []string, flags ...string) {
	t.Helper()
	test := exec.Command("go",
		slices.Concat([]string{"test", "-count=1", "-v", "-timeout", "15m"}, flags, []string{"./pkg/kgo"})...)
	test.Dir = source
	test.Env = append(os.Environ(), "KGO_SEEDS="+strings.Join(c.Seeds(), ","), "KGO_LOG_LEVEL=none", "GOFLAGS=-mod=mod")
	out, err := test.CombinedOutput() // bounded by -timeout
	results := regexp.MustCompile(`(?m)^ *--- (PASS|FAIL|SKIP): .*$`).FindAllString(string(out), -1)
	if err != nil {
		log := filepath.Join(os.TempDir(), "troupe-kgo.log")
		_ = os.WriteFile(log, out, 0o644)
		t.Fatalf("%v\n%s\nfull output: %s", err, strings.Join(results, "\n"), log)
	}
	for _, name := range required {
		if !strings.Contains(string(out), "--- PASS: "+name+" (") {
			t.Errorf("%s did not run:\n%s", name, strings.Join(results, "\n"))
		}
	}
	t.Log(strings.Join(results, "\n"))
}

// copyFranzSource copies franz-go out of the read-only module cache and returns the directory.
func copyFranzSource(t *testing.T) string {
	t.Helper()
	const module = "github.com/twmb/franz-go"
	version := strings.TrimSpace(mustRun(t, exec.Command("go", "list", "-m", "-f", "{{.Version}}", module), ""))
	var cached struct{ Dir string }
	if err := json.Unmarshal([]byte(mustRun(t, exec.Command("go", "mod", "download", "-json", module+"@"+version), "")),
		&cached); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "franz-go")
	if err := os.CopyFS(dir, os.DirFS(cached.Dir)); err != nil {
		t.Fatal(err)
	}
	return dir
}
