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

// resetRow describes the offset change for one partition.
type resetRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"`
	New       int64  `json:"new"`
	Error     string `json:"error,omitempty" table:"-"`
}

// resetOptions holds the flags of `group reset`.
type resetOptions struct {
	cli.Approval
	to      string
	toGroup string // group whose offsets to copy
	shift   int64
	topics  []string

	shiftSet bool // distinguishes --shift 0 from an absent flag

	offsetsFile string    // path, or "-" for standard input
	in          io.Reader // standard input
}

func resetCommand(t *cli.Tool) *cobra.Command {
	r := &resetOptions{}
	c := &cobra.Command{
		Use: "reset GROUP --to POSITION", Aliases: []string{"seek"}, Short: "Reset a group's committed offsets",
		Long: `Reset a group's committed offsets. Without --yes, only print the plan. The group must have no active members, because they
would overwrite the new offsets; the plan lists any members. The rpk flags --to-file and --topics are also accepted.

--to accepts ` + records.PositionHelp + `.`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: CompleteGroups(t),
		Example: `  troupe group reset billing --to @1h             # preview the changes
  troupe group reset billing --to @1h --yes
  troupe group reset billing --to start --topic orders --yes
  troupe group reset billing --shift -100 --yes    # rewind each partition by 100 offsets
  troupe group reset audit --to-group billing --yes    # copy another group's offsets
  echo '[{"topic": "orders", "partition": 0, "offset": 42}]' | troupe group reset billing --offsets - --yes`,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		r.in, r.shiftSet = c.InOrStdin(), c.Flags().Changed("shift")
		return t.WithSession(func(ctx context.Context, s *cli.Session,
			args []string) error {
			return r.run(ctx, s, args[0])
		})(c, args)
	}
	c.Flags().StringVar(&r.to, "to", "", "target position: start, end, an offset, +N, -N or @TIME")
	c.Flags().Int64Var(&r.shift, "shift", 0, "add this number, which may be negative, to each committed offset")
	c.Flags().StringVar(&r.toGroup,
		"to-group", "", "copy the committed offsets of this group, optionally limited by --topic")
	c.Flags().StringVar(&r.offsetsFile,
		"offsets", "", "file of offsets: lines of topic,partition,offset (comma- or space-separated) or kcl "+
			"JSON; - for standard input")
	c.Flags().StringSliceVarP(&r.topics, "topic", "t", nil,
		"topics to reset, which need not have committed offsets (default: all topics with committed offsets)")
	r.AddFlags(c)
	c.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(resetFlagAliases[name], name))
	})
	return c
}

// resetFlagAliases maps rpk flag names to the canonical flags.
var resetFlagAliases = map[string]string{"to-file": "offsets", "topics": "topic"}

func (r *resetOptions) run(ctx context.Context, s *cli.Session, name string) error {
	if modes := []bool{
		r.to != "", r.shiftSet, r.toGroup != "", r.offsetsFile != "",
	}; len(slices.DeleteFunc(modes, func(on bool) bool { return !on })) != 1 {
		return cli.Usagef("specify exactly one target: --to POSITION (such as start, 42 or " +
			"@2026-01-31T12:00:00Z), --shift N, --to-group GROUP or --offsets FILE")
	}
	group, err := DescribeGroup(ctx, s, name)
	if errors.Is(err, ErrGroupNotFound) && (len(r.topics) > 0 || r.toGroup != "" || r.offsetsFile != "") {
		group, err = &GroupDescription{Group: name}, nil // The commit creates the group.
	}
	if err != nil {
		return cli.JoinFailures([]cli.Result{cli.NewResult(name, "", err, "")})
	}
	rows, to, err := r.planReset(ctx, s, group)
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return r.emptyPlanError(name)
	}
	if group.MemberCount > 0 {
		s.Notef("%s has members that would overwrite the new offsets. Stop them first:\n  %s",
			cli.Sanitize(name), strings.Join(MemberLabels(group), "\n  "))
	}
	if r.PlanOnly() {
		return errors.Join(s.PrintRows(rows), r.FinishPlan())
	}
	if group.MemberCount > 0 {
		return cli.Failf("%s was not reset: it has %d members", cli.Sanitize(name), group.MemberCount)
	}
	return applyReset(ctx, s, group, rows, to)
}

// emptyPlanError explains why the plan contains no offsets.
func (r *resetOptions) emptyPlanError(name string) error {
	switch {
	case r.toGroup != "":
		return cli.Failf("%s has no committed offsets for the selected topics", cli.Sanitize(r.toGroup))
	case r.offsetsFile != "":
		return cli.Failf("no offsets found in --offsets %s", r.offsetsFile)
	}
	return cli.Failf("%s has no committed offsets: specify topics with --topic", cli.Sanitize(name))
}

// planReset returns the planned changes and the offsets to commit.
func (r *resetOptions) planReset(
	ctx context.Context, s *cli.Session, group *GroupDescription,
) (rows []resetRow, to kadm.Offsets, err error) {
	committed, err := fetchCommitted(ctx, s, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil, err
	}
	if r.toGroup != "" {
		return r.planFromGroup(ctx, s, committed)
	}
	if r.offsetsFile != "" {
		return r.planFromFile(ctx, s, committed)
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
	targets, err := records.ResolveOffsets(ctx, s, nil, p, b, topics)
	if err != nil {
		return nil, nil, err
	}
	to = kadm.Offsets{}
	for _, o := range targets.Sorted() {
		row := newResetRow(committed, o)
		if r.shiftSet && row.Committed == nil {
			// Guessing a base offset could skip unconsumed records.
			s.Notef("skipping %s: no committed offset to shift (use --to instead)",
				cli.Sanitize(cli.PartitionName(o.Topic, o.Partition)))
			continue
		}
		if r.shiftSet {
			start, end :=
				cli.LookupOffset(b.Starts, o.Topic, o.Partition), cli.LookupOffset(b.Ends, o.Topic, o.Partition)
			o.At = min(max(records.ShiftOffset(*row.Committed, r.shift), *start), *end)
		}
		row.New = o.At
		rows = append(rows, row)
		to.AddOffset(o.Topic, o.Partition, o.At, -1)
	}
	return rows, to, nil
}

// planFromGroup plans a reset to another group's committed offsets.
func (r *resetOptions) planFromGroup(
	ctx context.Context, s *cli.Session, current kadm.OffsetResponses,
) (rows []resetRow, to kadm.Offsets, err error) {
	other, err := DescribeGroup(ctx, s, r.toGroup)
	if err != nil {
		return nil, nil, cli.JoinFailures([]cli.Result{cli.NewResult(r.toGroup, "", err, "")})
	}
	sourceOffsets, err := fetchCommitted(ctx, s, other)
	if err != nil {
		return nil, nil, err
	}
	to = kadm.Offsets{}
	for _, o := range sourceOffsets.Sorted() {
		if o.Err == nil && o.At >= 0 && (r.topics == nil || slices.Contains(r.topics, o.Topic)) {
			row := newResetRow(current, o.Offset)
			row.New = o.At
			rows = append(rows, row)
			to.AddOffset(o.Topic, o.Partition, o.At, -1)
		}
	}
	return rows, to, nil
}

func newResetRow(committed kadm.OffsetResponses, o kadm.Offset) resetRow {
	row := resetRow{Topic: o.Topic, Partition: o.Partition}
	if prev, known := committed.Lookup(o.Topic, o.Partition); known && prev.At >= 0 {
		row.Committed = &prev.At
	}
	return row
}

func applyReset(ctx context.Context, s *cli.Session, group *GroupDescription, rows []resetRow, to kadm.Offsets) error {
	outcome, err := commitOffsets(ctx, s, group, to)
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
