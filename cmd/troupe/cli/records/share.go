package records

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// consumeInShareGroup consumes as a share group member. It accepts printed records and releases all
// other acquired records.
func consumeInShareGroup(
	ctx context.Context, t *cli.Tool, c *cobra.Command, o *consumeOptions, out *recordSink, topics []string,
) error {
	// A filtered record would be accepted without being printed, so the group would lose it.
	hasFilter := o.grep != "" || !o.filter.IsZero()
	if c.Flags().Changed("offset") || o.exit || o.partitions != nil || hasFilter {
		return errors.New("--share-group cannot be combined with --exit, --partition, --offset, --grep, --key, " +
			"--contains, --header, --field, --since or --until; use --num to limit the output")
	}

	ackErr := make(firstAckError, 1)
	opts := append(o.subscriptionOptions(topics), kgo.ShareGroup(o.shareGroup),
		kgo.ShareAckCallback(ackErr.onAckResults))
	if o.limit > 0 {
		opts = append(opts, kgo.ShareMaxRecords(int32(min(o.limit, 500))), kgo.ShareMaxRecordsStrict())
	}

	s, err := t.Connect(ctx, c, opts...)
	if err != nil {
		return err
	}
	defer s.Client.Close()

	for err == nil {
		fetched := s.Client.PollRecords(ctx, 0)
		if ctx.Err() != nil {
			break
		}

		var printed []*kgo.Record
		records := fetched.Records()
		if err = cmp.Or(deniedTopicsError(fetched), cli.PollError(fetched, c.ErrOrStderr())); err == nil {
			printed, err = out.printPoll(records)
		}
		for _, r := range printed {
			r.Ack(kgo.AckAccept)
		}
		for _, r := range records[len(printed):] {
			r.Ack(kgo.AckRelease)
		}
	}

	// The acknowledgements must also be sent after an interrupt, which has canceled ctx.
	flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout)
	defer cancel()
	flushErr := s.Client.FlushAcks(flushCtx)
	if errors.Is(err, errLimitReached) {
		err = nil
	}
	return errors.Join(s.CommandError(errors.Join(err, flushErr)), ackErr.takeError())
}

// firstAckError stores the first acknowledgement failure. It is safe for concurrent use.
type firstAckError chan error

func (e firstAckError) onAckResults(_ *kgo.Client, results kgo.ShareAckResults) {
	for _, result := range results {
		if result.Err == nil {
			continue
		}
		select {
		case e <- cli.Failf("failed to acknowledge records in %s-%d, so they may be delivered again: %s",
			cli.Sanitize(result.Topic), result.Partition, cli.DescribeError(result.Err, "")):
		default: // An earlier failure is already stored.
		}
	}
}

func (e firstAckError) takeError() error {
	select {
	case err := <-e:
		return err
	default:
		return nil
	}
}
