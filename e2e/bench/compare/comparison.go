package compare

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// Comparison holds all results of a comparison and the environment that produced them.
type Comparison struct {
	Machine   measure.Machine   `json:"machine"`
	Versions  map[string]string `json:"versions"`
	Settings  map[string]string `json:"settings"`
	GroupRuns []*GroupRun       `json:"heats"`
}

// GroupRun is one run of a case group against every system.
type GroupRun struct {
	When       time.Time                `json:"when"`
	Group      string                   `json:"group"`
	Load       string                   `json:"load"` // load averages before the run
	Raw        measure.HardwareBaseline `json:"raw"`
	SystemRuns []*SystemRun             `json:"turns"` // in execution order
}

// SystemRun is one system's part of a GroupRun, measured on a new cluster.
type SystemRun struct {
	System  string                     `json:"contestant"`
	Samples map[string]*measure.Sample `json:"samples"` // by case name
}

// runCount returns the number of recorded runs of a case group.
func (d *Comparison) runCount(group string) (n int) {
	for _, h := range d.GroupRuns {
		if h.Group == group {
			n++
		}
	}
	return n
}

// load reads previous results from path. An empty path or a missing file is not an error.
func (d *Comparison) load(path string) error {
	if path == "" {
		return nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	strict := json.NewDecoder(bytes.NewReader(text))
	strict.DisallowUnknownFields()
	if err := strict.Decode(d); err != nil {
		return fmt.Errorf("%s is not a compatible comparison report; use a new file: %w", path, err)
	}
	d.upgradeNames()
	return nil
}

// renamedWords maps words in the case and group names of older reports to their replacements.
var renamedWords = map[string]string{
	"flood":    "throughput",
	"one":      "sequential",
	"form":     "bootstrap",
	"crowd":    "partitions",
	"confined": "memory-limit",
	"life":     "lifecycle",
}

// upgradeNames replaces the case and group names of older reports with the current names.
func (d *Comparison) upgradeNames() {
	for _, g := range d.GroupRuns {
		g.Group = currentName(g.Group)
		for _, run := range g.SystemRuns {
			samples := make(map[string]*measure.Sample, len(run.Samples))
			for name, s := range run.Samples {
				samples[currentName(name)] = s
			}
			run.Samples = samples
		}
	}
}

// currentName applies renamedWords to a hyphenated name.
func currentName(name string) string {
	words := strings.Split(name, "-")
	for i, word := range words {
		if renamed, ok := renamedWords[word]; ok {
			words[i] = renamed
		}
	}
	return strings.Join(words, "-")
}
