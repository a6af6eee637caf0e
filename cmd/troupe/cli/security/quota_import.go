package security

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// importing is what the command line of an import says.
type importing struct {
	cli.Approval
	replace bool
	wanted  quotaSet
}

func quotaImport(t *cli.Tool) *cobra.Command {
	im := &importing{}
	c := &cobra.Command{
		Use: "import FILE|-", Short: "Set the quotas that a file has", Args: cobra.ExactArgs(1),
		Long: `Sets the quotas of a file, or of standard input: what troupe quota list --format json prints, or what rpk cluster quotas describe
prints as JSON or YAML. Without --yes it prints what would change. The cluster checks all of it first: if it refuses one quota, none
is set. Quotas that the file does not have stay; --replace takes them away, as rpk's import does.

A name with ",user=", ",client-id=" or ",ip=" in it needs rpk's form, which has types and names apart.`,
		Example: `  troupe quota list --format json > quotas.json
  troupe quota import quotas.json                    # what would change
  troupe quota import quotas.json --replace --yes    # these, and no others
  echo '[{entity: user=alice, quotas: [producer_byte_rate=1048576]}]' | troupe quota import - --yes`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			// before the cluster's time begins to run: who writes to a pipe may be slow
			if im.wanted, err = readQuotas(args[0], c.InOrStdin()); err != nil {
				return cli.Usagef("%s: %s", cli.IfElse(args[0] == "-", "standard input", args[0]), cli.Sanitize(err.Error()))
			}
			return t.WithSession(im.run)(c, args)
		},
	}
	c.Flags().BoolVar(&im.replace, "replace", false, "take away all quotas that the file does not have")
	im.AddFlags(c)
	return c
}

func readQuotas(name string, in io.Reader) (quotaSet, error) {
	text, err := cli.ReadInput(name, in, cli.MaxListFileBytes)
	if err != nil {
		return nil, err
	}
	return parseQuotas(text)
}

// quotaChange is what an import does to one quota.
type quotaChange struct {
	Entity string   `json:"entity"`
	Quota  string   `json:"quota"`
	Old    *float64 `json:"old"` // nil if there was none
	New    *float64 `json:"new"` // nil if it is taken away
	Error  string   `json:"error,omitempty" table:"-"`

	of kadm.ClientQuotaEntity
}

func (im *importing) run(ctx context.Context, s *cli.Session, _ []string) error {
	now, err := currentQuotas(ctx, s)
	if err != nil {
		return err
	}
	changes := difference(now, im.wanted, im.replace)
	if len(changes) == 0 {
		s.Notef("nothing to change: the cluster has these quotas")
		return s.PrintRows(changes)
	}
	// Kafka sets those that it likes and refuses the others, so it is asked first.
	if err := send(ctx, s.Admin.ValidateAlterClientQuotas, changes); err != nil {
		return errors.Join(s.PrintRows(changes), err, cli.Failf("nothing was changed"))
	}
	if im.PlanOnly() {
		return errors.Join(s.PrintRows(changes), im.FinishPlan())
	}
	err = send(ctx, s.Admin.AlterClientQuotas, changes)
	return errors.Join(s.PrintRows(changes), err)
}

func currentQuotas(ctx context.Context, s *cli.Session) (quotaSet, error) {
	described, err := s.Admin.DescribeClientQuotas(ctx, false, nil)
	all := quotaSet{}
	for _, q := range described {
		for _, v := range q.Values {
			all[quotaKey{entityKey(q.Entity), v.Key}] = quota{ordered(q.Entity), v.Value}
		}
	}
	return all, err
}

// difference is what has to change, with the changes of one entity next to each other.
func difference(now, wanted quotaSet, replace bool) (all []quotaChange) {
	for key, q := range wanted {
		c := quotaChange{Entity: entityName(q.entity), Quota: key.name, New: &q.value, of: q.entity}
		if old, is := now[key]; is {
			c.Old = &old.value
		}
		if c.Old == nil || *c.Old != q.value {
			all = append(all, c)
		}
	}
	for key, q := range now {
		if _, stays := wanted[key]; replace && !stays {
			all = append(all, quotaChange{Entity: entityName(q.entity), Quota: key.name, Old: &q.value, of: q.entity})
		}
	}
	slices.SortFunc(all, func(a, b quotaChange) int {
		return cmp.Or(cmp.Compare(entityKey(a.of), entityKey(b.of)), cmp.Compare(a.Quota, b.Quota))
	})
	return all
}

// entries has one for each entity: Kafka refuses a second.
func entries(changes []quotaChange) (all []kadm.AlterClientQuotaEntry) {
	for i, c := range changes {
		if i == 0 || entityKey(c.of) != entityKey(changes[i-1].of) {
			all = append(all, kadm.AlterClientQuotaEntry{Entity: c.of})
		}
		last := &all[len(all)-1]
		last.Ops = append(last.Ops, kadm.AlterClientQuotaOp{Key: c.Quota, Value: *cmp.Or(c.New, new(0.0)), Remove: c.New == nil})
	}
	return all
}

// quotaAlterer is a method of kadm.Client that changes quotas, or asks whether the cluster would.
type quotaAlterer func(context.Context, []kadm.AlterClientQuotaEntry) (kadm.AlteredClientQuotas, error)

// send asks the cluster for changes, and notes in each why it was refused.
func send(ctx context.Context, alter quotaAlterer, changes []quotaChange) error {
	answers, err := alter(ctx, entries(changes))
	if err != nil {
		return cli.CommandError(err)
	}
	var results []cli.Result
	refused := map[string]string{}
	for _, a := range answers {
		r := cli.NewResult(entityName(ordered(a.Entity)), "", a.Err, a.ErrMessage)
		results, refused[entityKey(a.Entity)] = append(results, r), r.Error
	}
	for i := range changes {
		changes[i].Error = refused[entityKey(changes[i].of)]
	}
	return cli.JoinFailures(results)
}
