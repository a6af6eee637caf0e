package troupetest

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// run is one run of a test, as far as it can be repeated.
type run struct {
	test    string
	seed    uint64
	pkg     string
	flags   []string // that it was built with
	windows bool     // where the shell is PowerShell
}

// thisRun is that of a test in this process.
func thisRun(test string, seed uint64) run {
	r := run{test: test, seed: seed, pkg: ".", windows: runtime.GOOS == "windows"}
	built, ok := debug.ReadBuildInfo()
	if !ok {
		return r
	}
	if pkg, isTest := strings.CutSuffix(built.Path, ".test"); isTest {
		r.pkg = pkg
	}
	for _, s := range built.Settings {
		switch s.Key {
		case "-race":
			r.flags = append(r.flags, s.Key)
		case "-tags":
			r.flags = append(r.flags, fmt.Sprintf("-tags '%s'", s.Value))
		}
	}
	return r
}

// command is what repeats the run.
func (r run) command() string {
	seed := fmt.Sprintf("%s=%d", seedVariable, r.seed)
	if r.windows {
		seed = "$env:" + seed + ";"
	}
	only := "-run"
	if strings.HasPrefix(r.test, "Benchmark") {
		only = "-run '^$' -bench"
	}
	words := append([]string{seed, "go test -count=1 -artifacts"}, r.flags...)
	return strings.Join(append(words, only, "'"+r.pattern()+"'", r.pkg), " ")
}

// pattern matches the test and no other. It has no quote, which each shell wants in another way.
func (r run) pattern() string {
	levels := strings.ReplaceAll(regexp.QuoteMeta(r.test), "/", "$/^")
	return "^" + strings.ReplaceAll(levels, "'", `\x27`) + "$"
}
