package brokers

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// unsaid is a version or a broker that is left to the client.
const unsaid = -1

// mostJSON is how many bytes a request may have as JSON.
const mostJSON = 16 << 20

// sending is what the flags of request say.
type sending struct {
	cli.Approval
	version int16
	to      int32
}

func brokerRequest(t *cli.Tool) *cobra.Command {
	o := &sending{}
	c := &cobra.Command{
		Use: "request NAME|KEY [JSON]", Aliases: []string{"raw-req"}, Short: "Send any request of Kafka's protocol, and print the answer",
		Long: `Sends a request that is written as JSON, here or on standard input, and prints the answer as JSON. Fields have the names that
franz-go's package kmsg gives them; what is left out has its default, and bytes are in base64. --dry-run prints the request with them.

A request that does more than look is a plan until --yes. The exit code is 1 if there is an error code anywhere in the answer.

It goes to the controller, coordinator or leaders that it is for, or --to a broker. Produce and Fetch need --to, and Produce waits for
all replicas whatever Acks says.`,
		Example: `  troupe broker request Metadata '{"Topics": [{"Topic": "orders"}]}'
  troupe broker request ApiVersions '{}' --version 0 --to 2
  troupe broker request DeleteGroups --yes < request.json`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error { return o.run(t, c, args) },
	}
	c.Flags().Int16VarP(&o.version, "version", "v", unsaid, "of the request; -1 is the newest that both sides know")
	c.Flags().Int32Var(&o.to, "to", unsaid, "the id of the broker that is asked; -1 is whom it concerns")
	o.AddFlags(c)
	return c
}

func (o *sending) run(t *cli.Tool, c *cobra.Command, args []string) error {
	request, err := requestOf(args, c.InOrStdin())
	if err == nil {
		err = o.check(request)
	}
	if err != nil {
		return err
	}
	if dry, _ := c.Flags().GetBool("dry-run"); dry || o.PlanOnly() && !o.onlyLooks(request) {
		return errors.Join(cli.CommandError(cli.NewPrinter(c, "json").PrintJSON(request)), o.FinishPlan())
	}
	ctx, cancel := context.WithTimeout(cli.Interruptible(c), t.Timeout)
	defer cancel()
	versions := kversion.Stable()
	if o.version != unsaid {
		versions.SetMaxKeyVersion(request.Key(), o.version)
	}
	s, err := t.Connect(ctx, c, kgo.MaxVersions(versions))
	if err != nil {
		return err
	}
	defer s.Client.Close()
	return cli.CommandError(o.send(ctx, s, request))
}

// requestOf is the request that a command line names, with the fields that it or the input gives.
func requestOf(args []string, in io.Reader) (kmsg.Request, error) {
	request := requestNamed(args[0])
	if request == nil {
		return nil, cli.Usagef("there is no request %q: `troupe broker apis` lists names and keys", args[0])
	}
	if len(args) > 1 {
		in = strings.NewReader(args[1])
	} else if f, ok := in.(*os.File); ok && cli.IsTerminal(f) {
		return request, nil
	}
	text, err := io.ReadAll(io.LimitReader(in, mostJSON+1))
	switch {
	case err != nil:
		return nil, cli.Failure{Err: err}
	case len(text) > mostJSON:
		return nil, cli.Usagef("a request has at most %d MiB of JSON: send it in parts", mostJSON>>20)
	}
	return request, fillRequest(request, text)
}

func requestNamed(name string) kmsg.Request {
	for key := range int16(kmsg.MaxKey + 1) {
		if name == strconv.Itoa(int(key)) || strings.EqualFold(name, kmsg.NameForKey(key)) {
			return kmsg.RequestForKey(key)
		}
	}
	return nil
}

// check holds the flags against a request, which may name its version itself.
func (o *sending) check(r kmsg.Request) error {
	name := kmsg.NameForKey(r.Key())
	if o.version == unsaid && r.GetVersion() != 0 {
		o.version = r.GetVersion()
	}
	switch {
	case o.version < unsaid || o.version > r.MaxVersion():
		return cli.Usagef("--version of %s is 0 to %d, not %d", name, r.MaxVersion(), o.version)
	case o.to < unsaid, o.to == unsaid && (name == "Produce" || name == "Fetch"):
		return cli.Usagef("--to says which broker is asked, by its id: `troupe topic describe` shows who leads")
	}
	r.SetVersion(max(o.version, 0))
	return nil
}

// onlyLooks reports whether a request is known to change nothing.
func (o *sending) onlyLooks(r kmsg.Request) bool {
	if m, ok := r.(*kmsg.MetadataRequest); ok {
		const asksFirst = 4 // older versions may make the topics that they name
		return len(m.Topics) == 0 || !m.AllowAutoTopicCreation && (o.version == unsaid || o.version >= asksFirst)
	}
	name := kmsg.NameForKey(r.Key())
	return strings.Contains(name, "Describe") || strings.HasPrefix(name, "List") ||
		slices.Contains([]string{"ApiVersions", "Fetch", "OffsetFetch", "FindCoordinator", "OffsetForLeaderEpoch"}, name)
}

func (o *sending) send(ctx context.Context, s *cli.Session, request kmsg.Request) error {
	if err := o.spoken(ctx, s, request.Key()); err != nil {
		return err
	}
	var to kmsg.Requestor = s.Client
	if o.to != unsaid {
		to = s.Client.Broker(int(o.to))
	}
	answer, err := to.Request(ctx, request)
	if err != nil {
		return err
	}
	return errors.Join(s.PrintJSON(answer), cli.JoinFailures(refusals(answer)))
}

// spoken fails if a broker does not know the version that was chosen: the client would send an
// older one, and say nothing.
func (o *sending) spoken(ctx context.Context, s *cli.Session, key int16) error {
	if o.version == unsaid {
		return nil
	}
	all, err := s.Admin.ApiVersions(ctx)
	for _, b := range all.Sorted() {
		if b.Err != nil || o.to != unsaid && o.to != b.NodeID {
			continue
		}
		if low, high, known := b.KeyVersions(key); !known || o.version < low || o.version > high {
			return cli.Failf("broker %d does not know version %d of %s: `troupe broker apis` shows which it does", b.NodeID, o.version, kmsg.NameForKey(key))
		}
	}
	return err
}
