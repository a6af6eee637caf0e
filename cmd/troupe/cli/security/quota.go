package security

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/topics"
)

// Quota is the command for quotas.
func Quota(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "quota", Aliases: []string{"quotas"}, Short: "How much clients may ask of the cluster",
		Example: "  troupe quota alter --user alice --set producer_byte_rate=1048576\n  troupe quota list",
	}
	c.AddCommand(quotaList(t), quotaAlter(t), quotaImport(t))
	return c
}

// entity is whom a quota is for. "<default>" stands for all that have none of their own.
type entity struct{ user, client, ip string }

const anyOther = "<default>"

func (e *entity) flags(c *cobra.Command) {
	c.Flags().StringVar(&e.user, "user", "", "a user; "+anyOther+" for all that have no quota of their own")
	c.Flags().StringVar(&e.client, "client-id", "", "a client id; with --user: that client of that user")
	c.Flags().StringVar(&e.ip, "ip", "", "an address")
}

func (e *entity) parts() (all []kadm.ClientQuotaEntityComponent) {
	for _, p := range []struct{ kind, name string }{{"user", e.user}, {"client-id", e.client}, {"ip", e.ip}} {
		if p.name == "" {
			continue
		}
		c := kadm.ClientQuotaEntityComponent{Type: p.kind}
		if p.name != anyOther {
			c.Name = &p.name
		}
		all = append(all, c)
	}
	return all
}

type quotaRow struct {
	Entity string   `json:"entity"`
	Quotas []string `json:"quotas"`
}

func entityName(parts []kadm.ClientQuotaEntityComponent) string {
	var all []string
	for _, p := range parts {
		name := anyOther
		if p.Name != nil {
			name = *p.Name
		}
		all = append(all, p.Type+"="+name)
	}
	return strings.Join(all, ",")
}

func quotaList(t *cli.Tool) *cobra.Command {
	e := &entity{}
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls", "describe"}, Short: "Quotas, all or those of some clients", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			var filter []kadm.DescribeClientQuotaComponent
			for _, p := range e.parts() {
				f := kadm.DescribeClientQuotaComponent{Type: p.Type, MatchName: p.Name, MatchType: kmsg.QuotasMatchTypeExact}
				if p.Name == nil {
					f.MatchType = kmsg.QuotasMatchTypeDefault
				}
				filter = append(filter, f)
			}
			all, err := s.Admin.DescribeClientQuotas(ctx, false, filter)
			if err != nil {
				return err
			}
			var rows []quotaRow
			for _, q := range all {
				row := quotaRow{Entity: entityName(q.Entity), Quotas: []string{}}
				for _, v := range q.Values {
					row.Quotas = append(row.Quotas, v.Key+"="+strconv.FormatFloat(v.Value, 'f', -1, 64))
				}
				rows = append(rows, row)
			}
			return s.PrintRows(rows)
		}),
	}
	e.flags(c)
	return c
}

func quotaAlter(t *cli.Tool) *cobra.Command {
	e, f := &entity{}, topics.ConfigFlags{}
	c := &cobra.Command{
		Use: "alter", Aliases: []string{"set"}, Short: "Set quotas of clients, or take them away", Args: cobra.NoArgs,
		Long: "Sets quotas: producer_byte_rate, consumer_byte_rate (bytes a second and node), request_percentage, controller_mutation_rate;\n" +
			"for --ip connection_creation_rate.",
		Example: "  troupe quota alter --user alice --set producer_byte_rate=1048576 --unset consumer_byte_rate\n  troupe quota alter --user '<default>' --set consumer_byte_rate=10485760",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			entry := kadm.AlterClientQuotaEntry{Entity: e.parts()}
			changes, err := topics.ConfigChanges(f.Set, f.Unset)
			if err != nil {
				return err
			}
			if len(entry.Entity) == 0 || len(changes) == 0 {
				return cli.Usagef("say whose (--user, --client-id or --ip) and what (--set name=value or --unset name)")
			}
			for _, c := range changes {
				op := kadm.AlterClientQuotaOp{Key: c.Name, Remove: c.Value == nil}
				if c.Value != nil {
					if op.Value, err = strconv.ParseFloat(*c.Value, 64); err != nil {
						return cli.Usagef("%s is a number, not %q", c.Name, *c.Value)
					}
				}
				entry.Ops = append(entry.Ops, op)
			}
			alter := s.Admin.AlterClientQuotas
			if f.Dry {
				alter = s.Admin.ValidateAlterClientQuotas
			}
			all, err := alter(ctx, []kadm.AlterClientQuotaEntry{entry})
			if err != nil {
				return err
			}
			var done []cli.Result
			for _, a := range all {
				done = append(done, cli.NewResult(cmp.Or(entityName(a.Entity), "quota"), cli.IfElse(f.Dry, "would be altered", "altered"), a.Err, a.ErrMessage))
			}
			return s.PrintResults(done)
		}),
	}
	e.flags(c)
	f.Flags(c)
	return c
}
