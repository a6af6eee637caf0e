package records

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// mostSampled is how many MiB of a partition can be read: the size of each batch is kept.
const mostSampled = 256

// analysis is what the flags of analyze say.
type analysis struct {
	consumption
	times, section string
	sampled        int64 // MiB
}

// Analyze is the command that tells how topics were written.
func Analyze(t *cli.Tool) *cobra.Command {
	o := &analysis{}
	c := &cobra.Command{
		Use: "analyze TOPIC…", Short: "How many batches were written a second, and how large they are",
		Long: `Reads what was written in a stretch of time, by the records' own times, and tells how much it was and in what batches: many small
ones cost a cluster more than a few large ones (see linger.ms of producers). Sizes are bytes as they are stored; P50 is the median.

Of a partition that has more than --sample the beginning is read, and the rest is taken to be like it: READ-PERCENT is below 100 then.

--time-range is FROM:TO. Each is 2026-01-31, 2026-01-31T12:00:00Z, 1h30m (that long ago) or milliseconds since 1970; TO also end.`,
		Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Example: "  troupe topic analyze orders\n  troupe topic analyze --regex 'orders-.*' --time-range 48h:24h --section topics",
		RunE:    t.WithSession(o.run),
	}
	f := c.Flags()
	f.StringVarP(&o.times, "time-range", "t", "1m:end", "FROM:TO, the stretch of time")
	f.Int64Var(&o.sampled, "sample", 4, "how many MiB of each partition are read, up to 256")
	f.StringVar(&o.section, "section", "", "only summary, topics or partitions")
	f.BoolVar(&o.regex, "regex", false, "the names are regular expressions, which match from end to end: 'orders-.*'")
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "only these partitions")
	return c
}

// report is how topics were written: all together, each, and each partition.
type report struct {
	Summary    trafficRow   `json:"summary"`
	Topics     []trafficRow `json:"topics"`
	Partitions []trafficRow `json:"partitions"`
}

func (o *analysis) run(ctx context.Context, s *cli.Session, topics []string) error {
	if o.sampled < 1 || o.sampled > mostSampled {
		return cli.Usagef("--sample is 1 to %d (MiB), not %d", mostSampled, o.sampled)
	}
	if !slices.Contains([]string{"", "summary", "topics", "partitions"}, o.section) {
		return cli.Usagef("--section is summary, topics or partitions, not %q", o.section)
	}
	from, to, seconds, err := parseTimes(o.times, time.Now())
	if err != nil {
		return cli.Usagef("--time-range: %w", err)
	}
	r, err := plan(ctx, s, &o.consumption, from, &to, topics)
	if err != nil {
		return err
	}
	all, err := r.report(ctx, o.sampled<<20, seconds)
	if err != nil {
		return err
	}
	return s.PrintSections(all, o.section, cli.Section{Name: "summary", Rows: []trafficRow{all.Summary}},
		cli.Section{Name: "topics", Rows: all.Topics}, cli.Section{Name: "partitions", Rows: all.Partitions})
}

// parseTimes reads a range of times, and tells how much of it has passed. Without TO it has no end.
func parseTimes(text string, now time.Time) (from, to Position, seconds float64, err error) {
	from, until, err := parseRange("@"+strings.TrimPrefix(text, "@"), now)
	if err != nil {
		return from, to, 0, err
	}
	to, last := Position{From: 'e'}, now.UnixMilli()
	if until != nil && *until != to {
		to, last = *until, min(until.n, last)
		if to.From != 't' {
			return from, to, 0, errors.New("TO is a time or end, as in 1h:end")
		}
	}
	if last <= from.n {
		return from, to, 0, errors.New("FROM is to be in the past and before TO, as in 2h:1h")
	}
	return from, to, float64(last-from.n) / 1000, nil
}

// report samples all partitions, up to so many bytes of each.
func (r *reading) report(ctx context.Context, most int64, seconds float64) (all report, err error) {
	var total traffic
	for _, topic := range slices.Sorted(maps.Keys(r.next)) {
		var ofTopic traffic
		for _, p := range slices.Sorted(maps.Keys(r.next[topic])) {
			one, err := r.sample(ctx, r.topics[topic], p, most)
			if err != nil {
				return all, cli.JoinFailures([]cli.Result{cli.NewResult(cli.PartitionName(topic, p), "", err, "")})
			}
			all.Partitions = append(all.Partitions, one.row(topic, &p, seconds))
			ofTopic.add(one)
		}
		all.Topics = append(all.Topics, ofTopic.row(topic, nil, seconds))
		total.add(ofTopic)
	}
	all.Summary = total.row("", nil, seconds)
	return all, nil
}

// trafficRow is how a partition was written, or several together.
type trafficRow struct {
	Topic     string  `json:"topic,omitempty"`
	Partition *int32  `json:"partition,omitempty"`
	Batches   int64   `json:"batches"`
	Records   int64   `json:"records"`
	BatchRate float64 `json:"batches_a_second"`
	ByteRate  float64 `json:"bytes_a_second"`
	Mean      int64   `json:"size_mean"`
	P25       int32   `json:"p25"`
	P50       int32   `json:"p50"`
	P75       int32   `json:"p75"`
	P99       int32   `json:"p99"`
	Read      int64   `json:"read_percent"` // of the offsets
}

func (t *traffic) row(topic string, partition *int32, seconds float64) trafficRow {
	rate := func(n float64) float64 { return math.Round(n/seconds*1000) / 1000 }
	row := trafficRow{Topic: topic, Partition: partition, Batches: int64(math.Round(t.batches)), Records: int64(math.Round(t.records)),
		BatchRate: rate(t.batches), ByteRate: rate(t.bytes), Read: 100}
	if t.read < t.offsets {
		row.Read = 100 * t.read / t.offsets
	}
	if len(t.sizes) > 0 {
		slices.Sort(t.sizes)
		at := func(percent int) int32 { return t.sizes[(len(t.sizes)*percent-1)/100] }
		row.Mean, row.P25, row.P50, row.P75, row.P99 = int64(math.Round(t.bytes/t.batches)), at(25), at(50), at(75), at(99)
	}
	return row
}
