package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
	"github.com/troupe-mq/troupe/protocol/adminclient"
)

// reset is one run of the script.
type reset struct {
	*cli.Session
	id                        string
	inputs, through, internal []string // topics
	dry, force                bool
	scenario
}

// within is how long all may take.
const within = 2 * time.Minute

// Reset is kafka-streams-application-reset.
func Reset(j *javacompat.Client) *cobra.Command {
	r := &reset{}
	c := &cobra.Command{
		Use: "kafka-streams-application-reset", Short: "Kafka's script that has an application of Kafka Streams begin anew",
		Long: `Has a stopped application read its input again, and deletes its internal topics. What it has written stays, and so does the state on
the machines of its instances: KafkaStreams#cleanUp() deletes that.

Kafka's script deletes all that is called ID-…-changelog or ID-…-repartition: for shop also the topics of shop-eu. This one leaves what
is named after another group. Where it cannot tell whose a topic is, it changes nothing until --internal-topics names what is to go.`,
		Example: "  troupe kafka-streams-application-reset --application-id shop --input-topics orders --dry-run",
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		if r.id == "" {
			return cli.Usagef("--application-id is needed")
		}
		if err := cmp.Or(r.named(c), r.read(c)); err != nil {
			return cli.UsageError(err)
		}
		ctx, cancel := context.WithTimeout(cli.SignalContext(c), within)
		defer cancel()
		k, err := j.Connect(ctx)
		if err != nil {
			return err
		}
		defer k.Close()
		r.Session = &cli.Session{Printer: cli.NewPrinter(c, "text"), Tool: &cli.Tool{Timeout: within}, Client: k, Admin: adminclient.New(k)}
		return cli.CommandError(r.run(ctx))
	}
	f := c.Flags()
	f.StringVar(&r.id, "application-id", "", "its application.id")
	f.StringSliceVar(&r.inputs, "input-topics", nil, "the topics that it is to read again")
	f.StringSliceVar(&r.through, "intermediate-topics", nil, "topics that it writes and reads: it goes on at their end")
	f.StringSliceVar(&r.internal, "internal-topics", nil, "delete these of its internal topics (default: all)")
	r.flags(c)
	f.BoolVar(&r.force, "force", false, "remove members that have stopped without leaving the group")
	f.BoolVar(&r.dry, "dry-run", false, "only print what would be done")
	f.StringVar(&j.File, "config-file", "", "as --command-config")
	return c
}

// named refuses a list of topics with a gap, which is what a variable that is not set leaves.
func (r *reset) named(c *cobra.Command) error {
	for flag, topics := range map[string][]string{"input-topics": r.inputs, "intermediate-topics": r.through, "internal-topics": r.internal} {
		if c.Flags().Changed(flag) && (len(topics) == 0 || slices.Contains(topics, "")) {
			return fmt.Errorf("--%s names no topic, or one without a name: see whether a variable is not set", flag)
		}
	}
	return nil
}

// plan is what is to be done.
type plan struct {
	group   *groups.GroupDescription
	to      kadm.Offsets
	said    strings.Builder // of those
	missing []string        // topics of the command line
	doomed  []string
}

func (r *reset) run(ctx context.Context) error {
	p, err := r.plan(ctx)
	if err != nil {
		return err
	}
	if err := r.expel(ctx, p.group); err != nil {
		return err
	}
	if r.dry {
		fmt.Fprintln(r.Out, "----Dry run displays the actions which will be performed when running Streams Reset Tool----")
	}
	fmt.Fprint(r.Out, p.said.String())
	if len(p.to) > 0 {
		if err := r.commit(ctx, p.to); err != nil {
			return err
		}
		fmt.Fprintln(r.Out, "Done.")
	}
	if err := r.delete(ctx, p.doomed); err != nil {
		return err
	}
	fmt.Fprintln(r.Out, "Done.")
	if len(p.missing) > 0 {
		return cli.Failf("there is no topic %s (`troupe topic list` shows those that there are)", cli.Sanitize(strings.Join(p.missing, ", ")))
	}
	return nil
}

func (r *reset) plan(ctx context.Context) (*plan, error) {
	listed, err := r.Admin.ListGroups(ctx) // of all brokers, or it fails: any group may be a rival
	if err != nil {
		return nil, err
	}
	_, there := listed[r.id]
	delete(listed, r.id)
	p := &plan{}
	if p.group, err = r.group(ctx, there); err != nil {
		return nil, err
	}
	if p.group.MemberCount > 0 && !r.force {
		return nil, r.active(p.group)
	}
	committed, err := r.Admin.FetchOffsets(ctx, r.id)
	if err = errors.Join(err, committed.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	topics, err := r.Admin.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	e := &evidence{id: r.id, others: listed.Groups(), inputs: slices.Concat(r.inputs, r.through), read: slices.Collect(maps.Keys(committed))}
	e.learn(p.group.Topology)
	if p.doomed, err = r.doomed(e, topics.Names()); err != nil {
		return nil, err
	}
	r.announce(&p.said)
	inputs := p.found(r.inputs, topics, "input", "Topic: ")
	through := slices.DeleteFunc(p.found(r.through, topics, "intermediate", "Topic:"), func(t string) bool { return slices.Contains(inputs, t) })
	p.to, err = r.targets(ctx, &p.said, inputs, through, committed)
	return p, err
}

// announce says which topics the command line names.
func (r *reset) announce(said io.Writer) {
	if len(r.inputs)+len(r.through) == 0 {
		fmt.Fprintln(said, "No input or intermediate topics specified. Skipping seek.")
	}
	if len(r.inputs) > 0 {
		fmt.Fprintln(said, "Reset-offsets for input topics", list(r.inputs))
	}
	if len(r.through) > 0 {
		fmt.Fprintln(said, "Seek-to-end for intermediate topics", list(r.through))
	}
}

// found are those of some topics that are there. The others are said, each behind a label.
func (p *plan) found(named []string, all kadm.TopicDetails, kind, label string) (there []string) {
	before := len(p.missing)
	for _, topic := range named {
		if all.Has(topic) {
			there = append(there, topic)
			continue
		}
		if len(p.missing) == before {
			fmt.Fprintf(&p.said, "Following %s topics are not found, skipping them\n", kind)
		}
		fmt.Fprintln(&p.said, label+cli.EscapeNonPrintable(topic))
		p.missing = append(p.missing, topic)
	}
	return there
}

func (r *reset) commit(ctx context.Context, to kadm.Offsets) error {
	if r.dry {
		return nil
	}
	if err := r.Admin.CommitAllOffsets(ctx, r.id, to); err != nil {
		return cli.Failf("not all offsets were set, and no topic was deleted: %s", cli.DescribeError(err, ""))
	}
	return nil
}
