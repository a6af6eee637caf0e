//go:build clients && root && linux

package clients

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

const continuityData = "../../docs/bench/continuity.json"

// continuityResult is the outcome of all trials of a scenario for one type of client.
type continuityResult struct {
	Seconds    float64 `json:"seconds"`          // the longest stall
	Errors     int     `json:"errors,omitempty"` // that the library returned to the application
	FirstError string  `json:"first_error,omitempty"`
	Skipped    int     `json:"skipped,omitempty"` // acknowledged records that a consumer did not receive
	Stopped    bool    `json:"stopped,omitempty"` // the client exited, or made no further progress
}

func (r continuityResult) String() string {
	if r.Stopped {
		return "stops"
	}

	text := fmt.Sprintf("%.2f", r.Seconds)
	if r.Errors > 0 {
		text += " E"
	}
	if r.Skipped > 0 {
		text += " S"
	}
	return text
}

// continuityColumn is the result of one scenario on one system.
type continuityColumn struct {
	Trials      int                         `json:"trials"`
	LoadAverage string                      `json:"load_average"` // of the last minute
	Results     map[string]continuityResult `json:"results"`      // by row
}

// reportContinuity compares the results of a scenario with Kafka's published results. With -update,
// it also publishes them.
func reportContinuity(t *testing.T, system string, s continuityScenario, column continuityColumn) {
	recoveryFilesMu.Lock()
	defer recoveryFilesMu.Unlock()

	published := readPublished[continuityColumn](t, continuityData)
	onKafka := published["kafka"][s.name].Results
	for _, row := range slices.Sorted(maps.Keys(column.Results)) {
		got := column.Results[row]
		t.Logf("%s: %s %s", row, got, got.FirstError)
		if !*recoveryOnKafka {
			checkContinuity(t, s, row, got, onKafka[row])
		}
	}

	if *update {
		published[system][s.name] = column
		tables := continuityTable("Producers", "producer", published) +
			continuityTable("Consumers", "consumer", published)
		publish(t, continuityData, published, "TestContinuity", tables)
	}
}

// checkContinuity fails the test if a client fares worse than on Kafka.
func checkContinuity(t *testing.T, s continuityScenario, row string, got, onKafka continuityResult) {
	if got.Stopped && !onKafka.Stopped {
		t.Errorf("%s stopped, but continues on Kafka", row)
	}

	failsOnKafka := onKafka.Errors > 0 || onKafka.Stopped
	if got.Errors > 0 && !failsOnKafka {
		t.Errorf("%s: got %d errors, want none as on Kafka; the first is: %s", row, got.Errors, got.FirstError)
	}

	maySkip := s.maySkip && (onKafka.Skipped > 0 || onKafka.Stopped)
	if got.Skipped > 0 && !maySkip {
		t.Errorf("%s: got %d skipped records, want none", row, got.Skipped)
	}
}

// continuityTable formats the rows whose names end with kind as a Markdown section. Each cell has
// Troupe's value, followed by Kafka's.
func continuityTable(title, kind string, published map[string]map[string]continuityColumn) string {
	var rows []string
	for _, column := range published["troupe"] {
		for row := range column.Results {
			if strings.HasSuffix(row, kind) && !slices.Contains(rows, row) {
				rows = append(rows, row)
			}
		}
	}
	slices.SortFunc(rows, func(a, b string) int { return cmp.Compare(strings.ToLower(a), strings.ToLower(b)) })

	text := "\n### " + title + "\n\n| Troupe / Kafka"
	for _, s := range continuityScenarios {
		text += " | " + s.name
	}
	text += " |\n" + strings.Repeat("| --- ", 1+len(continuityScenarios)) + "|\n"

	addLine := func(name string, value func(continuityColumn) string) {
		text += "| " + name
		for _, s := range continuityScenarios {
			var values []string
			for _, system := range []string{"troupe", "kafka"} {
				if column, measured := published[system][s.name]; measured && value(column) != "" {
					values = append(values, value(column))
				}
			}
			text += " | " + strings.Join(values, " / ")
		}
		text += " |\n"
	}
	for _, row := range rows {
		addLine(row, func(column continuityColumn) string {
			if result, measured := column.Results[row]; measured {
				return result.String()
			}
			return ""
		})
	}
	addLine("*Trials*", func(column continuityColumn) string { return fmt.Sprint(column.Trials) })
	addLine("*Load average*", func(column continuityColumn) string { return column.LoadAverage })
	return text
}
