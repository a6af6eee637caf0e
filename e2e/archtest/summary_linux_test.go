package archtest

import (
	"os/exec"
	"strings"
	"testing"
)

// The summary script determines the exit status of "./task test".
func TestSummaryReportsFailures(t *testing.T) {
	const passing = "?   \tempty\t[no test files]\nok  \tgood\t0.1s\n"
	for _, tc := range []struct {
		input, want string
		status      int
	}{
		{"go-test-exit=0\n", "packages: 1 passed, 0 failed\n", 0},
		{"--- FAIL: TestX (0.00s)\nFAIL\nFAIL\tbad\t0.1s\ngo-test-exit=1\n", "Failures:\n  bad TestX\n", 1},
		{"FAIL\tbad [build failed]\ngo-test-exit=1\n", "packages: 1 passed, 1 failed\n", 1},
		{"", "The tests failed", 1},
	} {
		c := exec.CommandContext(t.Context(), "sh", repoRoot+"/.ci/test-summary")
		c.Stdin = strings.NewReader(passing + tc.input)
		output, err := c.CombinedOutput()
		if c.ProcessState.ExitCode() != tc.status || !strings.Contains(string(output), tc.want) ||
			strings.Contains(string(output), "empty") {
			t.Errorf("input %q: got %v, want status %d and %q:\n%s", tc.input, err, tc.status, tc.want, output)
		}
	}
}
