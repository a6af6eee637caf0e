package streams

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// resetScenario specifies the new input offsets.
type resetScenario struct {
	latest                   bool
	offset, shift            int64
	datetime, duration, file string

	hasOffset, hasShift bool // distinguish a zero --to-offset or --shift-by from an unset flag
	position            records.Position
	fileOffsets         kadm.Offsets // contents of --from-file
}

func (s *resetScenario) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.Bool("to-earliest", false, "reset to the earliest offset (default)")
	f.BoolVar(&s.latest, "to-latest", false, "reset to the latest offset")
	f.Int64Var(&s.offset, "to-offset", 0, "reset to this offset")
	f.StringVar(&s.datetime, "to-datetime", "", "reset to a timestamp, YYYY-MM-DDTHH:mm:SS.sss (UTC by default)")
	f.StringVar(&s.duration, "by-duration", "", "reset to an ISO 8601 duration before now, such as PT1H30M")
	f.Int64Var(&s.shift, "shift-by", 0, "shift committed offsets by this positive or negative amount")
	f.StringVar(&s.file, "from-file", "", "reset to the offsets in a file of topic,partition,offset lines")
	c.MarkFlagsMutuallyExclusive("to-earliest", "to-latest", "to-offset", "to-datetime", "by-duration", "shift-by",
		"from-file")
}

// parseFlags validates the scenario flags and loads --from-file.
func (s *resetScenario) parseFlags(c *cobra.Command) (err error) {
	given := c.Flags().Changed
	s.hasOffset, s.hasShift = given("to-offset"), given("shift-by")
	where := cli.IfElse(s.latest, "end", "start")
	switch {
	case given("from-file"):
		if s.fileOffsets, err = groups.ReadOffsets(s.file, c.InOrStdin()); err != nil {
			return fmt.Errorf("--from-file: %w", err)
		}
	case given("to-datetime"):
		where, err = "@"+s.datetime, javacompat.CheckDatetime(s.datetime)
	case given("by-duration"):
		where, err = javacompat.ConvertISODuration(s.duration)
		where = "@" + where
	}
	var parseErr error
	s.position, parseErr = records.ParsePosition(where, time.Now())
	return cmp.Or(err, parseErr)
}

// planOffsets computes the new offsets for existing input and intermediate topics and prints them
// in Kafka's format.
func (r *resetter) planOffsets(
	ctx context.Context, out io.Writer, inputs, intermediate []string, committed kadm.OffsetResponses,
) (kadm.Offsets, error) {
	b, err := records.ListBounds(ctx, r.Session, false, slices.Concat(inputs, intermediate)...)
	if err != nil {
		return nil, err
	}
	resolvedOffsets, err := records.ResolveOffsets(ctx, r.Session, nil, r.position, b, inputs)
	if err = cmp.Or(err, b.Starts.Error(), b.Ends.Error()); err != nil {
		return nil, err
	}
	to := kadm.Offsets{}
	if len(inputs) > 0 {
		fmt.Fprintf(out, "Following input topics offsets will be reset to (for consumer group %s)\n",
			cli.EscapeNonPrintable(r.id))
	}
	for _, o := range resolvedOffsets.Sorted() {
		if slices.Contains(inputs, o.Topic) {
			at, err := r.targetOffset(out, o, b, committed)
			if err != nil {
				return nil, err
			}
			to.AddOffset(o.Topic, o.Partition, at, -1)
		}
	}
	for _, o := range to.Sorted() {
		fmt.Fprintf(out, "Topic: %s Partition: %d Offset: %d\n", cli.EscapeNonPrintable(o.Topic), o.Partition, o.At)
	}
	if len(intermediate) > 0 {
		fmt.Fprintf(out, "Following intermediate topics offsets will be reset to end (for consumer group %s)\n",
			cli.EscapeNonPrintable(r.id))
	}
	for _, o := range b.Ends.Offsets().Sorted() {
		if slices.Contains(intermediate, o.Topic) {
			fmt.Fprintf(out, "Topic: %s\n", cli.EscapeNonPrintable(o.Topic))
			to.AddOffset(o.Topic, o.Partition, o.At, -1)
		}
	}
	return to, nil
}

// targetOffset returns a partition's new offset, clamped to its log bounds. o is the offset
// resolved from s.position.
func (s *resetScenario) targetOffset(
	out io.Writer, o kadm.Offset, b records.Bounds, committed kadm.OffsetResponses,
) (int64, error) {
	start, end := b.Starts[o.Topic][o.Partition].Offset, b.Ends[o.Topic][o.Partition].Offset
	at, err := s.explicitOffset(o, committed)
	switch {
	case err != nil:
		return 0, err
	case at == nil:
		if s.position.From == 't' && o.At >= end {
			fmt.Fprintf(out,
				"Partition %d from topic %s is empty, without a committed record. Falling back to latest known offset.\n",
				o.Partition, cli.EscapeNonPrintable(o.Topic))
		}
		return o.At, nil
	case *at >= end:
		fmt.Fprintf(out, "New offset (%d) is higher than latest offset. Value will be set to %d\n", *at, end)
	case *at <= start:
		fmt.Fprintf(out, "New offset (%d) is lower than earliest offset. Value will be set to %d\n", *at, start)
	}
	return min(max(*at, start), end), nil
}

// explicitOffset returns the offset from --to-offset, --shift-by or --from-file, or nil for other
// scenarios.
func (s *resetScenario) explicitOffset(o kadm.Offset, committed kadm.OffsetResponses) (*int64, error) {
	name := cli.PartitionName(o.Topic, o.Partition)
	switch {
	case s.hasOffset:
		return &s.offset, nil
	case s.hasShift:
		was, known := committed.Lookup(o.Topic, o.Partition)
		if !known || was.At < 0 { // assuming a base offset could skip unconsumed records
			return nil, cli.Failf("nothing was changed: cannot shift %s: the application has no committed offset", name)
		}
		return new(records.ShiftOffset(was.At, s.shift)), nil
	case s.file != "":
		written, known := s.fileOffsets.Lookup(o.Topic, o.Partition)
		if !known {
			return nil, cli.Failf("nothing was changed: --from-file has no line for %s", name)
		}
		return &written.At, nil
	}
	return nil, nil
}
