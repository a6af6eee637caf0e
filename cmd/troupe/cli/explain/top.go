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

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
)

// watching is what the flags of top say.
type watching struct {
	every time.Duration
	rows  int
	times int
}

// Top is the command that shows what moves.
func Top(t *cli.Tool) *cobra.Command {
	w := &watching{}
	c := &cobra.Command{
		Use: "top", Short: "Watch the busiest topics, and the groups that are furthest behind", Args: cobra.NoArgs,
		Long:    "Shows how many offsets a second are written to topics and read by groups, until Ctrl-C. Partitions for which a group has\ncommitted nothing do not count (see troupe group describe). Into a pipe it prints one picture after the other, with --format json as JSON.",
		Example: "  troupe top\n  troupe top --times 1 --every 10s      # what happened in ten seconds",
		RunE:    func(c *cobra.Command, _ []string) error { return watch(t, c, w) },
	}
	c.Flags().DurationVar(&w.every, "every", 2*time.Second, "how often")
	c.Flags().IntVar(&w.rows, "rows", 12, "how many topics and groups")
	c.Flags().IntVarP(&w.times, "times", "n", 0, "stop after so many pictures (default: at Ctrl-C)")
	return c
}

// shortestWatch keeps who watches from being a load.
const shortestWatch = 200 * time.Millisecond

func watch(t *cli.Tool, c *cobra.Command, w *watching) error {
	if w.every < shortestWatch || w.rows < 1 || w.times < 0 {
		return fmt.Errorf("--every is at least %v, --rows 1 and --times 0", shortestWatch)
	}
	ctx := cli.Interruptible(c)
	s, err := t.Connect(ctx, c)
	if err != nil {
		return err
	}
	defer s.Client.Close()
	before, err := take(ctx, s)
	tick := time.NewTicker(w.every)
	defer tick.Stop()
	for n := 0; err == nil && (w.times == 0 || n < w.times); n++ {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		var now sample
		if now, err = take(ctx, s); err == nil {
			err = picture(s, movement(before, now, w.rows))
			before = now
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return cli.CommandError(err)
}

// sample is how far logs and groups are at a time.
type sample struct {
	at   time.Time
	ends kadm.ListedOffsets
	read kadm.FetchOffsetsResponses
}

func take(ctx context.Context, s *cli.Session) (now sample, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()
	now.at = time.Now()
	if now.ends, err = s.Admin.ListEndOffsets(ctx); err != nil && len(now.ends) == 0 {
		return now, err
	}
	listed, err := s.Admin.ListGroups(ctx)
	if err != nil && len(listed) == 0 {
		return now, err
	}
	if len(listed) > 0 {
		now.read = s.Admin.FetchManyOffsets(ctx, listed.Groups()...)
		shared, _ := s.Admin.DescribeShareGroupOffsets(ctx) // older clusters have none
		for name, g := range shared {
			now.read[name] = kadm.FetchOffsetsResponse{Group: name, Fetched: asFarAs(g, now.ends), Err: g.Err}
		}
	}
	return now, nil
}

// asFarAs is where a group of another kind would be that has as much left to read as a share group,
// which may be done with records beyond where it is.
func asFarAs(g kadm.DescribedShareGroupOffsets, ends kadm.ListedOffsets) kadm.OffsetResponses {
	all := groups.DoneWith(g)
	for _, o := range all.Sorted() {
		if end, ok := ends.Lookup(o.Topic, o.Partition); ok && o.At >= 0 && g.Offsets[o.Topic][o.Partition].Lag >= 0 {
			o.At = max(o.At, end.Offset-g.Offsets[o.Topic][o.Partition].Lag)
			all.Add(o)
		}
	}
	return all
}

type topicPace struct {
	Topic   string  `json:"topic"`
	Written float64 `json:"written_a_second"`
	Parts   int     `json:"partitions"`
	Silent  int     `json:"without_leader"`
}

type groupPace struct {
	Group string  `json:"group"`
	Lag   int64   `json:"lag"`
	Read  float64 `json:"read_a_second"`
	Done  string  `json:"up_to_date_in"` // as things go; "": never
}

// moved is what happened between two samples.
type moved struct {
	At     time.Time   `json:"at"`
	Topics []topicPace `json:"topics"`
	Groups []groupPace `json:"groups"`
}

// movement tells the busiest topics and the groups that are furthest behind.
func movement(before, now sample, rows int) moved {
	seconds := now.at.Sub(before.at).Seconds()
	pace := func(n int64) float64 { return float64(int64(10*float64(n)/seconds+.5)) / 10 }
	m := moved{At: now.at.UTC(), Topics: []topicPace{}, Groups: []groupPace{}}
	for topic, partitions := range now.ends {
		row, written := topicPace{Topic: topic, Parts: len(partitions)}, int64(0)
		for p, o := range partitions {
			was, ok := before.ends.Lookup(topic, p)
			if o.Err != nil {
				row.Silent++
			} else if ok && was.Err == nil {
				written += max(o.Offset-was.Offset, 0)
			}
		}
		row.Written = pace(written)
		m.Topics = append(m.Topics, row)
	}
	for name, group := range now.read {
		m.Groups = append(m.Groups, paceOf(name, group, before, now, pace))
	}
	slices.SortFunc(m.Topics, func(a, b topicPace) int {
		return cmp.Or(cmp.Compare(b.Silent, a.Silent), cmp.Compare(b.Written, a.Written), strings.Compare(a.Topic, b.Topic))
	})
	slices.SortFunc(m.Groups, func(a, b groupPace) int { return cmp.Or(cmp.Compare(b.Lag, a.Lag), strings.Compare(a.Group, b.Group)) })
	m.Topics, m.Groups = m.Topics[:min(rows, len(m.Topics))], m.Groups[:min(rows, len(m.Groups))]
	return m
}

func paceOf(name string, group kadm.FetchOffsetsResponse, before, now sample, pace func(int64) float64) groupPace {
	row, read, written := groupPace{Group: name}, int64(0), int64(0)
	group.Fetched.Each(func(o kadm.OffsetResponse) {
		end, ok := now.ends.Lookup(o.Topic, o.Partition)
		if o.Err != nil || o.At < 0 || !ok || end.Err != nil {
			return
		}
		row.Lag += max(end.Offset-o.At, 0)
		if was, ok := before.read[name].Fetched.Lookup(o.Topic, o.Partition); ok && was.At >= 0 {
			read += max(o.At-was.At, 0)
		}
		if was, ok := before.ends.Lookup(o.Topic, o.Partition); ok && was.Err == nil {
			written += max(end.Offset-was.Offset, 0)
		}
	})
	row.Read = pace(read)
	if ahead := pace(read - written); row.Lag > 0 && ahead > 0 {
		row.Done = (time.Duration(float64(row.Lag)/ahead) * time.Second).String()
	}
	return row
}

// picture prints what happened; on a terminal in the place of what was printed before.
func picture(s *cli.Session, m moved) error {
	if cli.IsTerminal(s.Out) && !s.JSON && obeys(s.Out) {
		fmt.Fprint(s.Out, "\x1b[H\x1b[2J")
	}
	if !s.JSON {
		fmt.Fprintf(s.Out, "%s\n\n", m.At.Format(time.RFC3339))
	}
	err := s.PrintSections(m, "", cli.Section{Name: "topics", Rows: m.Topics}, cli.Section{Name: "groups", Rows: m.Groups})
	if !s.JSON {
		_, wrong := fmt.Fprintln(s.Out)
		err = errors.Join(err, wrong)
	}
	return err
}
