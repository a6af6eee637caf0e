package records

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// readShared reads as a member of a share group. A record that was printed is accepted; what came
// with it and is not wanted any more goes back, for others.
func readShared(ctx context.Context, t *cli.Tool, c *cobra.Command, o *consumeOptions, out *recordSink, topics []string) error {
	if c.Flags().Changed("offset") || o.exit || o.partitions != nil || o.grep != "" {
		return errors.New("a share group says itself which records its members get: --share-group goes with --num, not with --exit, --partition, --offset or --grep")
	}
	refused := make(refusal, 1)
	opts := append(o.subscriptionOptions(topics), kgo.ShareGroup(o.shareGroup), kgo.ShareAckCallback(refused.note))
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
		err = fetched.Err()
		for _, r := range fetched.Records() {
			ack := kgo.AckRelease
			if err == nil {
				if err = out.printRecord(r); err == nil || errors.Is(err, errLimitReached) {
					ack = kgo.AckAccept
				}
			}
			r.Ack(ack)
		}
	}
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout)
	defer cancel()
	told := s.Client.FlushAcks(ending)
	if errors.Is(err, errLimitReached) {
		err = nil
	}
	return errors.Join(cli.CommandError(errors.Join(err, told)), refused.first())
}

// refusal holds why the first acknowledgement that failed did. Safe for any goroutine.
type refusal chan error

func (r refusal) note(_ *kgo.Client, results kgo.ShareAckResults) {
	for _, one := range results {
		if one.Err == nil {
			continue
		}
		select {
		case r <- cli.Failf("%s-%d was not acknowledged, so what was printed of it may be read again: %s", cli.Sanitize(one.Topic), one.Partition, cli.DescribeError(one.Err, "")):
		default:
		}
	}
}

func (r refusal) first() error {
	select {
	case err := <-r:
		return err
	default:
		return nil
	}
}
