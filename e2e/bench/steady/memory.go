package steady

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// maxStallSeconds is the time without an acknowledgement after which writes count as stopped.
const maxStallSeconds = 10

// memoryRun is the content of memory.json.
type memoryRun struct {
	environment
	BudgetMiB        int64    `json:"budget_mib"`
	Settings         []string `json:"settings,omitempty"`
	PeakMiB          float64  `json:"peak_resident_mib"`  // of any node
	PeakAnonymousMiB float64  `json:"peak_anonymous_mib"` // of any node, at the end of a window
	Retention        bool     `json:"retention_active"`
	Windows          []window `json:"windows"`
}

// memoryCommand returns the command that tests the memory budget under saturating load.
func memoryCommand() *cobra.Command {
	o := &options{RetentionMiB: 1}
	m := &memoryRun{}
	var duration time.Duration

	c := o.newCommand("memory", "Check the memory budget with 1,000 saturated partitions",
		func(ctx context.Context) error {
			if o.Window <= 0 || duration <= 0 || o.Producers < 1 || m.BudgetMiB < 1 {
				return errors.New("--window, --duration, --producers and --memory-mib must be positive")
			}

			m.environment = o.describe()
			settings := append(parseSettings(m.Settings), cluster.Set("memory", fmt.Sprint(m.BudgetMiB, "MiB")))
			err := o.withTarget(ctx, 3, settings, func(t *target) { m.measure(t, duration) })
			if len(m.Windows) == 0 {
				return err
			}

			fmt.Print(m.markdown())
			return errors.Join(err, m.verify(), o.save("memory", m))
		})

	o.addWindowFlag(c)
	f := c.Flags()
	f.DurationVar(&duration, "duration", 10*time.Minute, "duration of the load")
	f.Int64Var(&m.BudgetMiB, "memory-mib", 512, "memory budget of each node in MiB")
	f.IntVar(&o.Producers, "producers", 1, "number of saturating producers")
	f.StringArrayVar(&m.Settings, "set", nil, "setting to apply to every node, as name=value (repeatable)")
	return c
}

func (m *memoryRun) measure(t *target, duration time.Duration) {
	topic := t.createTopic("memory", busyPartitions,
		fmt.Sprint("retention.bytes=", t.RetentionMiB*MiB), fmt.Sprint("segment.bytes=", MiB))
	l := t.startSaturating("memory", topic, t.Producers)

	for start := time.Now(); time.Since(start) < duration; {
		w := t.sample(series{}, 1, l)
		m.Windows = append(m.Windows, w)

		for _, n := range t.nodes() {
			peak, err := readPeakResident(n.Pid())
			t.check(err, "read peak memory")
			m.PeakMiB = max(m.PeakMiB, mib(peak))
			m.PeakAnonymousMiB = max(m.PeakAnonymousMiB, mib(t.nodeUsage(n).Anonymous))
		}

		t.Logf("%.0f s: %.1f MiB/s, peak resident %.0f MiB, peak anonymous %.0f MiB",
			time.Since(start).Seconds(), w.mibPerSecond(), m.PeakMiB, m.PeakAnonymousMiB)
	}

	l.stop()
	m.Retention = t.isRetentionActive(topic)
	t.killNodes()
}

// stallSeconds returns the longest duration of consecutive windows without an acknowledgement.
func (m *memoryRun) stallSeconds() (longest float64) {
	current := 0.0
	for _, w := range m.Windows {
		current += w.Seconds
		if w.Operations > 0 {
			current = 0
		}
		longest = max(longest, current)
	}
	return longest
}

func (m *memoryRun) verify() (err error) {
	if m.PeakMiB > float64(m.BudgetMiB) {
		err = fmt.Errorf("peak resident memory of %.0f MiB exceeds the budget of %d MiB", m.PeakMiB, m.BudgetMiB)
	}
	if stall := m.stallSeconds(); stall >= maxStallSeconds || combine(m.Windows).Operations == 0 {
		err = errors.Join(err, fmt.Errorf("writes stopped for %.0f s", stall))
	}
	return err
}

func (m *memoryRun) markdown() string {
	total := combine(m.Windows)
	return m.heading("Memory with 1,000 saturated partitions") + formatTable([][]string{
		{"Measurement", "Result"},
		{"Duration, s", formatNumber(total.Seconds)},
		{"Throughput, MiB/s", formatNumber(total.mibPerSecond())},
		{"Longest stall in whole windows, s", formatNumber(m.stallSeconds())},
		{"Retention active on all partitions", fmt.Sprint(m.Retention)},
		{"Peak resident memory of a node, MiB", formatNumber(m.PeakMiB)},
		{"Highest sampled anonymous memory of a node, MiB", formatNumber(m.PeakAnonymousMiB)},
		{fmt.Sprintf("Continuous writes within %d MiB", m.BudgetMiB), formatVerdict(m.verify() == nil)},
	})
}

func (m *memoryRun) charts() []chart {
	plot := func(title string, value func(window) float64) chart {
		lines := []line{{system: troupe, points: overTime(m.Windows, value)}}
		return chart{title: title, xLabel: "seconds", lines: lines}
	}
	return []chart{
		plot("Throughput, MiB/s", window.mibPerSecond), plot("Resident memory of three nodes, MiB", window.residentMiB),
	}
}
