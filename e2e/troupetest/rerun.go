package troupetest

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// testRun holds the parameters needed to repeat a test.
type testRun struct {
	test    string
	seed    uint64
	pkg     string
	flags   []string // build flags
	windows bool     // use PowerShell syntax
}

// currentTestRun describes a test in the running binary.
func currentTestRun(test string, seed uint64) testRun {
	r := testRun{test: test, seed: seed, pkg: ".", windows: runtime.GOOS == "windows"}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return r
	}

	if pkg, isTest := strings.CutSuffix(info.Path, ".test"); isTest {
		r.pkg = pkg
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "-race":
			r.flags = append(r.flags, s.Key)
		case "-tags":
			r.flags = append(r.flags, fmt.Sprintf("-tags '%s'", s.Value))
		}
	}
	return r
}

// rerunCommand returns the shell command that repeats the test.
func (r testRun) rerunCommand() string {
	seed := fmt.Sprintf("%s=%d", seedEnvVar, r.seed)
	if r.windows {
		seed = "$env:" + seed + ";"
	}

	selector := "-run"
	if strings.HasPrefix(r.test, "Benchmark") {
		selector = "-run '^$' -bench"
	}

	args := append([]string{seed, "go test -count=1 -artifacts"}, r.flags...)
	return strings.Join(append(args, selector, "'"+r.runPattern()+"'", r.pkg), " ")
}

// runPattern returns a -run pattern that matches only this test. It contains no single quotes,
// because shells escape them differently.
func (r testRun) runPattern() string {
	levels := strings.ReplaceAll(regexp.QuoteMeta(r.test), "/", "$/^")
	return "^" + strings.ReplaceAll(levels, "'", `\x27`) + "$"
}
