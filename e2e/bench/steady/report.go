package steady

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// report is a result that can be saved as JSON and rendered.
type report interface {
	markdown() string
	charts() []chart
}

// save writes name.json, name.md and, if there are charts, name.svg to the output directory.
func (o *options) save(name string, r report) error {
	name = o.reportName(name)
	path := filepath.Join(o.out, name)

	page := strings.TrimSpace(r.markdown()) + "\n"
	err := saveJSON(path+".json", r)
	if charts := r.charts(); len(charts) > 0 {
		page += fmt.Sprintf("\n![Plots](%s.svg)\n", name)
		err = errors.Join(err, os.WriteFile(path+".svg", []byte(renderCharts(charts)), 0o644))
	}
	return errors.Join(err, os.WriteFile(path+".md", []byte(page), 0o644))
}

// environment records the conditions of a measurement.
type environment struct {
	Machine  Machine  `json:"machine"`
	Versions Versions `json:"versions"`
	Options  options  `json:"options"`

	InProcess bool `json:"in_process,omitempty"` // the measured code is compiled into the benchmark
}

func (o *options) describe() environment {
	e := environment{Machine: describeMachine(o.dir), Options: *o}
	if len(o.Brokers) == 0 {
		e.Versions, _ = readVersions(o.binary) // an invalid binary fails when the cluster starts
	}
	return e
}

// describeInProcess is like describe, for a benchmark that does not run the troupe binary.
func (o *options) describeInProcess() environment {
	e := environment{Machine: describeMachine(o.dir), Options: *o, InProcess: true}
	if self, err := os.Executable(); err == nil {
		e.Versions, _ = readVersions(self) // the results are valid without them
	}
	return e
}

func (e environment) heading(title string) string {
	m := e.Machine
	subject := "Troupe " + cmp.Or(e.Versions.Troupe, "(unknown version)")
	if len(e.Options.Brokers) > 0 {
		subject = "Load generator"
	}
	if e.InProcess {
		subject = "The benchmark's own build of Troupe"
	}
	if e.Options.Volume != nil {
		title += " on modeled network volumes"
	}

	text := fmt.Sprintf("# %s\n\n%s on %s, %d cores, %s, Linux %s, %s.\n",
		title, subject, m.CPU, m.Cores, m.Memory, m.Kernel, m.FileSystem)
	if e.Versions.Java != "" {
		text += fmt.Sprintf("Java: %s.\n", e.Versions.Java)
	}
	if e.Options.RetentionMiB > 0 {
		text += fmt.Sprintf("Window: %s. Retention: %d MiB per partition.\n", e.Options.Window, e.Options.RetentionMiB)
	}
	if v := e.Options.Volume; v != nil {
		text += fmt.Sprintf("\n**Modeled results.** Each node has an emulated volume with %s latency, %d IOPS and "+
			"%d MiB/s.\nThe model shares the CPUs with the brokers and has not been compared with a real volume.\n",
			v.Latency, v.IOPS, v.MiBPerSecond)
	}
	return text + "\n"
}

// median returns the median of values, which must not be empty.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(values)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

func formatNumber(v float64) string {
	if math.Abs(v) >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}

func formatVerdict(met bool) string {
	if met {
		return "met"
	}
	return "**missed**"
}

// formatTable returns a Markdown table. The first row is the header.
func formatTable(rows [][]string) (text string) {
	for i, cells := range rows {
		text += "| " + strings.Join(cells, " | ") + " |\n"
		if i == 0 {
			text += strings.Repeat("|---", len(cells)) + "|\n"
		}
	}
	return text + "\n"
}
