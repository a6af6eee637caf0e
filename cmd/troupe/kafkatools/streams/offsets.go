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

// scenario is from where the input is to be read.
type scenario struct {
	latest                   bool
	offset, shift            int64
	datetime, duration, file string

	numbered, shifted bool // --to-offset and --shift-by were given: 0 is a value of both
	position          records.Position
	written           kadm.Offsets // in the file
}

func (s *scenario) flags(c *cobra.Command) {
	f := c.Flags()
	f.Bool("to-earliest", false, "to the oldest record (default)")
	f.BoolVar(&s.latest, "to-latest", false, "to the end")
	f.Int64Var(&s.offset, "to-offset", 0, "to an offset")
	f.StringVar(&s.datetime, "to-datetime", "", "to a time, YYYY-MM-DDTHH:mm:SS.sss, UTC unless it says otherwise")
	f.StringVar(&s.duration, "by-duration", "", "to so long ago, as PT1H30M")
	f.Int64Var(&s.shift, "shift-by", 0, "by so many offsets")
	f.StringVar(&s.file, "from-file", "", "to what a file says, in lines of topic,partition,offset")
	c.MarkFlagsMutuallyExclusive("to-earliest", "to-latest", "to-offset", "to-datetime", "by-duration", "shift-by", "from-file")
}

// read finds out what the flags mean.
func (s *scenario) read(c *cobra.Command) (err error) {
	given := c.Flags().Changed
	s.numbered, s.shifted = given("to-offset"), given("shift-by")
	where := cli.IfElse(s.latest, "end", "start")
	switch {
	case given("from-file"):
		if s.written, err = groups.ReadOffsets(s.file, c.InOrStdin()); err != nil {
			return fmt.Errorf("--from-file: %w", err)
		}
	case given("to-datetime"):
		where, err = "@"+s.datetime, javacompat.CheckDatetime(s.datetime)
	case given("by-duration"):
		where, err = javacompat.ConvertISODuration(s.duration)
		where = "@" + where
	}
	var wrong error
	s.position, wrong = records.ParsePosition(where, time.Now())
	return cmp.Or(err, wrong)
}

// targets are where the application is to read on, in topics that are there. It says them as
// Kafka's script does.
func (r *reset) targets(ctx context.Context, said io.Writer, inputs, through []string, committed kadm.OffsetResponses) (kadm.Offsets, error) {
	b, err := records.ListBounds(ctx, r.Session, false, slices.Concat(inputs, through)...)
	if err != nil {
		return nil, err
	}
	places, err := records.ResolveOffsets(ctx, r.Session, nil, r.position, b, inputs)
	if err = cmp.Or(err, b.Starts.Error(), b.Ends.Error()); err != nil {
		return nil, err
	}
	to := kadm.Offsets{}
	if len(inputs) > 0 {
		fmt.Fprintf(said, "Following input topics offsets will be reset to (for consumer group %s)\n", cli.EscapeNonPrintable(r.id))
	}
	for _, o := range places.Sorted() {
		if slices.Contains(inputs, o.Topic) {
			at, err := r.target(said, o, b, committed)
			if err != nil {
				return nil, err
			}
			to.AddOffset(o.Topic, o.Partition, at, -1)
		}
	}
	for _, o := range to.Sorted() {
		fmt.Fprintf(said, "Topic: %s Partition: %d Offset: %d\n", cli.EscapeNonPrintable(o.Topic), o.Partition, o.At)
	}
	if len(through) > 0 {
		fmt.Fprintf(said, "Following intermediate topics offsets will be reset to end (for consumer group %s)\n", cli.EscapeNonPrintable(r.id))
	}
	for _, o := range b.Ends.Offsets().Sorted() {
		if slices.Contains(through, o.Topic) {
			fmt.Fprintf(said, "Topic: %s\n", cli.EscapeNonPrintable(o.Topic))
			to.AddOffset(o.Topic, o.Partition, o.At, -1)
		}
	}
	return to, nil
}

// target is where a partition is to be read on, within its log. o is what the position is there.
func (s *scenario) target(said io.Writer, o kadm.Offset, b records.Bounds, committed kadm.OffsetResponses) (int64, error) {
	start, end := b.Starts[o.Topic][o.Partition].Offset, b.Ends[o.Topic][o.Partition].Offset
	at, err := s.number(o, committed)
	switch {
	case err != nil:
		return 0, err
	case at == nil:
		if s.position.From == 't' && o.At >= end {
			fmt.Fprintf(said, "Partition %d from topic %s is empty, without a committed record. Falling back to latest known offset.\n", o.Partition, cli.EscapeNonPrintable(o.Topic))
		}
		return o.At, nil
	case *at >= end:
		fmt.Fprintf(said, "New offset (%d) is higher than latest offset. Value will be set to %d\n", *at, end)
	case *at <= start:
		fmt.Fprintf(said, "New offset (%d) is lower than earliest offset. Value will be set to %d\n", *at, start)
	}
	return min(max(*at, start), end), nil
}

// number is the offset that the flags name for a partition; nil if they name a position.
func (s *scenario) number(o kadm.Offset, committed kadm.OffsetResponses) (*int64, error) {
	name := cli.PartitionName(o.Topic, o.Partition)
	switch {
	case s.numbered:
		return &s.offset, nil
	case s.shifted:
		was, known := committed.Lookup(o.Topic, o.Partition)
		if !known || was.At < 0 { // a guess might skip records that nobody has read
			return nil, cli.Failf("nothing was changed: cannot shift %s: the application has committed nothing there", name)
		}
		return new(records.ShiftOffset(was.At, s.shift)), nil
	case s.file != "":
		written, known := s.written.Lookup(o.Topic, o.Partition)
		if !known {
			return nil, cli.Failf("nothing was changed: --from-file has no line for %s", name)
		}
		return &written.At, nil
	}
	return nil, nil
}
