//go:build kafka && unix

package kafkasuite

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

type status string

const (
	statusPassed   status = "passed"
	statusFailed   status = "failed"
	statusExcluded status = "excluded"
	statusSkipped  status = "skipped" // disabled in Kafka, or used no node
	statusNotRun   status = "not run"
)

// invocation is the outcome of a test method for one set of parameters, before exclusions apply.
type invocation struct {
	Name    string `json:"name"`
	Status  status `json:"status"`
	Message string `json:"message,omitempty"`
	Needs   string `json:"needs,omitempty"` // the unmet requirement that caused the failure
}

type result struct {
	Test        string       `json:"test"`
	Binary      string       `json:"binary"` // SHA-256 prefix
	Seconds     float64      `json:"seconds"`
	Invocations []invocation `json:"invocations"`
}

// resultLog is an append-only file with one JSON result per line. The last result of a test applies.
type resultLog struct {
	file   *os.File
	byTest map[string]result
}

// openResults opens results.jsonl in dir. It discards earlier results unless retain is set, and
// always discards an incomplete last line.
func openResults(dir string, retain bool) (*resultLog, error) {
	err := os.MkdirAll(dir, 0o755)
	name := filepath.Join(dir, "results.jsonl")
	var content []byte
	if err == nil && retain {
		content, err = os.ReadFile(name)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	content = content[:bytes.LastIndexByte(content, '\n')+1]
	l := &resultLog{byTest: make(map[string]result)}
	for line := range bytes.Lines(content) {
		var r result
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, fmt.Errorf("reading %s: %w", name, err)
		}
		l.byTest[r.Test] = r
	}
	if l.file, err = os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644); err != nil {
		return nil, err
	}
	return l, l.file.Truncate(int64(len(content)))
}

func (l *resultLog) append(r result) error {
	l.byTest[r.Test] = r
	return json.NewEncoder(l.file).Encode(r)
}

// summarize prints the failed invocations and a Markdown table of test methods per area. It returns
// the totals.
func summarize(w io.Writer, tests []string, x exclusions, results map[string]result) map[status]int {
	total, byArea, binaries := map[status]int{}, map[string]map[status]int{}, map[string]bool{}
	for _, test := range tests {
		r, area := results[test], areaOf(test)
		s := x.statusOf(test, r)
		if byArea[area] == nil {
			byArea[area] = map[status]int{}
		}
		byArea[area][s]++
		total[s]++
		for _, i := range r.Invocations {
			binaries[r.Binary] = true
			if s == statusFailed && x.invocationStatus(i) == statusFailed {
				fmt.Fprintf(w, "\nFAIL %s\n  %s\n  %s\n", test, i.Name, i.Message)
			}
		}
	}
	const row = "| %-12v | %6v | %6v | %8v | %7v | %7v |\n"
	printCounts := func(name string, n map[status]int) {
		fmt.Fprintf(w, row, name,
			n[statusPassed], n[statusFailed], n[statusExcluded], n[statusSkipped], n[statusNotRun])
	}
	fmt.Fprintf(w, "\n"+row, "Area", "Passed", "Failed", "Excluded", "Skipped", "Not run")
	fmt.Fprintf(w, row, "---", "---:", "---:", "---:", "---:", "---:")
	for _, area := range areas {
		if counts, ok := byArea[area.name]; ok {
			printCounts(area.name, counts)
		}
	}
	printCounts("total", total)
	if len(binaries) > 1 {
		fmt.Fprintf(w, "\nThese results come from %d different Troupe binaries.\n", len(binaries))
	}
	return total
}
