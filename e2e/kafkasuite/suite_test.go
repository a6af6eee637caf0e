//go:build kafka && unix

package kafkasuite

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

var (
	selection = flag.String("tests", "*", "comma-separated classes, methods, area:NAME or subset:NAME")
	dryRun    = flag.Bool("dry-run", false, "print the selected tests without running them")
	resume    = flag.Bool("resume", false, "retain earlier results and run only tests without a result")
	retry     = flag.Bool("retry", false, "like -resume, but also rerun failed tests")
	report    = flag.Bool("report", false, "summarize earlier results without running tests")
	update    = flag.Bool("update", false, "record the statuses of the selected tests in "+expectedFile)
	workers   = flag.Int("workers", 2, "number of concurrent tests")
	timeout   = flag.Duration("test-timeout", 5*time.Minute, "timeout for each test invocation")
	outputDir = flag.String("output", ".task/kafkasuite/run", "result and log directory, relative to the repository")
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fromRoot resolves a path relative to the repository root.
func fromRoot(t *testing.T, name string) string {
	t.Helper()
	if !filepath.IsAbs(name) {
		name = filepath.Join("..", "..", name)
	}
	name, err := filepath.Abs(name)
	must(t, err)
	return name
}

func TestKafkaSuite(t *testing.T) {
	if *workers < 1 || *workers > maxWorkers {
		t.Fatalf("-workers is %d, want 1 to %d", *workers, maxWorkers)
	}
	classpath, catalog := buildAdapter(t)
	text, err := os.ReadFile("exclusions.txt")
	must(t, err)
	excluded, err := parseExclusions(string(text), catalog)
	must(t, err)
	tests, err := selectTests(catalog, strings.Split(*selection, ","))
	must(t, err)
	if *dryRun {
		for _, test := range tests {
			fmt.Printf("%s\t%s\t%s\n", areaOf(test), test, excluded.reason(test))
		}
		return
	}

	dir := fromRoot(t, *outputDir)
	results, err := openResults(dir, *resume || *retry || *report)
	must(t, err)
	defer results.file.Close()
	if !*report {
		pending := slices.DeleteFunc(slices.Clone(tests), func(test string) bool {
			s := excluded.statusOf(test, results.byTest[test])
			return s != statusNotRun && (s != statusFailed || !*retry)
		})
		config := workerConfig{
			classpath: classpath,
			binary:    fromRoot(t, cmp.Or(os.Getenv("E2E_BIN"), "bin/troupe")),
			logDir:    filepath.Join(dir, "logs"),
			timeout:   *timeout,
		}
		runTests(t, config, pending, excluded, results)
	}
	// The current exclusions also apply to earlier results, so -report shows the effect of an edit.
	if total := summarize(os.Stdout, tests, excluded, results.byTest); total[statusFailed]+total[statusNotRun] > 0 {
		t.Errorf("%d tests failed and %d did not run; see %s, and continue with -resume or -retry",
			total[statusFailed], total[statusNotRun], dir)
	}
	checkExpectations(t, catalog, observedStatuses(tests, excluded, results.byTest))
}

// runTests runs the tests, and records and prints each result. It returns early on SIGINT or SIGTERM.
func runTests(t *testing.T, config workerConfig, tests []string, excluded exclusions, results *resultLog) {
	binaryHash := hashFiles(t, config.binary)
	ctx, cancel := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	queue := make(chan string, len(tests))
	for _, test := range tests {
		queue <- test
	}
	close(queue)

	var mu sync.Mutex
	finished := 0
	record := func(r result) error {
		mu.Lock()
		defer mu.Unlock()
		finished++
		r.Binary = binaryHash
		s := excluded.statusOf(r.Test, r)
		fmt.Printf("[%d/%d] %-8s %s (%.1fs)\n", finished, len(tests), s, r.Test, r.Seconds)
		if err := results.append(r); err != nil || s != statusPassed {
			return err
		}
		return os.RemoveAll(filepath.Join(config.logDir, r.Test))
	}
	var wg sync.WaitGroup
	for i := range *workers {
		wg.Go(func() {
			w := &worker{workerConfig: config, index: i}
			if err := drain(ctx, w, queue, record); err != nil && ctx.Err() == nil {
				t.Error(err)
				cancel()
			}
		})
	}
	wg.Wait()
}

func drain(ctx context.Context, w *worker, queue <-chan string, record func(result) error) error {
	defer w.stop()
	for test := range queue {
		r, err := w.run(ctx, test)
		if err != nil {
			return fmt.Errorf("running %s: %w", test, err)
		}
		if err := record(r); err != nil {
			return fmt.Errorf("recording the result of %s: %w", test, err)
		}
	}
	return nil
}
