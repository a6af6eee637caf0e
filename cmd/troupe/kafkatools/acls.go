package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/acls"
)

// aclsRun is what the flags of kafka-acls say.
type aclsRun struct {
	list, add, remove                            bool
	allow, deny, allowFrom, denyFrom, operations []string
	topics, groups, txns, users, tokens          []string
	principals                                   []string
	cluster, producer, consumer, force           bool
	idempotent                                   bool
	pattern                                      string
}

func aclsScript(s *script) *cobra.Command {
	o := &aclsRun{}
	c := &cobra.Command{
		Use: "kafka-acls", Short: "Kafka's script for who may do what",
		Example: "  troupe kafka-acls --list --topic orders\n  troupe kafka-acls --add --allow-principal User:alice --operation Read --topic orders",
		RunE:    s.ask(o.run),
	}
	f := c.Flags()
	f.BoolVar(&o.list, "list", false, "print ACLs")
	f.BoolVar(&o.add, "add", false, "make ACLs")
	f.BoolVar(&o.remove, "remove", false, "delete ACLs; takes --force, as there is nobody to ask")
	actions(c, "list", "add", "remove")
	f.StringArrayVar(&o.allow, "allow-principal", nil, "who may, as User:alice")
	f.StringArrayVar(&o.deny, "deny-principal", nil, "who may not")
	f.StringArrayVar(&o.allowFrom, "allow-host", nil, "from where (default: anywhere)")
	f.StringArrayVar(&o.denyFrom, "deny-host", nil, "from where not (default: anywhere)")
	f.StringArrayVar(&o.operations, "operation", nil, "Read, Write, Describe, … (default: All)")
	f.StringArrayVar(&o.topics, "topic", nil, "a topic")
	f.StringArrayVar(&o.groups, "group", nil, "a consumer group")
	f.StringArrayVar(&o.txns, "transactional-id", nil, "a transactional id")
	f.StringArrayVar(&o.users, "user-principal", nil, "a user as User:alice, for whom tokens are made and shown (CreateTokens, DescribeTokens)")
	f.StringArrayVar(&o.tokens, "delegation-token", nil, "the id of a delegation token")
	f.BoolVar(&o.cluster, "cluster", false, "the cluster itself")
	f.StringVar(&o.pattern, "resource-pattern-type", "literal", "literal or prefixed; to --list and --remove also any and match")
	f.StringArrayVar(&o.principals, "principal", nil, "--list: only whose ACLs")
	f.BoolVar(&o.producer, "producer", false, "what a producer needs of --topic")
	f.BoolVar(&o.idempotent, "idempotent", false, "--producer: also IdempotentWrite, which producers needed before Kafka 3.0")
	f.BoolVar(&o.consumer, "consumer", false, "what a consumer needs of --topic and --group")
	f.BoolVar(&o.force, "force", false, "ask nothing")
	return c
}

var patterns = map[string]kmsg.ACLResourcePatternType{
	"literal": kmsg.ACLResourcePatternTypeLiteral, "prefixed": kmsg.ACLResourcePatternTypePrefixed, "any": kmsg.ACLResourcePatternTypeAny, "match": kmsg.ACLResourcePatternTypeMatch,
}

// resources are all that the flags name.
func (o *aclsRun) resources() []acls.Resource {
	all := slices.Concat(
		acls.Resources(kmsg.ACLResourceTypeTopic, o.topics), acls.Resources(kmsg.ACLResourceTypeGroup, o.groups),
		acls.Resources(kmsg.ACLResourceTypeTransactionalId, o.txns), acls.Resources(kmsg.ACLResourceTypeDelegationToken, o.tokens),
		acls.Resources(kmsg.ACLResourceTypeUser, o.users),
	)
	if o.cluster {
		all = append(all, acls.ClusterResource)
	}
	return all
}

// check tells what is wrong with how the flags go together.
func (o *aclsRun) check() error {
	nowhere := !o.list && len(o.resources()) == 0
	switch {
	case o.consumer && (len(o.topics) == 0 || len(o.groups) == 0):
		return errors.New("--consumer takes --topic and --group")
	case o.producer && len(o.topics) == 0:
		return errors.New("--producer takes --topic")
	case o.idempotent && !o.producer:
		return errors.New("--idempotent belongs to --producer")
	case nowhere:
		return errors.New("say on what: --topic, --group, --transactional-id, --user-principal, --delegation-token or --cluster")
	case o.remove && !o.force:
		return errors.New("--remove takes --force: `troupe acl delete` shows first what would go")
	case o.add && len(o.allow)+len(o.deny) == 0:
		return errors.New("say who: --allow-principal or --deny-principal")
	}
	return o.checkNames()
}

// checkNames looks how resources and principals are named.
func (o *aclsRun) checkNames() error {
	if err := acls.CheckNonEmpty(o.allow, o.deny, o.allowFrom, o.denyFrom, o.topics, o.groups, o.txns, o.users, o.tokens, o.principals); err != nil {
		return err
	}
	if _, known := patterns[o.pattern]; !known || o.add && o.pattern != "literal" && o.pattern != "prefixed" {
		return fmt.Errorf("--resource-pattern-type is not %q here", o.pattern)
	}
	for _, p := range slices.Concat(o.allow, o.deny, o.principals, o.users) {
		if !strings.Contains(p, ":") && p != "*" {
			return fmt.Errorf("%q is no principal: write User:%[1]s", p)
		}
	}
	return nil
}

// sets are the ACLs that the flags mean.
func (o *aclsRun) sets() (all []acls.Set, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	on := func(kind kmsg.ACLResourceType, names []string, operations ...kmsg.ACLOperation) {
		if len(names) > 0 {
			all = append(all, acls.Set{Resources: acls.Resources(kind, names), Operations: operations})
		}
	}
	if o.producer {
		on(kmsg.ACLResourceTypeTopic, o.topics, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationCreate)
		on(kmsg.ACLResourceTypeTransactionalId, o.txns, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe)
	}
	if o.consumer {
		on(kmsg.ACLResourceTypeTopic, o.topics, kmsg.ACLOperationRead, kmsg.ACLOperationDescribe)
		on(kmsg.ACLResourceTypeGroup, o.groups, kmsg.ACLOperationRead)
	}
	if !o.producer && !o.consumer {
		s, err := o.named()
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	if err := o.fit(all); err != nil {
		return nil, err
	}
	for i := range all {
		all[i].Subjects, all[i].Pattern = o.who(), patterns[o.pattern]
		if len(all[i].Resources) == 0 { // --list
			all[i].Pattern = kmsg.ACLResourcePatternTypeAny
		}
	}
	if o.idempotent { // the cluster has no other names, whatever the pattern
		all = append(all, acls.Set{Resources: []acls.Resource{acls.ClusterResource}, Pattern: kmsg.ACLResourcePatternTypeLiteral, Subjects: o.who(), Operations: []kmsg.ACLOperation{kmsg.ACLOperationIdempotentWrite}})
	}
	return all, nil
}

// supported are the operations that there are on a kind of resource, besides all.
var supported = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeGroup: {
		kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeCluster: {
		kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationClusterAction,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite,
	},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// fit looks whether there are the operations on the resources, as Kafka's script does: its brokers
// take any.
func (o *aclsRun) fit(all []acls.Set) error {
	if !o.exact() {
		return nil
	}
	for _, s := range all {
		for _, a := range s.ACLs() {
			if a.Operation != kmsg.ACLOperationAll && !slices.Contains(supported[a.Kind], a.Operation) {
				return fmt.Errorf("--operation: there is no %s on a %s", a.Operation, a.Kind)
			}
		}
	}
	return nil
}

// named are the ACLs of the operations that the flags name.
func (o *aclsRun) named() (acls.Set, error) {
	s := acls.Set{Resources: o.resources()}
	for _, name := range o.operations {
		op, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return s, fmt.Errorf("--operation: there is no %q", name)
		}
		s.Operations = append(s.Operations, op)
	}
	if s.Operations == nil && o.exact() {
		s.Operations = []kmsg.ACLOperation{kmsg.ACLOperationAll}
	}
	return s, nil
}

// exact reports whether ACLs are named, and not looked for: one that is to go is named as it was
// when it was made, so that no others go with it.
func (o *aclsRun) exact() bool { return o.add || o.remove && len(o.allow)+len(o.deny) > 0 }

// who are those whom the flags name; anybody if ACLs are looked for.
func (o *aclsRun) who() (all []acls.Subject) {
	if !o.exact() {
		return nil
	}
	if len(o.allow) > 0 {
		all = acls.Subjects(kmsg.ACLPermissionTypeAllow, o.allow, orAnywhere(o.allowFrom))
	}
	if len(o.deny) > 0 {
		all = append(all, acls.Subjects(kmsg.ACLPermissionTypeDeny, o.deny, orAnywhere(o.denyFrom))...)
	}
	return all
}

func orAnywhere(hosts []string) []string {
	if len(hosts) == 0 {
		return []string{"*"}
	}
	return hosts
}

func (o *aclsRun) run(ctx context.Context, r *run) error {
	sets, err := o.sets()
	if err != nil {
		return cli.UsageError(err)
	}
	var all []acls.ACL
	for _, s := range sets {
		all = append(all, s.ACLs()...)
	}
	switch {
	case o.add:
		return o.create(ctx, r, all)
	case o.remove:
		gone, err := acls.Delete(ctx, r.client, all)
		return errors.Join(err, failures(gone))
	}
	return o.tell(ctx, r, all)
}

// failures names whose ACLs something went wrong with.
func failures(done []acls.Result) error {
	return each(done, func(d acls.Result) (string, string, error) { return d.Principal, "", d.Err })
}

func (o *aclsRun) create(ctx context.Context, r *run, all []acls.ACL) error {
	there, err := acls.Find(ctx, r.client, all)
	if err != nil {
		return err
	}
	for _, a := range there {
		r.print("Acl (pattern=%s, entry=%s) already exists.\n", resourceOf(a), entryOf(a))
	}
	all = slices.DeleteFunc(all, func(a acls.ACL) bool { return slices.Contains(there, a) })
	if len(all) == 0 {
		return nil
	}
	made, err := acls.Create(ctx, r.client, all)
	if err != nil {
		return err
	}
	list := listing{"Adding ACLs for resource", nil, map[string][]string{}}
	for _, a := range made {
		if a.Err == nil {
			list.add(a.ACL)
		}
	}
	list.print(r)
	return failures(made)
}

func (o *aclsRun) tell(ctx context.Context, r *run, filters []acls.ACL) error {
	found, err := acls.Find(ctx, r.client, filters)
	if err != nil {
		return err
	}
	if o.principals == nil {
		current(found).print(r)
	}
	for _, p := range o.principals {
		r.print("ACLs for principal `%s`\n", p)
		current(slices.DeleteFunc(slices.Clone(found), func(a acls.ACL) bool { return a.Principal != p })).print(r)
	}
	return nil
}

func current(all []acls.ACL) *listing {
	list := &listing{"Current ACLs for resource", nil, map[string][]string{}}
	for _, a := range all {
		list.add(a)
	}
	return list
}

// listing is ACLs below their resources, each once.
type listing struct {
	head      string
	resources []string
	of        map[string][]string
}

func resourceOf(a acls.ACL) string {
	return cli.EscapeNonPrintable(fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)", a.Kind, a.Name, a.Pattern))
}

func entryOf(a acls.ACL) string {
	return cli.EscapeNonPrintable(fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)", a.Principal, a.Host, a.Operation, a.Permission))
}

func (l *listing) add(a acls.ACL) {
	resource, one := resourceOf(a), entryOf(a)
	if l.of[resource] == nil {
		l.resources = append(l.resources, resource)
	}
	if !slices.Contains(l.of[resource], one) {
		l.of[resource] = append(l.of[resource], one)
	}
}

func (l *listing) print(r *run) {
	for _, resource := range l.resources {
		fmt.Fprintf(r.out, "%s `%s`: \n \t%s \n\n", l.head, resource, strings.Join(l.of[resource], "\n\t"))
	}
}
