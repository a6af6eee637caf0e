package records

import (
	"context"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// importOptions holds the flags of `troupe topic import`.
type importOptions struct {
	registry    string
	raw         bool
	repartition bool
	append      bool
}

// ImportCommand returns `troupe topic import`.
func ImportCommand(t *cli.Tool) *cobra.Command {
	o := &importOptions{}
	c := &cobra.Command{
		Use:               "import TOPIC [FILE]",
		Short:             "Load an export into a new or empty topic",
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: t.CompleteTopics,
		Long: `Load the output of troupe topic export from a file or from standard input. A missing topic is created with the exported
partition count and retention settings. The schemas are registered, and the records get their IDs in this registry.
Offsets are not preserved.

The command first reads the whole export, and writes no record if it is incomplete or the topic cannot preserve it.
It therefore copies a pipe to a temporary file in TMPDIR. If an import fails later, delete the topic and repeat it.`,
		Example: `  troupe topic import orders orders.jsonl
  gunzip < orders.jsonl.gz | troupe topic import orders-copy`,
		RunE: func(c *cobra.Command, args []string) error {
			producer := &produceOptions{compression: "snappy", acks: "all"}
			opts, err := producer.clientOptions()
			if err != nil {
				return err
			}

			ctx := cli.SignalContext(c)
			s, err := t.Connect(ctx, c, opts...)
			if err != nil {
				return err
			}
			defer s.Client.Close()

			in := c.InOrStdin()
			if len(args) == 2 && args[1] != "-" {
				f, err := os.Open(args[1])
				if err != nil {
					return cli.Failure{Err: err}
				}
				defer f.Close()
				in = f
			}
			return s.CommandError(o.run(ctx, s, &producer.batch, args[0], in))
		},
	}

	f := c.Flags()
	f.StringVar(&o.registry, "registry", "", "schema registry URL (default: the built-in registry)")
	f.BoolVar(&o.raw, "raw", false, "register no schemas, and retain the schema IDs of the source")
	f.BoolVar(&o.repartition, "repartition", false, repartitionUsage)
	f.BoolVar(&o.append, "append", false, "allow a topic that already has records")
	return c
}

func (o *importOptions) run(ctx context.Context, s *cli.Session, limit *batchLimit, topic string, in io.Reader) error {
	input, err := newReplayableInput(in)
	if err != nil {
		return err
	}
	defer input.close()

	summary, err := summarizeExport(ctx, s, input.first)
	if err != nil {
		return cli.Failf("nothing was imported: %w", err)
	}
	target, ids, err := o.prepare(ctx, s, topic, summary)
	if err != nil {
		return cli.Failf("no records were imported into %s: %w", cli.Sanitize(topic), cli.DescribedError(err, ""))
	}
	limit.loadFromTopic(target)

	export, err := newExportReader(input.replay())
	if err != nil {
		return err
	}
	report := &deliveryReporter{Printer: s.Printer, topic: target}
	sent := newProgress(report.note, "sent", strconv.FormatInt(summary.trailer.Records, 10))
	if summary.trailer.Records == 0 {
		s.Notef("the export has no records")
	}

	return produceAll(ctx, s, report, func() (*kgo.Record, error) {
		r, err := export.next()
		if err != nil {
			return nil, err
		}

		r.Topic = topic
		if o.repartition {
			r.Partition = anyPartition
		}
		ids.translate(r)
		sent.Add(1)
		return r, nil
	})
}

// prepare checks or creates the topic, and registers the schemas.
func (o *importOptions) prepare(
	ctx context.Context, s *cli.Session, topic string, summary *exportSummary,
) (target targetTopic, ids schemaTranslation, err error) {
	if target = describeTarget(ctx, s, topic); !target.missing {
		if err := o.checkTopic(ctx, s, target, summary); err != nil {
			return target, nil, err
		}
	}

	if !o.raw {
		if ids, err = importSchemas(ctx, s, o.registry, topic, summary); err != nil {
			return target, nil, err
		}
	}

	if target.missing {
		target, err = o.createTopic(ctx, s, topic, summary)
	}
	return target, ids, err
}
