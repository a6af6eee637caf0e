package security

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	kafkaquota "github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/security/rulecheck"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/topics"
)

// QuotaCommand returns `troupe quota`.
func QuotaCommand(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "quota", Aliases: []string{"quotas"}, Short: "Manage client quotas",
		Example: "  troupe quota alter --user alice --set producer_byte_rate=1MiB\n  troupe quota list",
	}
	c.AddCommand(quotaListCommand(t), quotaAlterCommand(t), quotaImportCommand(t))
	return c
}

// entityFlags selects a quota entity. The name "<default>" applies to all clients without a
// specific quota.
type entityFlags struct{ user, client, ip string }

const defaultEntityName = "<default>"

func (e *entityFlags) addFlags(c *cobra.Command) {
	c.Flags().StringVar(&e.user, "user", "", "user name, or "+defaultEntityName+" for users without a specific quota")
	c.Flags().StringVar(&e.client, "client-id", "", "client ID; combine with --user to select one user's client")
	c.Flags().StringVar(&e.ip, "ip", "", "client IP address")
}

func (e *entityFlags) components() (all []kadm.ClientQuotaEntityComponent) {
	for _, p := range []struct{ kind, name string }{{"user", e.user}, {"client-id", e.client}, {"ip", e.ip}} {
		if p.name == "" {
			continue
		}
		c := kadm.ClientQuotaEntityComponent{Type: p.kind}
		if p.name != defaultEntityName {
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
		name := defaultEntityName
		if p.Name != nil {
			name = *p.Name
		}
		all = append(all, p.Type+"="+name)
	}
	return strings.Join(all, ",")
}

func quotaListCommand(t *cli.Tool) *cobra.Command {
	e := &entityFlags{}
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls", "describe"}, Short: "List client quotas", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			var filter []kadm.DescribeClientQuotaComponent
			for _, p := range e.components() {
				f := kadm.DescribeClientQuotaComponent{
					Type: p.Type, MatchName: p.Name, MatchType: kmsg.QuotasMatchTypeExact,
				}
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
	e.addFlags(c)
	return c
}

func quotaAlterCommand(t *cli.Tool) *cobra.Command {
	e, f := &entityFlags{}, topics.ConfigFlags{}
	var dryRun bool
	c := &cobra.Command{
		Use: "alter", Aliases: []string{"set"}, Short: "Set or remove client quotas", Args: cobra.NoArgs,
		Long: "Set or remove producer_byte_rate and consumer_byte_rate (bytes per second per node), " +
			"request_percentage and\n" +
			"controller_mutation_rate. With --ip, the available quota is connection_creation_rate.",
		Example: "  troupe quota alter --user alice --set producer_byte_rate=1MiB --unset consumer_byte_rate\n  troupe quota alter --user '<default>' --set consumer_byte_rate=10MiB",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			entry := kadm.AlterClientQuotaEntry{Entity: e.components()}
			changes, err := topics.ParseConfigChanges(f.Set, f.Unset)
			if err != nil {
				return err
			}
			if len(entry.Entity) == 0 || len(changes) == 0 {
				return cli.Usagef(
					"specify an entity (--user, --client-id or --ip) and a change (--set name=value or --unset name)")
			}

			for _, c := range changes {
				op := kadm.AlterClientQuotaOp{Key: c.Name, Remove: c.Value == nil}
				if op.Remove && !kafkaquota.IsKind(op.Key) { // Brokers can accept the removal of any name.
					return cli.Usagef("--unset: unknown quota %q", op.Key)
				}
				if c.Value != nil {
					if op.Value, err = strconv.ParseFloat(*c.Value, 64); err != nil {
						return cli.Usagef("%s must be a number, got %q", c.Name, *c.Value)
					}
				}
				entry.Ops = append(entry.Ops, op)
			}

			if err := rulecheck.Quota(entry); err != nil {
				return cli.UsageError(err)
			}

			message, err := s.Admin.AlterQuota(ctx, f.Options(dryRun), entry)
			return s.PrintResults([]cli.Result{cli.AlterResult(entityName(entry.Entity), dryRun, err, message)})
		}),
	}

	e.addFlags(c)
	f.AddFlags(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "validate the changes without applying them")
	return c
}
