package kafkatools

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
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

// resetTarget holds the committed and new offsets of one partition.
type resetTarget struct {
	Topic     string
	Partition int32
	Committed *int64
	New       int64
}

// resetOffsets runs --reset-offsets for each selected group.
func (g *groupsOptions) resetOffsets(c *cobra.Command) error {
	g.shifted = c.Flags().Changed("shift-by")
	args, err := g.resetArgs()
	if err != nil {
		return cli.UsageError(err)
	}
	fromFile, err := g.readResetFile(c.InOrStdin())
	if err != nil {
		return cli.UsageError(fmt.Errorf("--from-file: %w", err))
	}
	show, end := g.newResetPrinter(c.OutOrStdout())
	for _, name := range g.groups {
		all, failure := g.resetGroup(c, name, args, fromFile)
		for _, p := range all {
			show(name, p)
		}
		err = errors.Join(err, failure)
	}
	return errors.Join(err, end())
}

// newResetPrinter returns functions that print a target, as a table row or CSV, and flush the
// output.
func (g *groupsOptions) newResetPrinter(out io.Writer) (show func(group string, p resetTarget), end func() error) {
	if g.export {
		w := csv.NewWriter(out)
		return func(group string, p resetTarget) {
			cells := []string{group, p.Topic, strconv.Itoa(int(p.Partition)), strconv.FormatInt(p.New, 10)}
			if len(g.groups) == 1 {
				cells = cells[1:]
			}
			_ = w.Write(cells) // reported by w.Error
		}, func() error { w.Flush(); return w.Error() }
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	printRow(w, "GROUP", "TOPIC", "PARTITION", "NEW-OFFSET")
	return func(group string, p resetTarget) { printRow(w, group, p.Topic, p.Partition, p.New) }, w.Flush
}

// resetGroup applies or previews one group's reset and returns the new offsets.
func (g *groupsOptions) resetGroup(
	c *cobra.Command, name string, args []string, fromFile map[string][]resetTarget,
) (all []resetTarget, err error) {
	if fromFile == nil {
		all, err = g.planReset(c, name, args)
	} else if all = fromFile[name]; len(all) == 0 {
		err = cli.Failf("No reset plan for group %s found", cli.Sanitize(name))
	}
	if err != nil {
		return nil, err
	}
	var offsets bytes.Buffer
	w := csv.NewWriter(&offsets) // writes to a buffer cannot fail
	for _, p := range all {
		_ = w.Write([]string{p.Topic, strconv.Itoa(int(p.Partition)), strconv.FormatInt(p.New, 10)})
	}
	w.Flush()
	c.SetIn(&offsets)
	all = nil
	err = g.runNativeCommand(c, &all, "group", "reset", "--offsets", "-", g.executionFlag(), "--", name)
	return all, err
}

// planReset computes new offsets with a dry run of `troupe group reset`. That command covers entire
// topics, including partitions without committed offsets, so the result is filtered.
func (g *groupsOptions) planReset(c *cobra.Command, name string, args []string) (all []resetTarget, err error) {
	stderr := c.ErrOrStderr()
	c.SetErr(io.Discard) // the second invocation repeats any warnings
	err = g.runNativeCommand(c, &all, append(args, "--dry-run", "--", name)...)
	c.SetErr(stderr)
	all = slices.DeleteFunc(all, func(p resetTarget) bool { return !g.selectsPartition(p) })
	if err == nil && len(all) == 0 {
		err = cli.Failf("no partitions selected: they do not exist or group %s has no committed offsets for them",
			cli.Sanitize(name))
	}
	for i := range all {
		err = errors.Join(err, g.resolveRelativeTarget(&all[i]))
	}
	return all, err
}

// resolveRelativeTarget computes the new offset for --to-current and --shift-by.
func (g *groupsOptions) resolveRelativeTarget(p *resetTarget) error {
	switch {
	case g.current:
		p.New = *cmp.Or(p.Committed, &p.New)
	case g.shifted && p.Committed == nil: // assuming a base offset could skip unconsumed records
		return cli.Failf("cannot shift %s: the group has no committed offset",
			cli.Sanitize(cli.PartitionName(p.Topic, p.Partition)))
	case g.shifted:
		p.New = records.ShiftOffset(*p.Committed, g.shift)
	}
	return nil
}

func (g *groupsOptions) executionFlag() string { return cli.IfElse(g.execute, "--yes", "--dry-run") }

// selectsPartition reports whether --topic or --all-topics includes p.
func (g *groupsOptions) selectsPartition(p resetTarget) bool {
	return g.allTopics && p.Committed != nil || slices.ContainsFunc(g.topics, func(t string) bool {
		topic, partitions, some := strings.Cut(t, ":")
		return topic == p.Topic &&
			(!some || slices.Contains(strings.Split(partitions, ","), strconv.Itoa(int(p.Partition))))
	})
}

// readResetFile returns the --from-file targets by group, or nil if the flag is unset.
func (g *groupsOptions) readResetFile(in io.Reader) (map[string][]resetTarget, error) {
	if g.file == "" {
		return nil, nil
	}
	text, err := cli.ReadInput(g.file, in, cli.MaxListFileBytes)
	if err != nil {
		return nil, err
	}
	lines, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	if err != nil {
		return nil, err
	}
	all := map[string][]resetTarget{}
	for _, line := range lines {
		if len(line) == 3 && len(g.groups) == 1 {
			line = append([]string{g.groups[0]}, line...)
		}
		if len(line) != 4 {
			return nil, errors.New(
				"each line must be group,topic,partition,offset or, with a single --group, topic,partition,offset")
		}
		partition, partitionErr := strconv.ParseInt(line[2], 10, 32)
		offset, err := strconv.ParseInt(line[3], 10, 64)
		if err := errors.Join(partitionErr, err); err != nil {
			return nil, err
		}
		all[line[0]] = append(all[line[0]], resetTarget{Topic: line[1], Partition: int32(partition), New: offset})
	}
	return all, nil
}

// resetArgs returns the `troupe group reset` arguments, excluding the group name and execution
// flag.
func (g *groupsOptions) resetArgs() ([]string, error) {
	args := []string{"group", "reset"}
	if g.file != "" {
		return args, nil
	}
	if (len(g.topics) > 0) == g.allTopics {
		return nil, errors.New("specify exactly one of --topic or --all-topics")
	}
	for _, t := range g.topics {
		topic, _, _ := strings.Cut(t, ":")
		args = append(args, "--topic", topic)
	}
	switch {
	case g.earliest:
		return append(args, "--to", "start"), nil
	case g.latest, g.current, g.shifted: // fall back to the end if no offset is committed
		return append(args, "--to", "end"), nil
	case g.offset != "":
		// Clamp negative offsets, which `group reset` would interpret relative to the log end.
		n, err := strconv.ParseInt(g.offset, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("--to-offset must be a number, got %q", g.offset)
		}
		return append(args, "--to", strconv.FormatInt(max(n, 0), 10)), nil
	case g.datetime != "":
		return append(args, "--to", "@"+g.datetime), javacompat.CheckDatetime(g.datetime)
	case g.duration != "":
		ago, err := javacompat.ConvertISODuration(g.duration)
		return append(args, "--to", "@"+ago), err
	}
	return nil, errors.New("specify a reset target: --" + strings.Join(resetScenarioFlags, ", --"))
}
