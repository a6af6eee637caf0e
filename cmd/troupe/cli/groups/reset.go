package groups

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// resetRow is what a reset does to one partition of a group.
type resetRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"`
	New       int64  `json:"new"`
	Error     string `json:"error,omitempty" table:"-"`
}

// resetting is what the flags of a reset say.
type resetting struct {
	cli.Approval
	to     string
	like   string // a group
	shift  int64
	topics []string

	shifted bool // --shift was given: 0 is a value of it

	offsets string    // a file
	in      io.Reader // what the command reads
}

func groupReset(t *cli.Tool) *cobra.Command {
	r := &resetting{}
	c := &cobra.Command{
		Use: "reset GROUP --to WHERE", Aliases: []string{"seek"}, Short: "Have a group read on from somewhere else",
		Long: `Sets what a group has committed, so that its members read on from there. Without --yes it prints what would change. A group with
members cannot be moved: they would commit over it. The plan names them. rpk's --to-file, --to-group and --topics are understood.

--to is ` + records.PositionHelp + `.`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: Complete(t),
		Example: `  troupe group reset billing --to @1h             # what would change
  troupe group reset billing --to @1h --yes
  troupe group reset billing --to start --topic orders --yes
  troupe group reset billing --shift -100 --yes    # a hundred back in each partition
  troupe group reset audit --like billing --yes    # to where another group is
  echo '[{"topic": "orders", "partition": 0, "offset": 42}]' | troupe group reset billing --offsets - --yes`,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		r.in, r.shifted = c.InOrStdin(), c.Flags().Changed("shift")
		return t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error { return r.run(ctx, s, args[0]) })(c, args)
	}
	c.Flags().StringVar(&r.to, "to", "", "where to")
	c.Flags().Int64Var(&r.shift, "shift", 0, "move every partition by so many offsets from where it is")
	c.Flags().StringVar(&r.like, "like", "", "a group: to where that one is, in all topics that it reads or in those of --topic")
	c.Flags().StringVar(&r.offsets, "offsets", "", "a file with lines of topic,partition,offset, or with blanks between them, or kcl's JSON; - is standard input")
	c.Flags().StringSliceVarP(&r.topics, "topic", "t", nil, "only these topics; one that the group has not read yet, too (default: all that it has)")
	r.AddFlags(c)
	c.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(seekFlags[name], name))
	})
	return c
}

// seekFlags are ours by the names that rpk has for them.
var seekFlags = map[string]string{"to-file": "offsets", "to-group": "like", "topics": "topic"}

func (r *resetting) run(ctx context.Context, s *cli.Session, name string) error {
	if ways := []bool{r.to != "", r.shifted, r.like != "", r.offsets != ""}; len(slices.DeleteFunc(ways, func(on bool) bool { return !on })) != 1 {
		return cli.Usagef("say where to: --to start, --to @2026-01-31T12:00:00Z, --to OFFSET …, --shift N, --like GROUP, or --offsets FILE")
	}
	group, err := DescribeGroup(ctx, s, name)
	if errors.Is(err, ErrNoGroup) && (len(r.topics) > 0 || r.like != "" || r.offsets != "") {
		group, err = &GroupDescription{Group: name}, nil // it begins with this
	}
	if err != nil {
		return cli.JoinFailures([]cli.Result{cli.NewResult(name, "", err, "")})
	}
	rows, to, err := r.plan(ctx, s, group)
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return r.nothing(name)
	}
	if group.MemberCount > 0 {
		s.Notef("%s has members, which would commit over this. Stop them first:\n  %s", cli.Sanitize(name), strings.Join(WhoIsIn(group), "\n  "))
	}
	if r.PlanOnly() {
		return errors.Join(s.PrintRows(rows), r.FinishPlan())
	}
	if group.MemberCount > 0 {
		return cli.Failf("%s was not moved: it has %d members", cli.Sanitize(name), group.MemberCount)
	}
	return reset(ctx, s, group, rows, to)
}

// nothing says why there is nothing to change.
func (r *resetting) nothing(name string) error {
	switch {
	case r.like != "":
		return cli.Failf("%s has committed nothing there", cli.Sanitize(r.like))
	case r.offsets != "":
		return cli.Failf("there are no offsets in --offsets %s", r.offsets)
	}
	return cli.Failf("%s has committed nothing: --topic says which topics are meant", cli.Sanitize(name))
}

// plan is what is to change.
func (r *resetting) plan(ctx context.Context, s *cli.Session, group *GroupDescription) (rows []resetRow, to kadm.Offsets, err error) {
	committed, err := committed(ctx, s, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil, err
	}
	if r.like != "" {
		return r.planLike(ctx, s, committed)
	}
	if r.offsets != "" {
		return r.planOffsets(ctx, s, committed)
	}
	topics := r.topics
	if topics == nil {
		topics = slices.Sorted(maps.Keys(committed))
	}
	b, err := records.ListBounds(ctx, s, false, topics...)
	if err != nil {
		return nil, nil, err
	}
	p := records.Position{From: 's'}
	if r.to != "" {
		if p, err = records.ParsePosition(r.to, time.Now()); err != nil {
			return nil, nil, cli.UsageError(err)
		}
	}
	places, err := records.Places(ctx, s, nil, p, b, topics)
	if err != nil {
		return nil, nil, err
	}
	to = kadm.Offsets{}
	for _, o := range places.Sorted() {
		row := resetRowOf(committed, o)
		if r.shifted && row.Committed == nil {
			// any offset would be a guess, and might skip what the group has yet to read
			s.Notef("%s stays as it is: the group has committed nothing there that could be shifted (--to says where to)", cli.Sanitize(cli.PartitionName(o.Topic, o.Partition)))
			continue
		}
		if r.shifted {
			start, end := cli.LookupOffset(b.Starts, o.Topic, o.Partition), cli.LookupOffset(b.Ends, o.Topic, o.Partition)
			o.At = min(max(records.Shifted(*row.Committed, r.shift), *start), *end)
		}
		row.New = o.At
		rows = append(rows, row)
		to.AddOffset(o.Topic, o.Partition, o.At, -1)
	}
	return rows, to, nil
}

// planLike takes another group's place.
func (r *resetting) planLike(ctx context.Context, s *cli.Session, committedHere kadm.OffsetResponses) (rows []resetRow, to kadm.Offsets, err error) {
	other, err := DescribeGroup(ctx, s, r.like)
	if err != nil {
		return nil, nil, cli.JoinFailures([]cli.Result{cli.NewResult(r.like, "", err, "")})
	}
	there, err := committed(ctx, s, other)
	if err != nil {
		return nil, nil, err
	}
	to = kadm.Offsets{}
	for _, o := range there.Sorted() {
		if o.Err == nil && o.At >= 0 && (r.topics == nil || slices.Contains(r.topics, o.Topic)) {
			row := resetRowOf(committedHere, o.Offset)
			row.New = o.At
			rows = append(rows, row)
			to.AddOffset(o.Topic, o.Partition, o.At, -1)
		}
	}
	return rows, to, nil
}

func resetRowOf(committed kadm.OffsetResponses, o kadm.Offset) resetRow {
	row := resetRow{Topic: o.Topic, Partition: o.Partition}
	if was, known := committed.Lookup(o.Topic, o.Partition); known && was.At >= 0 {
		row.Committed = &was.At
	}
	return row
}

func reset(ctx context.Context, s *cli.Session, group *GroupDescription, rows []resetRow, to kadm.Offsets) error {
	outcome, err := commit(ctx, s, group, to)
	if err != nil {
		return err
	}
	var failed []cli.Result
	for i := range rows {
		r := &rows[i]
		if err := outcome(r.Topic, r.Partition); err != nil {
			r.Error = cli.DescribeError(err, "")
			failed = append(failed, cli.Result{Name: cli.PartitionName(r.Topic, r.Partition), Error: r.Error})
		}
	}
	return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
}
