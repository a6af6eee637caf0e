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

// resetting is what the flags of --reset-offsets say.
type resetting struct {
	topics                                   []string // orders, or orders:0,1
	everyTopic                               bool
	earliest, latest, current, execute, plan bool
	datetime, duration, offset, file         string
	shift                                    int64
	shifted                                  bool // --shift-by was given: 0 is a value of it
	export                                   bool
}

func (o *resetting) flags(f *pflag.FlagSet) {
	f.StringArrayVar(&o.topics, "topic", nil, "--reset-offsets and --delete-offsets: a topic, for --reset-offsets also some partitions of it, as orders:0,1; may be given more than once")
	f.BoolVar(&o.everyTopic, "all-topics", false, "--reset-offsets: all topics that the group has read")
	f.BoolVar(&o.earliest, "to-earliest", false, "to the oldest record")
	f.BoolVar(&o.latest, "to-latest", false, "to the end")
	f.BoolVar(&o.current, "to-current", false, "to where the group is: with --export, to write that down")
	f.StringVar(&o.datetime, "to-datetime", "", "to a time, YYYY-MM-DDTHH:mm:SS.sss, UTC unless it says otherwise")
	f.StringVar(&o.duration, "by-duration", "", "to so long ago, as PT1H30M")
	f.StringVar(&o.offset, "to-offset", "", "to an offset")
	f.Int64Var(&o.shift, "shift-by", 0, "by so many offsets")
	f.StringVar(&o.file, "from-file", "", "to what a file says, which --export wrote")
	f.BoolVar(&o.execute, "execute", false, "do it")
	f.BoolVar(&o.plan, "dry-run", false, "only print what would change (default)")
	f.BoolVar(&o.export, "export", false, "print it as CSV")
}

// scenarios are flags of which one says where to.
var scenarios = []string{"to-earliest", "to-latest", "to-current", "to-datetime", "by-duration", "to-offset", "shift-by", "from-file"}

// target is where a group is to read on in a partition.
type target struct {
	Topic     string
	Partition int32
	Committed *int64
	New       int64
}

// move sets what groups have committed.
func (g *groupsRun) move(c *cobra.Command) error {
	g.shifted = c.Flags().Changed("shift-by")
	where, err := g.where()
	if err != nil {
		return cli.UsageError(err)
	}
	written, err := g.written(c.InOrStdin())
	if err != nil {
		return cli.UsageError(fmt.Errorf("--from-file: %w", err))
	}
	show, end := g.table(c.OutOrStdout())
	for _, name := range g.groups {
		all, failed := g.targets(c, name, where, written)
		for _, p := range all {
			show(name, p)
		}
		err = errors.Join(err, failed)
	}
	return errors.Join(err, end())
}

// table prints targets, and returns what prints the last of them.
func (g *groupsRun) table(out io.Writer) (show func(group string, p target), end func() error) {
	if g.export {
		w := csv.NewWriter(out)
		return func(group string, p target) {
			cells := []string{group, p.Topic, strconv.Itoa(int(p.Partition)), strconv.FormatInt(p.New, 10)}
			if len(g.groups) == 1 {
				cells = cells[1:]
			}
			_ = w.Write(cells) // Error tells
		}, func() error { w.Flush(); return w.Error() }
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	row(w, "GROUP", "TOPIC", "PARTITION", "NEW-OFFSET")
	return func(group string, p target) { row(w, group, p.Topic, p.Partition, p.New) }, w.Flush
}

// targets are where a group reads on from now, or would.
func (g *groupsRun) targets(c *cobra.Command, name string, where []string, written map[string][]target) (all []target, err error) {
	if written == nil {
		all, err = g.planned(c, name, where)
	} else if all = written[name]; len(all) == 0 {
		err = cli.Failf("No reset plan for group %s found", cli.Sanitize(name))
	}
	if err != nil {
		return nil, err
	}
	var offsets bytes.Buffer
	w := csv.NewWriter(&offsets) // into memory, where nothing fails
	for _, p := range all {
		_ = w.Write([]string{p.Topic, strconv.Itoa(int(p.Partition)), strconv.FormatInt(p.New, 10)})
	}
	w.Flush()
	c.SetIn(&offsets)
	all = nil
	err = g.own(c, &all, "group", "reset", "--offsets", "-", g.doing(), "--", name)
	return all, err
}

// planned are the partitions that the flags name, and where each is to go. The project's own
// command takes whole topics, and of those also what the group has never read.
func (g *groupsRun) planned(c *cobra.Command, name string, where []string) (all []target, err error) {
	said := c.ErrOrStderr()
	c.SetErr(io.Discard) // the command that sets the offsets says the same
	err = g.own(c, &all, append(where, "--dry-run", "--", name)...)
	c.SetErr(said)
	all = slices.DeleteFunc(all, func(p target) bool { return !g.names(p) })
	if err == nil && len(all) == 0 {
		err = cli.Failf("no partition is meant: %s has committed none of these, or they are not there", cli.Sanitize(name))
	}
	for i := range all {
		err = errors.Join(err, g.fromCommitted(&all[i]))
	}
	return all, err
}

// fromCommitted has a target follow from where the group is, if the flags say so.
func (g *groupsRun) fromCommitted(p *target) error {
	switch {
	case g.current:
		p.New = *cmp.Or(p.Committed, &p.New)
	case g.shifted && p.Committed == nil: // a guess might skip records that nobody has read
		return cli.Failf("cannot shift %s: the group has committed nothing there", cli.Sanitize(cli.PartitionName(p.Topic, p.Partition)))
	case g.shifted:
		p.New = records.ShiftOffset(*p.Committed, g.shift)
	}
	return nil
}

func (g *groupsRun) doing() string { return cli.IfElse(g.execute, "--yes", "--dry-run") }

// names reports whether the flags name a partition.
func (g *groupsRun) names(p target) bool {
	return g.everyTopic && p.Committed != nil || slices.ContainsFunc(g.topics, func(t string) bool {
		topic, partitions, some := strings.Cut(t, ":")
		return topic == p.Topic && (!some || slices.Contains(strings.Split(partitions, ","), strconv.Itoa(int(p.Partition))))
	})
}

// written are the targets of --from-file by group; nil without it.
func (g *groupsRun) written(in io.Reader) (map[string][]target, error) {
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
	all := map[string][]target{}
	for _, line := range lines {
		if len(line) == 3 && len(g.groups) == 1 {
			line = append([]string{g.groups[0]}, line...)
		}
		if len(line) != 4 {
			return nil, errors.New("a line is group,topic,partition,offset, or for one --group topic,partition,offset")
		}
		partition, wrong := strconv.ParseInt(line[2], 10, 32)
		offset, err := strconv.ParseInt(line[3], 10, 64)
		if err := errors.Join(wrong, err); err != nil {
			return nil, err
		}
		all[line[0]] = append(all[line[0]], target{Topic: line[1], Partition: int32(partition), New: offset})
	}
	return all, nil
}

// where is the command that moves a group, without its name and whether it does.
func (g *groupsRun) where() ([]string, error) {
	args := []string{"group", "reset"}
	if g.file != "" {
		return args, nil
	}
	if (len(g.topics) > 0) == g.everyTopic {
		return nil, errors.New("say --topic or --all-topics")
	}
	for _, t := range g.topics {
		topic, _, _ := strings.Cut(t, ":")
		args = append(args, "--topic", topic)
	}
	switch {
	case g.earliest:
		return append(args, "--to", "start"), nil
	case g.latest, g.current, g.shifted: // the end, where the group has committed nothing
		return append(args, "--to", "end"), nil
	case g.offset != "":
		// to the script a negative number lies before the start; to group reset, before the end
		n, err := strconv.ParseInt(g.offset, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("--to-offset is a number, not %q", g.offset)
		}
		return append(args, "--to", strconv.FormatInt(max(n, 0), 10)), nil
	case g.datetime != "":
		return append(args, "--to", "@"+g.datetime), javacompat.CheckDatetime(g.datetime)
	case g.duration != "":
		ago, err := javacompat.Duration(g.duration)
		return append(args, "--to", "@"+ago), err
	}
	return nil, errors.New("say where to: --" + strings.Join(scenarios, ", --"))
}
