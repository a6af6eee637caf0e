package kafkatools

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// resetOptions holds the flags for --reset-offsets.
type resetOptions struct {
	topics                                     []string // orders, or orders:0,1
	allTopics                                  bool
	earliest, latest, current, execute, dryRun bool
	datetime, duration, offset, file           string
	shift                                      int64
	shifted                                    bool // distinguishes --shift-by 0 from an unset flag
	export                                     bool
}

func (o *resetOptions) addResetFlags(f *pflag.FlagSet) {
	f.StringArrayVar(&o.topics, "topic", nil,
		"topic for --reset-offsets or --delete-offsets (repeatable); --reset-offsets also "+
			"accepts partitions, such as orders:0,1")
	f.BoolVar(&o.allTopics, "all-topics", false, "with --reset-offsets, select all topics with committed offsets")
	f.BoolVar(&o.earliest, "to-earliest", false, "reset to the earliest offset")
	f.BoolVar(&o.latest, "to-latest", false, "reset to the latest offset")
	f.BoolVar(&o.current, "to-current", false, "reset to the committed offset; use with --export to save offsets")
	f.StringVar(&o.datetime, "to-datetime", "", "reset to a timestamp, YYYY-MM-DDTHH:mm:SS.sss (UTC by default)")
	f.StringVar(&o.duration, "by-duration", "", "reset to an ISO 8601 duration before now, such as PT1H30M")
	f.StringVar(&o.offset, "to-offset", "", "reset to this offset")
	f.Int64Var(&o.shift, "shift-by", 0, "shift committed offsets by this positive or negative amount")
	f.StringVar(&o.file, "from-file", "", "reset to the offsets in a CSV file written by --export")
	f.BoolVar(&o.execute, "execute", false, "apply the offset reset")
	f.BoolVar(&o.dryRun, "dry-run", false, "print the new offsets without applying them (default)")
	f.BoolVar(&o.export, "export", false, "print the new offsets as CSV")
}

// resetScenarioFlags lists the mutually exclusive flags that select the new offset.
var resetScenarioFlags = []string{
	"to-earliest", "to-latest", "to-current", "to-datetime", "by-duration", "to-offset", "shift-by", "from-file",
}

// resetOffsets runs --reset-offsets for each selected group.
func (g *groupsOptions) resetOffsets(c *cobra.Command) error {
	g.shifted = c.Flags().Changed("shift-by")
	request, err := g.resetRequest()
	if err != nil {
		return cli.UsageError(err)
	}
	fromFile, err := g.readResetFile(c.InOrStdin())
	if err != nil {
		return cli.UsageError(fmt.Errorf("--from-file: %w", err))
	}

	records.NoteTime(cli.NewPrinter(c, "text"), "resetting to", request.To)
	show, end := g.newResetPrinter(c.OutOrStdout())
	for _, name := range g.groups {
		request.Topics = slices.AppendSeq(request.Topics, maps.Keys(fromFile[name]))
	}
	request.Topics = slices.Compact(slices.Sorted(slices.Values(request.Topics)))

	err = g.request(c, func(ctx context.Context, s *cli.Session) error {
		all := s.Admin.DescribeNamedGroups(ctx, slices.Compact(slices.Sorted(slices.Values(g.groups)))...)
		request.Lookups = s.Admin.LookUpResets(ctx, request, all...)
		byName := map[string]*adminclient.Group{}
		for _, group := range all {
			byName[group.Name] = group
		}

		// Only the commits need a request per group.
		return forEachGroup(ctx, s, g.groups, show, func(ctx context.Context, name string) ([]groups.ResetRow, error) {
			own := request
			own.Offsets = fromFile[name]
			if fromFile != nil && own.Offsets == nil {
				return nil, cli.Failf("No reset plan for group %s found", cli.Sanitize(name))
			}
			return g.resetGroup(ctx, s, byName[name], own)
		})
	})
	return errors.Join(err, end())
}

// newResetPrinter returns functions that print a target, as a table row or CSV, and flush the
// output.
func (g *groupsOptions) newResetPrinter(out io.Writer) (show func(string, groups.ResetRow), end func() error) {
	if g.export {
		w := csv.NewWriter(out)
		show = func(group string, p groups.ResetRow) {
			cells := []string{
				groups.QuoteGroup(group), p.Topic, strconv.Itoa(int(p.Partition)), strconv.FormatInt(p.New, 10),
			}
			if len(g.groups) == 1 {
				cells = cells[1:]
			}
			_ = w.Write(cells) // reported by w.Error
		}
		end = func() error {
			w.Flush()
			return w.Error()
		}
		return show, end
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	printRow(w, "GROUP", "TOPIC", "PARTITION", "NEW-OFFSET")
	return func(group string, p groups.ResetRow) { printRow(w, group, p.Topic, p.Partition, p.New) }, w.Flush
}

// resetGroup applies or previews one group's reset and returns the new offsets.
func (g *groupsOptions) resetGroup(
	ctx context.Context, s *cli.Session, group *adminclient.Group, request adminclient.ResetRequest,
) ([]groups.ResetRow, error) {
	plan, err := groups.PlanReset(ctx, s, group, request)
	if err != nil {
		return nil, err
	}

	plan = slices.DeleteFunc(plan, func(p adminclient.OffsetChange) bool { return !g.selectsPartition(p) })
	if len(plan) == 0 {
		err = cli.Failf("no partitions selected: they do not exist or group %s has no committed offsets for them",
			cli.Sanitize(group.Name))
	}
	for _, p := range plan {
		if g.shifted && p.Committed == nil { // Assuming a base offset could skip unconsumed records.
			err = errors.Join(err, cli.Failf("cannot shift %s: the group has no committed offset",
				cli.Sanitize(cli.PartitionName(p.Topic, p.Partition))))
		}
	}

	if err != nil {
		return nil, err
	}
	rows, err := groups.FinishReset(ctx, s, group, plan, g.execute)
	return slices.DeleteFunc(rows, groups.ResetRow.Failed), err
}

// selectsPartition reports whether --from-file, --all-topics or --topic includes p.
func (g *groupsOptions) selectsPartition(p adminclient.OffsetChange) bool {
	if g.file != "" || (g.allTopics && p.Committed != nil) {
		return true
	}

	number := strconv.Itoa(int(p.Partition))
	return slices.ContainsFunc(g.topics, func(t string) bool {
		topic, partitions, hasList := strings.Cut(t, ":")
		return topic == p.Topic && (!hasList || slices.Contains(strings.Split(partitions, ","), number))
	})
}

// readResetFile returns the --from-file offsets by group, or nil if the flag is unset.
func (g *groupsOptions) readResetFile(in io.Reader) (map[string]kadm.Offsets, error) {
	if g.file == "" {
		return nil, nil
	}
	text, err := cli.ReadInput(g.file, in, cli.MaxListFileBytes)
	if err != nil {
		return nil, err
	}
	rows, err := groups.ParseOffsetRows(text)
	if err != nil {
		return nil, err
	}

	all := map[string]kadm.Offsets{}
	for _, row := range rows {
		group := row.Group
		switch {
		case group == "" && len(g.groups) != 1:
			return nil, fmt.Errorf("line %d must be group,topic,partition,offset or, with a single --group, "+
				"topic,partition,offset", row.Line)
		case group == "":
			group = g.groups[0]
		case !slices.Contains(g.groups, group):
			group = strings.TrimSpace(group)
		}

		offsets := all[group]
		offsets.Add(row.Offset)
		all[group] = offsets
	}
	return all, nil
}

// resetRequest converts the flags to a request. For --from-file, the caller must add the offsets.
func (g *groupsOptions) resetRequest() (r adminclient.ResetRequest, err error) {
	if g.file != "" {
		return r, nil
	}

	r.AllTopics = g.allTopics
	if (len(g.topics) > 0) == g.allTopics {
		return r, errors.New("specify exactly one of --topic or --all-topics")
	}
	for _, t := range g.topics {
		topic, _, _ := strings.Cut(t, ":")
		r.Topics = append(r.Topics, topic)
	}

	switch {
	case g.earliest: // The zero position is the start of the log.
	case g.latest:
		r.To.From = adminclient.FromEnd
	case g.current, g.shifted: // --to-current selects the end if no offset is committed.
		r.To.From = adminclient.FromEnd
		r.Shift = &g.shift
	case g.offset != "":
		r.To.From = adminclient.AtOffset
		if r.To.N, err = strconv.ParseInt(g.offset, 10, 64); err != nil {
			err = fmt.Errorf("--to-offset must be a number, got %q", g.offset)
		}
	case g.datetime != "":
		r.To, err = javacompat.ParseDatetime(g.datetime)
	case g.duration != "":
		r.To, err = javacompat.ParseDuration(g.duration, time.Now())
	default:
		err = errors.New("specify a reset target: --" + strings.Join(resetScenarioFlags, ", --"))
	}
	return r, err
}
