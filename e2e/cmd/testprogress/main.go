// Command testprogress runs "go test" for "./task test" and reports each package when it finishes.
//
// Usage:
//
//	testprogress PACKAGE_COUNT [go test arguments]
//
// "go test" prints its results in the order in which the packages start. The slowest packages start
// first, so it would be silent for most of the run. This command reads the JSON events instead,
// which arrive without that delay. It uses only the standard library, so that it adds nothing to a
// new user's first build.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"time"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run returns an error if "go test" fails or runs no test.
func run(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: testprogress PACKAGE_COUNT [go test arguments]")
	}
	total, err := strconv.Atoi(args[0])
	if err != nil {
		return fmt.Errorf("invalid package count: %w", err)
	}
	testArgs := args[1:]

	goTest := exec.Command("go", append([]string{"test", "-json"}, testArgs...)...)
	goTest.Stderr = os.Stderr
	events, err := goTest.StdoutPipe()
	if err != nil {
		return err
	}

	// Outlive an interrupted "go test". It would otherwise die from a broken pipe before it removes
	// its work directory, and the failures in unfinished packages would be lost.
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	start := time.Now()
	if err := goTest.Start(); err != nil {
		return err
	}

	listsOrMeasures := hasFlag(testArgs, "list") || hasFlag(testArgs, "bench")
	report := newReport(total, listsOrMeasures || slices.Contains(testArgs, "-v"))
	report.read(events)
	err = goTest.Wait()
	report.printSummary()

	elapsed := time.Since(start).Round(time.Second)
	if interrupted.Err() != nil {
		return fmt.Errorf("the tests were interrupted after %s", elapsed)
	}
	if err != nil {
		return fmt.Errorf("the tests failed after %s: go test: %w", elapsed, err)
	}
	if report.testsPassed == 0 && !listsOrMeasures {
		return errors.New("no test ran: check the -run pattern, and add -tags long for a long test")
	}

	fmt.Printf("The tests passed after %s.\n", elapsed)
	return nil
}

// hasFlag reports whether args contains the flag, with or without "=value".
func hasFlag(args []string, name string) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		flag, _, _ := strings.Cut(arg, "=")
		return flag == "-"+name
	})
}
