//go:build qualify && linux

package qualify

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

// Counters that the report shows even if they are zero.
const (
	failedTasks   = "Failed Debezium tasks that the test restarted"
	failedThreads = "Failed threads that Streams replaced"
)

type event struct {
	elapsed time.Duration
	text    string
}

// report collects the results. Only addFailure may be called outside the test goroutine.
type report struct {
	version  string
	hash     [sha256.Size]byte
	software []string

	start, faultsStart time.Time
	faultsDuration     time.Duration
	activeFault        string
	completed          bool // false after a panic, which does not mark the test as failed in time

	faults, counts map[string]int
	usage          map[string]*series
	results        [][]any
	events         []event

	mu       sync.Mutex
	failures []string
}

func newReport() *report {
	return &report{
		start: time.Now(), faults: map[string]int{}, usage: map[string]*series{},
		counts: map[string]int{failedTasks: 0, failedThreads: 0},
	}
}

func (r *report) addFailure(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, text)
}

// markdown builds a document.
type markdown struct{ bytes.Buffer }

func (m *markdown) paragraph(text string) { m.WriteString("\n" + text + "\n") }

func (m *markdown) header(names ...any) {
	m.WriteString("\n")
	m.row(names...)
	m.WriteString(strings.Repeat("|---", len(names)) + "|\n")
}

func (m *markdown) row(cells ...any) {
	for _, cell := range cells {
		fmt.Fprintf(m, "| %v ", cell)
	}
	m.WriteString("|\n")
}

func (m *markdown) counts(name string, counts map[string]int) {
	m.header(name, "Count")
	for _, key := range slices.Sorted(maps.Keys(counts)) {
		m.row(key, counts[key])
	}
}

func (r *report) render(failed bool) []byte {
	var m markdown
	m.WriteString("# Release qualification\n")
	m.paragraph("`./task qualify` generates this report. " +
		"[Test suites](../internals/test-suites.md#release-qualification)\n" +
		"describes the workload, the checks and their limits.")
	failed = failed || !r.completed
	r.renderSummary(&m, failed)
	m.paragraph("## Results")
	m.paragraph("The standby is the promoted mirror. Records are the acknowledged events and jobs, which must\n" +
		"have their original offsets. The Debezium changes and the Streams results must match the table.")
	m.header("Cluster", "Records", "Table rows", "Debezium changes", "Streams results", "Completed jobs", "Schemas")
	for _, row := range r.results {
		m.row(row...)
	}
	m.counts("Event", r.counts)
	m.counts("Fault", r.faults)
	r.renderResources(&m)

	// The timeline helps to diagnose a failure. A report that passed is published without it.
	if failed {
		r.renderTimeline(&m)
	}
	return m.Bytes()
}

func (r *report) renderTimeline(m *markdown) {
	m.paragraph("## Timeline")
	m.paragraph("Recovery lasts from the end of a fault until all applications have progressed " +
		"and both clusters are healthy.")
	m.header("Time", "Event")
	for _, e := range r.events {
		m.row(e.elapsed, e.text)
	}
}

func (r *report) renderSummary(m *markdown, failed bool) {
	result := "**Passed**"
	if failed {
		result = "**Failed**"
	} else if r.faultsDuration < time.Hour {
		result = "Passed, but too short to qualify a release"
	}
	m.header("Property", "Value")
	m.row("Result", result)
	m.row("Binary", "`"+strings.Join(strings.Fields(r.version), " ")+"`")
	m.row("SHA-256", fmt.Sprintf("`%x`", r.hash))
	m.row("Start", r.start.UTC().Format(time.RFC3339))
	m.row("Duration of the faults", r.faultsDuration.Round(time.Second))
	m.row("Seed", *seed)
	m.row("Machine", fmt.Sprintf("%s/%s, %d CPUs", runtime.GOOS, runtime.GOARCH, runtime.NumCPU()))
	m.row("Applications", strings.Join(r.software, ", "))
	if r.activeFault != "" {
		m.row("Last fault", r.activeFault)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, failure := range r.failures {
		m.paragraph("```text\n" + failure + "\n```")
	}
}

func (r *report) renderResources(m *markdown) {
	m.paragraph("## Resources")
	m.paragraph("Each node is sampled after each fault. The medians cover one uninterrupted process of node 1.")
	m.paragraph("The primary's remote read cache is full from the start, and costs twice its size in memory.\n" +
		"A leak appears in the live heap.")
	m.header("Resource", "Node", "Maximum", "Limit", "Median by quarter", "Limit of the last quarter")
	for _, key := range slices.Sorted(maps.Keys(r.usage)) {
		s := r.usage[key]
		if q := s.medians(); q != nil {
			trend := fmt.Sprintf("%d, %d, %d, %d", q[0], q[1], q[2], q[3])
			m.row(s.name, s.node, s.peak, s.limit, trend, s.growthLimit())
		} else {
			m.row(s.name, s.node, s.peak, s.limit, "", "")
		}
	}
}
