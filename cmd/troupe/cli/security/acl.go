package security

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/acls"
)

// ACL is the command for ACLs.
func ACL(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "acl", Aliases: []string{"acls"}, Short: "Who may do what",
		Example: `  troupe acl create --allow alice --operation read,describe --topic orders
  troupe acl create --allow billing --operation read --topic bills- --group billing- --prefixed
  troupe acl create --allow scheduler --operation create_tokens --user alice
  troupe acl list --topic orders
  troupe acl delete --allow alice --yes`,
	}
	c.AddCommand(aclList(t), aclCreate(t), aclDelete(t))
	return c
}

type aclRow struct {
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Resource   string `json:"resource"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	Operation  string `json:"operation"`
	Permission string `json:"permission"`
	Error      string `json:"error,omitempty" table:"-"`
}

func rowOfACL(a acls.ACL, err error) aclRow {
	row := aclRow{a.Principal, a.Host, lower(a.Kind), a.Name, lower(a.Pattern), lower(a.Operation), lower(a.Permission), ""}
	if err != nil {
		row.Error = err.Error()
	}
	return row
}

// order is what lists are sorted by: Kafka tells ACLs in any order.
func (r aclRow) order() []string {
	return []string{r.Resource, r.Name, r.Pattern, r.Principal, r.Host, r.Operation, r.Permission}
}

func lower(v interface{ String() string }) string { return strings.ToLower(v.String()) }

// rights are what the flags say of ACLs: which are to be made, or which are meant.
type rights struct {
	allow, deny, hosts, topics, groups, txns, users, tokens, operations []string

	cluster, prefixed bool
}

func (r *rights) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringSliceVar(&r.allow, "allow", nil, "principals that may: alice is User:alice, * everybody")
	f.StringSliceVar(&r.deny, "deny", nil, "principals that may not, whatever else allows it")
	f.StringSliceVar(&r.hosts, "host", nil, "addresses they come from (default: any)")
	f.StringSliceVar(&r.operations, "operation", nil, "all, read, write, create, delete, alter, describe, cluster_action, describe_configs, alter_configs, idempotent_write, create_tokens or describe_tokens")
	f.StringSliceVar(&r.topics, "topic", nil, "topics; * is all")
	f.StringSliceVar(&r.groups, "group", nil, "consumer groups")
	f.StringSliceVar(&r.txns, "transactional-id", nil, "transactional ids")
	f.StringSliceVar(&r.users, "user", nil, "users, for whom tokens are made and shown (create_tokens, describe_tokens)")
	f.StringSliceVar(&r.tokens, "token", nil, "ids of delegation tokens (describe)")
	f.BoolVar(&r.cluster, "cluster", false, "the cluster itself")
	f.BoolVar(&r.prefixed, "prefixed", false, "the names are those that others begin with")
}

// set is what the flags name; what they do not name is missing.
func (r *rights) set() (s acls.Set, err error) {
	if err := acls.CheckNonEmpty(r.allow, r.deny, r.hosts, r.topics, r.groups, r.txns, r.users, r.tokens); err != nil {
		return s, err
	}
	for _, name := range r.operations {
		o, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return s, cli.Usagef("--operation: there is no %q", name)
		}
		s.Operations = append(s.Operations, o)
	}
	users := principalNames(r.users)
	if i := slices.Index(r.users, "*"); i >= 0 { // as a resource it is all of them
		users[i] = "*"
	}
	s.Resources = slices.Concat(
		acls.Resources(kmsg.ACLResourceTypeTopic, r.topics), acls.Resources(kmsg.ACLResourceTypeGroup, r.groups),
		acls.Resources(kmsg.ACLResourceTypeTransactionalId, r.txns), acls.Resources(kmsg.ACLResourceTypeUser, users),
		acls.Resources(kmsg.ACLResourceTypeDelegationToken, r.tokens),
	)
	if r.cluster {
		s.Resources = append(s.Resources, acls.ClusterResource)
	}
	if len(r.allow) > 0 {
		s.Subjects = acls.Subjects(kmsg.ACLPermissionTypeAllow, principalNames(r.allow), r.hosts)
	}
	if len(r.deny) > 0 {
		s.Subjects = append(s.Subjects, acls.Subjects(kmsg.ACLPermissionTypeDeny, principalNames(r.deny), r.hosts)...)
	}
	if r.prefixed {
		s.Pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	return s, nil
}

// principalNames are names as ACLs have them: alice is User:alice.
func principalNames(names []string) (all []string) {
	for _, name := range names {
		if !strings.HasPrefix(name, "User:") && !strings.HasPrefix(name, "Group:") && !strings.HasPrefix(name, "RedpandaRole:") {
			name = "User:" + name
		}
		all = append(all, name)
	}
	return all
}

// created are the ACLs to make.
func (r *rights) created() ([]acls.ACL, error) {
	if len(r.hosts) == 0 {
		r.hosts = []string{"*"}
	}
	s, err := r.set()
	if err != nil {
		return nil, err
	}
	if len(s.Subjects) == 0 || len(s.Resources) == 0 || len(s.Operations) == 0 {
		return nil, cli.Usagef("say who (--allow or --deny), what (--operation) and on what (--topic, --group, --transactional-id, --user, --token or --cluster)")
	}
	s.Pattern = cmp.Or(s.Pattern, kmsg.ACLResourcePatternTypeLiteral)
	return s.ACLs(), nil
}

// meant are filters: what no flag speaks of may be anything.
func (r *rights) meant() ([]acls.ACL, error) {
	s, err := r.set()
	if len(s.Subjects) == 0 {
		s.Subjects = acls.Subjects(kmsg.ACLPermissionTypeAny, nil, r.hosts)
	}
	return s.ACLs(), err
}

func found(ctx context.Context, s *cli.Session, r *rights) (rows []aclRow, err error) {
	filters, err := r.meant()
	if err != nil {
		return nil, err
	}
	all, err := acls.Find(ctx, s.Client, filters)
	for _, a := range all {
		rows = append(rows, rowOfACL(a, nil))
	}
	slices.SortFunc(rows, func(a, b aclRow) int { return slices.Compare(a.order(), b.order()) })
	return rows, err
}

func aclList(t *cli.Tool) *cobra.Command {
	r := &rights{}
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls", "describe"}, Short: "ACLs, all or those that the flags describe", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			rows, err := found(ctx, s, r)
			if err != nil {
				return err
			}
			return s.PrintRows(rows)
		}),
	}
	r.flags(c)
	return c
}

func aclCreate(t *cli.Tool) *cobra.Command {
	r := &rights{}
	c := &cobra.Command{
		Use: "create", Short: "Make ACLs: one for every combination of what the flags name", Args: cobra.NoArgs,
		Example: "  troupe acl create --allow alice --operation read,describe --topic orders --group billing",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := r.created()
			if err != nil {
				return err
			}
			done, err := acls.Create(ctx, s.Client, all)
			if err != nil {
				return err
			}
			return told(s, done)
		}),
	}
	r.flags(c)
	return c
}

// told prints what became of ACLs, unless none of them is well.
func told(s *cli.Session, done []acls.Result) error {
	var rows []aclRow
	var failed []cli.Result
	for _, d := range done {
		if rows = append(rows, rowOfACL(d.ACL, d.Err)); d.Err != nil {
			failed = append(failed, cli.Result{Name: d.Principal, Error: d.Err.Error()})
		}
	}
	if len(failed) == len(rows) && len(rows) > 0 && !s.JSON {
		return cli.JoinFailures(failed[:1]) // they fail for one reason
	}
	return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
}

func aclDelete(t *cli.Tool) *cobra.Command {
	r, a := &rights{}, cli.Approval{}
	c := &cobra.Command{
		Use: "delete", Aliases: []string{"rm"}, Short: "Delete the ACLs that the flags describe", Args: cobra.NoArgs,
		Example: "  troupe acl delete --allow alice            # which those are\n  troupe acl delete --allow alice --yes",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			rows, err := found(ctx, s, r)
			if err != nil {
				return err
			}
			if a.PlanOnly() {
				return errors.Join(s.PrintRows(rows), a.FinishPlan())
			}
			filters, err := r.meant()
			if err != nil {
				return err
			}
			done, err := acls.Delete(ctx, s.Client, filters)
			if err != nil {
				return err
			}
			return told(s, done)
		}),
	}
	r.flags(c)
	a.AddFlags(c)
	return c
}
