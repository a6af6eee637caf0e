package explain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/rate"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
)

// topOptions holds the flags of `troupe top`.
type topOptions struct {
	interval   time.Duration
	rows       int
	by         string // a traffic.Grouping
	iterations int
}

// TopCommand returns `troupe top`.
func TopCommand(t *cli.Tool) *cobra.Command {
	w := &topOptions{}
	c := &cobra.Command{
		Use: "top", Short: "Monitor the heaviest clients, topic throughput and consumer group lag", Args: cobra.NoArgs,
		Long: "Show produce and consume rates in offsets per second until interrupted. " +
			"LAG is the same as in troupe group describe.\n" +
			"These rates are - for the first 15 seconds. CLIENTS ranks the traffic that the nodes have measured.\n" +
			"If the output is not a terminal or is JSON, each report is appended instead of redrawn.",
		Example: "  troupe top\n  troupe top --iterations 1 --interval 30s      # print one report with all rates",
		RunE:    func(c *cobra.Command, _ []string) error { return runTop(t, c, w) },
	}

	c.Flags().DurationVar(&w.interval, "interval", 2*time.Second, "refresh interval")
	c.Flags().IntVar(&w.rows, "rows", 12, "maximum number of rows per table")
	c.Flags().StringVar(&w.by, "by", string(traffic.ByClient),
		"rank traffic by client, principal, topic or client-topic")
	c.Flags().IntVarP(&w.iterations, "iterations", "n", 0, "number of reports to print (default: until interrupted)")
	return c
}

const (
	// minInterval limits the load that polling puts on the cluster.
	minInterval = 200 * time.Millisecond
	// maxSampleInterval limits the error in the time of a commit or batch, and thus in the rates.
	maxSampleInterval = time.Second
)

func runTop(t *cli.Tool, c *cobra.Command, w *topOptions) error {
	if w.interval < minInterval || w.rows < 1 || w.iterations < 0 {
		return fmt.Errorf("--interval must be at least %v, --rows at least 1 and --iterations at least 0", minInterval)
	}
	if !traffic.Grouping(w.by).IsValid() {
		return cli.Usagef("--by must be one of %v, not %q", traffic.Groupings, w.by)
	}

	ctx := cli.SignalContext(c)
	s, err := t.Connect(ctx, c)
	if err != nil {
		return err
	}
	defer s.Client.Close()

	samplesPerReport := int((w.interval + maxSampleInterval - 1) / maxSampleInterval)
	tick := time.NewTicker(w.interval / time.Duration(samplesPerReport))
	defer tick.Stop()

	var meters offsetMeters
	for n := 0; ctx.Err() == nil; n++ {
		var now sample
		if now, err = takeSample(ctx, s); err != nil {
			break
		}

		isReportDue := n > 0 && n%samplesPerReport == 0
		if isReportDue {
			byTopic, _ := s.Admin.Traffic(ctx, traffic.Query{By: traffic.ByTopic}) // addClients reports a failure.
			now.traffic = byTopic.EntriesByTopic()
		}

		report := meters.observe(now, w.rows)
		if isReportDue {
			report.addClients(ctx, s, w)
			err = printReport(s, report)
			if now.lagErr != nil {
				groups.NoteUnknownLag(s, now.lagErr)
			}
			if err != nil || n/samplesPerReport == w.iterations {
				break
			}
		}

		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}

	if ctx.Err() != nil {
		return nil
	}
	return cli.CommandError(err)
}

// sample contains the log end offsets and the lag of each group at one point in time.
type sample struct {
	at     time.Time
	topics kadm.TopicDetails
	ends   kadm.ListedOffsets // omits the partitions without a reachable leader
	groups map[string][]adminclient.PartitionLag
	lagErr error // why the lag of some groups is unknown

	traffic map[string][]traffic.Entry // at most one per topic; nil unless the sample is printed
}

func takeSample(ctx context.Context, s *cli.Session) (now sample, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()

	now.at = time.Now()
	if now.topics, err = s.Admin.ListTopics(ctx); err != nil {
		return now, err
	}
	now.ends, _ = s.Admin.ListEndOffsets(ctx) // The report counts the missing partitions.

	listed, err := s.Admin.ListGroups(ctx)
	if err != nil && len(listed) == 0 {
		return now, err
	}
	if len(listed) > 0 {
		// Errors affect only some partitions, and the command must continue during an outage.
		now.groups, now.lagErr = s.Admin.LoadOffsetLags(ctx, listed.Groups())
	}
	now.lagErr = cmp.Or(err, now.lagErr) // A partial listing can omit groups.
	return now, nil
}

type topicRate struct {
	Topic             string   `json:"topic"`
	ProducedPerSecond *float64 `json:"produced_per_second"`
	Partitions        int      `json:"partitions"`
	Leaderless        int      `json:"leaderless"`

	produced float64 // ranks the topic
}

type groupRate struct {
	Group             string   `json:"group"`
	Lag               *int64   `json:"lag"` // nil if unknown, as in `group list`
	ConsumedPerSecond *float64 `json:"consumed_per_second"`
	// at the current rates; nil if they are unknown, and empty without a measurably shrinking lag
	CatchUpTime *string `json:"catch_up_time"`

	knownLag int64 // ranks a group even if the lag of some partitions is unknown
}

// topReport describes the recent activity. Unknown rates are nil.
type topReport struct {
	At     time.Time   `json:"at"`
	Topics []topicRate `json:"topics"`
	Groups []groupRate `json:"groups"`

	Clients           []clientRate `json:"clients"`
	ClientsIncomplete string       `json:"clients_incomplete,omitempty"` // the reason
	// TotalsSince is the latest start of a node. A node's earlier traffic is not in the totals.
	TotalsSince time.Time `json:"client_totals_complete_since,omitzero"`
}

// offsetMeters measures each partition separately, because the members of a group commit at
// different times. It drops the meters that a sample lacks, so their rates restart as unknown.
type offsetMeters struct{ previous, current map[offsetKey]rate.Meter }

// offsetKey identifies a group's committed offset, or the log end offset if group is empty.
type offsetKey struct {
	group, topic string
	partition    int32
}

// measure records an offset and returns its rate.
func (m *offsetMeters) measure(key offsetKey, at time.Time, offset int64) float64 {
	meter := m.previous[key]
	meter.Observe(at, offset)
	m.current[key] = meter
	return meter.PerSecond()
}

// observe adds a sample and returns the busiest topics and the groups with the most lag, up to rows
// each. Topics with leaderless partitions come first.
func (m *offsetMeters) observe(now sample, rows int) topReport {
	m.previous, m.current = m.current, make(map[offsetKey]rate.Meter, len(m.current))

	report := topReport{At: now.at.UTC(), Topics: []topicRate{}, Groups: []groupRate{}}
	for topic, details := range now.topics {
		row := topicRate{Topic: topic, Partitions: len(details.Partitions)}
		for p := range details.Partitions {
			o, listed := now.ends.Lookup(topic, p)
			if !listed || o.Err != nil {
				row.Leaderless++
				row.produced = rate.Unknown
				continue
			}
			row.produced = rate.Sum(row.produced, m.measure(offsetKey{topic: topic, partition: p}, now.at, o.Offset))
		}
		row.ProducedPerSecond = cli.RoundRate(row.produced)

		// A throttled producer can pause for longer than the meters have observed the topic.
		if seen := now.traffic[topic]; row.produced == 0 && len(seen) > 0 && seen[0].Rate.RecordsIn > 0 {
			row.ProducedPerSecond, row.produced = nil, seen[0].Rate.RecordsIn
		}
		report.Topics = append(report.Topics, row)
	}

	for name, group := range now.groups {
		report.Groups = append(report.Groups, m.observeGroup(name, now.at, group))
	}

	slices.SortFunc(report.Topics, func(a, b topicRate) int {
		return cmp.Or(cmp.Compare(b.Leaderless, a.Leaderless), cmp.Compare(b.produced, a.produced),
			strings.Compare(a.Topic, b.Topic))
	})
	slices.SortFunc(report.Groups, func(a, b groupRate) int {
		return cmp.Or(cmp.Compare(b.knownLag, a.knownLag), strings.Compare(a.Group, b.Group))
	})

	report.Topics = report.Topics[:min(rows, len(report.Topics))]
	report.Groups = report.Groups[:min(rows, len(report.Groups))]
	return report
}

// observeGroup measures a group. The log end offsets of the same sample must have been measured.
func (m *offsetMeters) observeGroup(name string, at time.Time, partitions []adminclient.PartitionLag) groupRate {
	total, isComplete := adminclient.CompleteLag(partitions)
	row := groupRate{Group: name, knownLag: total}
	if !isComplete {
		return row
	}

	var consumed, produced float64
	for _, p := range partitions {
		key := offsetKey{topic: p.Topic, partition: p.Partition}
		end := m.current[key]
		produced = rate.Sum(produced, end.PerSecond())

		key.group = name
		consumed = rate.Sum(consumed, m.measure(key, at, p.Lag.Committed+p.Lag.Completed))
	}

	row.Lag, row.ConsumedPerSecond = &total, cli.RoundRate(consumed)
	if left := rate.CatchUpTime(total, consumed, produced); total > 0 && left != rate.Unknown {
		row.CatchUpTime = new(left.String())
	} else if rate.Sum(consumed, produced) != rate.Unknown {
		row.CatchUpTime = new("")
	}
	return row
}

// printReport prints a report, clearing the screen first if it writes text to a terminal.
func printReport(s *cli.Session, m topReport) error {
	if cli.IsTerminal(s.Out) && !s.JSON && enableANSI(s.Out) {
		const homeAndClear = "\x1b[H\x1b[2J"
		fmt.Fprint(s.Out, homeAndClear)
	}

	if !s.JSON {
		fmt.Fprintf(s.Out, "%s\n\n", m.At.Format(time.RFC3339))
	}
	err := s.PrintSections(m, "", cli.Section{Name: "topics", Rows: m.Topics},
		cli.Section{Name: "groups", Rows: m.Groups}, cli.Section{Name: "clients", Rows: m.Clients})
	if m.ClientsIncomplete != "" {
		s.Notef("the clients are incomplete: %s", m.ClientsIncomplete)
	}
	if !s.JSON {
		_, writeErr := fmt.Fprintln(s.Out)
		err = errors.Join(err, writeErr)
	}
	return err
}
