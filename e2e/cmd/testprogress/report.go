package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

const modulePrefix = "github.com/troupe-mq/troupe/"

// event is a line of "go test -json". See "go doc cmd/test2json".
type event struct {
	Action  string
	Package string
	Test    string  // empty if the event concerns the whole package
	Elapsed float64 // seconds
	Output  string
}

// packageRun collects the events of a package until it finishes, so that the output of concurrent
// packages is not interleaved.
type packageRun struct {
	output      []event
	succeeded   map[string]bool // tests that passed or were skipped
	failedTests []string        // without subtests
	cached      bool
}

// report prints a line for each finished package, and the output of each failed test.
type report struct {
	total   int  // number of packages
	verbose bool // also print the output of successful tests

	running  map[string]*packageRun // by import path
	passed   int
	cached   int      // included in passed
	failures []string // one line for each failed package

	testsPassed int
}

func newReport(total int, verbose bool) *report {
	return &report{total: total, verbose: verbose, running: make(map[string]*packageRun)}
}

// read handles events until the input ends. It prints any other line unchanged.
func (r *report) read(events io.Reader) {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')

		var e event
		if json.Unmarshal(line, &e) == nil {
			r.handle(e)
		} else {
			fmt.Printf("%s", line)
		}

		if err != nil {
			return
		}
	}
}

func (r *report) handle(e event) {
	// Compiler errors have no Package, because they can affect several.
	if e.Package == "" {
		fmt.Print(e.Output)
		return
	}

	run := r.running[e.Package]
	if run == nil {
		run = &packageRun{succeeded: make(map[string]bool)}
		r.running[e.Package] = run
	}

	if e.Action == "pass" && e.Test != "" {
		r.testsPassed++
	}

	switch e.Action {
	case "output":
		run.recordOutput(e)
		if r.streamsOutput() {
			fmt.Print(e.Output)
		}
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.finishPackage(run, e)
		} else {
			run.recordResult(e)
		}
	}
}

// streamsOutput reports whether output is printed as it arrives, which shows where a test hangs.
// With several packages, it would be interleaved.
func (r *report) streamsOutput() bool { return r.verbose && r.total == 1 }

func (r *report) finishPackage(run *packageRun, result event) {
	delete(r.running, result.Package)
	name := strings.TrimPrefix(result.Package, modulePrefix)
	failed := result.Action == "fail"

	if (failed || r.verbose) && !r.streamsOutput() {
		run.printOutput(r.verbose)
	}

	status := "ok"
	if failed {
		status = "FAIL"
		r.failures = append(r.failures, name+" "+strings.Join(run.failedTests, " "))
	} else {
		r.passed++
	}

	duration := fmt.Sprintf("%.1f s", result.Elapsed)
	if run.cached {
		duration = "cached"
		r.cached++
	}

	finished := r.passed + len(r.failures)
	fmt.Printf("[%3d/%d] %-4s %s (%s)\n", finished, r.total, status, name, duration)
}

func (r *report) printSummary() {
	fmt.Println()
	if len(r.failures) > 0 {
		fmt.Printf("Failures:\n  %s\n", strings.Join(r.failures, "\n  "))
	}
	fmt.Printf("packages: %d passed, %d failed (%d cached)\n", r.passed, len(r.failures), r.cached)
}

func (p *packageRun) recordOutput(e event) {
	p.output = append(p.output, e)
	if e.Test == "" && strings.Contains(e.Output, "\t(cached)") {
		p.cached = true
	}
}

func (p *packageRun) recordResult(e event) {
	if e.Action != "fail" {
		p.succeeded[e.Test] = true
		return
	}

	isSubtest := strings.Contains(e.Test, "/")
	if !isSubtest {
		p.failedTests = append(p.failedTests, e.Test)
	}
}

// printOutput prints the output of the package and of the tests that did not succeed, or all output
// if verbose is set. After a crash or a timeout, the responsible test has no result at all.
func (p *packageRun) printOutput(verbose bool) {
	for _, e := range p.output {
		if verbose || !p.succeeded[e.Test] {
			fmt.Print(e.Output)
		}
	}
}
