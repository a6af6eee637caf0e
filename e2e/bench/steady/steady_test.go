package steady

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSteadyStateRequiresAgreeingWindows(t *testing.T) {
	sample := func(operations int, latency time.Duration, cpu float64) window {
		return window{
			Seconds: 1, Operations: operations, Usage: Usage{CPU: cpu}, latencies: []time.Duration{latency},
		}
	}
	for name, c := range map[string]struct {
		earlier, later window
		want           bool
	}{
		"noise":             {sample(100, 100, 1), sample(95, 105, 1.05), true},
		"rising throughput": {sample(100, 100, 1), sample(120, 100, 1), false},
		"falling latency":   {sample(100, 100, 1), sample(100, 80, 1), false},
		"falling CPU time":  {sample(100, 100, 1), sample(100, 100, 0.8), false},
		"stalled":           {sample(0, 0, 1), sample(0, 0, 1), false},
	} {
		if got := isSteady([]window{c.earlier, c.earlier, c.later, c.later}); got != c.want {
			t.Errorf("%s: isSteady = %t, want %t", name, got, c.want)
		}
	}
}

func TestComparisonResumesMissingRuns(t *testing.T) {
	o := &compareOptions{
		options: options{out: t.TempDir(), binary: "doc.go"}, rounds: 3, systems: []string{kafka, troupe},
	}
	var order []string
	execute := func(_ context.Context, r *run) error {
		if order = append(order, r.System); len(order) == 3 {
			return errors.New("broker crashed")
		}
		r.Values["bulk.steady"] = map[string][]float64{kafka: {10, 90, 20}, troupe: {5, 10, 11}}[r.System][r.Round-1]
		if r.System == troupe {
			r.Values["rate.p50"] = 0.5
		}
		return nil
	}
	if o.runRounds(t.Context(), execute) == nil {
		t.Fatal("the failed run was not reported")
	}
	if err := o.runRounds(t.Context(), execute); err != nil {
		t.Fatal(err)
	}
	if want := []string{kafka, troupe, troupe, kafka, kafka, troupe, troupe}; !slices.Equal(order, want) {
		t.Errorf("ran %v, want %v", order, want)
	}
	c, err := o.loadComparison()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| 20 (10–90) | 10 (5–11) | 0.5× |\n",
		"|  | 0.5 (0.5–0.5) |  |\n", // no ratio without a baseline
	} {
		if !strings.Contains(c.markdown(), want) {
			t.Errorf("table lacks %q:\n%s", want, c.markdown())
		}
	}
	if o.binary = "plot.go"; o.runRounds(t.Context(), execute) == nil {
		t.Error("results of different binaries were combined")
	}
}

// The fingerprint cannot detect that an existing cluster was reconfigured or upgraded.
func TestComparisonRejectsCompletedResultsOfExistingCluster(t *testing.T) {
	o := &compareOptions{
		options: options{out: t.TempDir(), Brokers: []string{"host1:9092"}}, systems: []string{existing},
	}
	for _, step := range []struct {
		rounds  int
		wantErr bool
	}{{1, false}, {1, true}, {2, false}, {0, false}} {
		o.rounds = step.rounds
		err := o.runRounds(t.Context(), func(context.Context, *run) error { return nil })
		if (err != nil) != step.wantErr {
			t.Errorf("--rounds %d: got error %v, want an error: %t", step.rounds, err, step.wantErr)
		}
	}
}

func TestComparisonNamesAndDoesNotMixJavaVersions(t *testing.T) {
	o := &compareOptions{
		options: options{out: t.TempDir(), binary: "doc.go"}, rounds: 1, systems: []string{kafka},
		javaVersion: "openjdk 25.0.3",
	}
	execute := func(context.Context, *run) error { return nil }
	if err := o.runRounds(t.Context(), execute); err != nil {
		t.Fatal(err)
	}

	page, err := os.ReadFile(filepath.Join(o.out, "comparison.md"))
	if err != nil || !strings.Contains(string(page), "Java: openjdk 25.0.3.") {
		t.Errorf("got error %v, want a report with the Java version:\n%s", err, page)
	}

	o.javaVersion = "openjdk 17.0.15"
	if o.runRounds(t.Context(), execute) == nil {
		t.Error("results of different Java versions were combined")
	}
}

func TestSoakDetectsTrends(t *testing.T) {
	for want, change := range map[string]func(w *window, i int){
		"":                       func(w *window, i int) { w.DiskBytes += int64(i%5) * 100 },
		"Anonymous memory trend": func(w *window, i int) { w.Usage.Anonymous += int64(3 * i) },
		"Disk usage trend":       func(w *window, i int) { w.DiskBytes += int64(3 * i) },

		"Peak disk usage above 1.25 × live and just expired data, MiB": func(w *window, _ int) { w.DiskBytes = 8 << 20 },

		"Final throughput ÷ that of a concurrent new cluster": func(w *window, _ int) { w.Operations = 800 },
	} {
		s := &soak{Series: series{}, Retention: true}
		for i := range 90 {
			w := window{Seconds: 1, Operations: 1000, DiskBytes: 1000, Usage: Usage{Anonymous: 1000}}
			change(&w, i)
			s.Series["bulk"], s.LiveMiB = append(s.Series["bulk"], w), append(s.LiveMiB, 1)
		}
		s.Series["consumer"] = s.Series["bulk"]
		s.Control = series{"old": s.Series["bulk"][:1], "new": {{Seconds: 1, Operations: 1000}}}
		missed := ""
		for _, c := range s.checks() {
			if !c.met {
				missed += c.title
			}
		}
		if missed != want {
			t.Errorf("missed %q, want %q", missed, want)
		}
	}
}

func TestSoakToleratesSlowingHostAndJustExpiredData(t *testing.T) {
	s := &soak{Series: series{}, Retention: true, OverheadMiB: storeOverheadMiB}
	for i := range 90 {
		w := window{Seconds: 5, Operations: (500 - 2*i) << 10, DiskBytes: 2250 << 20, Usage: Usage{Anonymous: 1000}}
		s.Series["bulk"] = append(s.Series["bulk"], w)
		s.LiveMiB = append(s.LiveMiB, 1300) // directly after a retention check
	}
	s.Series["consumer"] = s.Series["bulk"]
	s.Control = series{"old": s.Series["bulk"][89:], "new": s.Series["bulk"][89:]}

	for _, c := range s.checks() {
		if !c.met {
			t.Errorf("%s: got %s with a limit of %s", c.title, c.value, c.limit)
		}
	}
}

func TestMemoryRunDetectsExcessAndStalls(t *testing.T) {
	busy, idle := window{Seconds: 5, Operations: 1}, window{Seconds: 5}
	for name, c := range map[string]struct {
		peak    float64
		windows []window
		wantErr bool
	}{
		"short pauses": {512, []window{idle, busy, idle}, false},
		"over budget":  {513, []window{busy}, true},
		"stall":        {100, []window{busy, idle, idle, busy}, true},
		"no writes":    {100, []window{idle}, true},
	} {
		m := memoryRun{BudgetMiB: 512, PeakMiB: c.peak, Windows: c.windows}
		if err := m.verify(); (err != nil) != c.wantErr {
			t.Errorf("%s: got error %v, want an error: %t", name, err, c.wantErr)
		}
	}
}

func TestComparisonRepeatsOnlyFailedWorkloads(t *testing.T) {
	o := &compareOptions{
		options: options{out: t.TempDir(), binary: "doc.go"}, rounds: 1,
		systems: []string{troupe}, only: []string{"rate", "sequential", "json"},
	}
	var order []string
	execute := func(ctx context.Context, r *run) error {
		return o.runWorkloads(ctx, r, func(w workload) error {
			if order = append(order, w.name); len(order) == 2 {
				return errors.New("broker crashed")
			}
			r.Values[w.name+".p50"] = 1
			return nil
		})
	}
	if o.runRounds(t.Context(), execute) == nil {
		t.Fatal("the failed workload was not reported")
	}
	if err := o.runRounds(t.Context(), execute); err != nil {
		t.Fatal(err)
	}
	if want := []string{"rate", "sequential", "json", "sequential"}; !slices.Equal(order, want) {
		t.Errorf("ran %v, want %v", order, want)
	}
	if c, err := o.loadComparison(); err != nil || len(c.Runs) != 1 || len(c.Runs[0].Values) != 3 {
		t.Errorf("loaded %+v, %v, want one run with three values", c, err)
	}
}

// A killed process cannot save anything, so the file must be resumable during each workload.
func TestComparisonSavesEachCompletedWorkload(t *testing.T) {
	o := &compareOptions{
		options: options{out: t.TempDir(), binary: "doc.go"}, rounds: 1,
		systems: []string{kafkaFsync}, only: []string{"rate", "pause", "crash"},
	}
	var saved *comparison
	err := o.runRounds(t.Context(), func(ctx context.Context, r *run) error {
		return o.runWorkloads(ctx, r, func(w workload) (err error) {
			r.Values[w.name+".p50"] = 1
			saved, err = o.loadComparison()
			return err
		})
	})
	if err != nil {
		t.Fatal(err)
	}

	// The pause workload is skipped without volumes.
	if len(saved.Runs) != 1 || !slices.Equal(saved.Runs[0].Completed, []string{"rate"}) || saved.Runs[0].Failure == "" {
		t.Errorf("saved %+v during the last workload, want an incomplete run that has completed rate", saved.Runs)
	}
}

func TestLatencyChartShowsLongestSyncOfProbe(t *testing.T) {
	quiet := window{Seconds: 5, Operations: 1, ProbeMax: 2, latencies: []time.Duration{4 * time.Millisecond}}
	paused, unprobed := quiet, quiet
	paused.ProbeMax, unprobed.ProbeMax = 3000, 0
	c := &comparison{Runs: []*run{
		{System: troupe, Series: series{rateIntervals: {combine([]window{paused, quiet})}}},
		{System: existing, Series: series{rateIntervals: {combine([]window{unprobed})}}},
	}}

	want := []line{
		{system: troupe, points: []point{{10, 4}}},
		{system: existing, points: []point{{5, 4}}},
		{system: troupe, points: []point{{10, 3000}}, dashed: true},
	}
	if got := c.charts()[0].lines; !reflect.DeepEqual(got, want) {
		t.Errorf("plotted %v, want %v", got, want)
	}
}

func TestComparisonSeparatesAndLabelsModeledResults(t *testing.T) {
	o := &compareOptions{options: options{out: t.TempDir(), binary: "doc.go"}, rounds: 1, systems: localSystems}
	execute := func(_ context.Context, r *run) error {
		r.Values["rate.p50"] = map[string]float64{kafka: 1, kafkaFsync: 8, troupe: 2}[r.System]
		return nil
	}
	err := errors.Join(
		o.runRounds(t.Context(), execute), o.parseVolume(defaultVolume), o.runRounds(t.Context(), execute))
	if err != nil {
		t.Fatal(err)
	}
	for name, modeled := range map[string]bool{"comparison.md": false, "comparison-modeled.md": true} {
		page, err := os.ReadFile(filepath.Join(o.out, name))
		if err != nil || strings.Contains(string(page), "1ms latency, 3000 IOPS and 125 MiB/s") != modeled {
			t.Errorf("%s: error %v, want a label: %t, got:\n%s", name, err, modeled, page)
		}
		if !strings.Contains(string(page), "| 0.25× |\n") {
			t.Errorf("%s lacks the ratio to Kafka with fsync:\n%s", name, page)
		}
	}
	o.Volume.IOPS++
	if o.runRounds(t.Context(), execute) == nil {
		t.Error("results of different models were combined")
	}
}
