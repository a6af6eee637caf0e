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

// aclsOptions holds the kafka-acls flags.
type aclsOptions struct {
	list, add, remove                            bool
	allow, deny, allowFrom, denyFrom, operations []string
	topics, groups, txns, users, tokens          []string
	principals                                   []string
	cluster, producer, consumer, force           bool
	idempotent                                   bool
	pattern                                      string
}

func newACLsCommand(s *script) *cobra.Command {
	o := &aclsOptions{}
	c := &cobra.Command{
		Use: "kafka-acls", Short: "Manage ACLs (compatible with kafka-acls.sh)",
		Example: "  troupe kafka-acls --list --topic orders\n  troupe kafka-acls --add --allow-principal User:alice --operation Read --topic orders",
		RunE:    s.withSession(o.run),
	}

	f := c.Flags()
	f.BoolVar(&o.list, "list", false, "print ACLs")
	f.BoolVar(&o.add, "add", false, "create ACLs")
	f.BoolVar(&o.remove, "remove", false, "delete ACLs; requires --force")
	requireOneAction(c, "list", "add", "remove")
	f.StringArrayVar(&o.allow, "allow-principal", nil, "principal to allow, such as User:alice")
	f.StringArrayVar(&o.deny, "deny-principal", nil, "principal to deny")
	f.StringArrayVar(&o.allowFrom, "allow-host", nil, "client host to allow (default: all hosts)")
	f.StringArrayVar(&o.denyFrom, "deny-host", nil, "client host to deny (default: all hosts)")
	f.StringArrayVar(&o.operations, "operation", nil, "operation, such as Read, Write or Describe (default: All)")
	f.StringArrayVar(&o.topics, "topic", nil, "topic to which the ACLs apply")
	f.StringArrayVar(&o.groups, "group", nil, "consumer group to which the ACLs apply")
	f.StringArrayVar(&o.txns, "transactional-id", nil, "transactional ID to which the ACLs apply")
	f.StringArrayVar(&o.users, "user-principal", nil,
		"user resource for CreateTokens and DescribeTokens, such as User:alice")
	f.StringArrayVar(&o.tokens, "delegation-token", nil, "delegation token ID to which the ACLs apply")
	f.BoolVar(&o.cluster, "cluster", false, "apply the ACLs to the cluster resource")
	f.StringVar(&o.pattern,
		"resource-pattern-type", "literal", "literal or prefixed; --list and --remove also accept any and match")
	f.StringArrayVar(&o.principals, "principal", nil, "with --list, show only this principal's ACLs")
	f.BoolVar(&o.producer, "producer", false, "use the standard producer permissions for --topic")
	f.BoolVar(&o.idempotent, "idempotent", false,
		"with --producer, include IdempotentWrite (required before Kafka 3.0)")
	f.BoolVar(&o.consumer, "consumer", false, "use the standard consumer permissions for --topic and --group")
	f.BoolVar(&o.force, "force", false, "proceed without confirmation")
	return c
}

var patterns = map[string]kmsg.ACLResourcePatternType{
	"literal": kmsg.ACLResourcePatternTypeLiteral, "prefixed": kmsg.ACLResourcePatternTypePrefixed,
	"any": kmsg.ACLResourcePatternTypeAny, "match": kmsg.ACLResourcePatternTypeMatch,
}

// resources returns the resources selected by the flags.
func (o *aclsOptions) resources() []acls.Resource {
	all := slices.Concat(
		acls.Resources(kmsg.ACLResourceTypeTopic, o.topics), acls.Resources(kmsg.ACLResourceTypeGroup, o.groups),
		acls.Resources(kmsg.ACLResourceTypeTransactionalId, o.txns),
		acls.Resources(kmsg.ACLResourceTypeDelegationToken, o.tokens),
		acls.Resources(kmsg.ACLResourceTypeUser, o.users),
	)
	if o.cluster {
		all = append(all, acls.ClusterResource)
	}
	return all
}

// validate rejects invalid flag combinations.
func (o *aclsOptions) validate() error {
	missingResource := !o.list && len(o.resources()) == 0
	switch {
	case o.consumer && (len(o.topics) == 0 || len(o.groups) == 0):
		return errors.New("--consumer requires --topic and --group")
	case o.producer && len(o.topics) == 0:
		return errors.New("--producer requires --topic")
	case o.idempotent && !o.producer:
		return errors.New("--idempotent requires --producer")
	case missingResource:
		return errors.New("specify a resource: --topic, --group, --transactional-id, --user-principal, " +
			"--delegation-token or --cluster")
	case o.remove && !o.force:
		return errors.New("--remove requires --force; use `troupe acl delete` to preview the deletion")
	case o.add && len(o.allow)+len(o.deny) == 0:
		return errors.New("specify a principal: --allow-principal or --deny-principal")
	}
	return o.checkNames()
}

// checkNames validates resource names, principals and the pattern type.
func (o *aclsOptions) checkNames() error {
	if err := acls.CheckNonEmpty(o.allow, o.deny, o.allowFrom, o.denyFrom, o.topics, o.groups, o.txns, o.users,
		o.tokens, o.principals); err != nil {
		return err
	}

	_, known := patterns[o.pattern]
	filterOnly := o.pattern != "literal" && o.pattern != "prefixed"
	if !known || (o.add && filterOnly) {
		return fmt.Errorf("invalid --resource-pattern-type %q for this action", o.pattern)
	}

	for _, p := range slices.Concat(o.allow, o.deny, o.principals, o.users) {
		if !strings.Contains(p, ":") && p != "*" {
			return fmt.Errorf("invalid principal %q: use User:%[1]s", p)
		}
	}
	return nil
}

// buildSets validates the flags and converts them to ACL sets.
func (o *aclsOptions) buildSets() (all []acls.Set, err error) {
	if err := o.validate(); err != nil {
		return nil, err
	}

	addSet := func(kind kmsg.ACLResourceType, names []string, operations ...kmsg.ACLOperation) {
		if len(names) > 0 {
			all = append(all, acls.Set{Resources: acls.Resources(kind, names), Operations: operations})
		}
	}

	if o.producer {
		addSet(kmsg.ACLResourceTypeTopic, o.topics, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe,
			kmsg.ACLOperationCreate)
		addSet(kmsg.ACLResourceTypeTransactionalId, o.txns, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe)
	}
	if o.consumer {
		addSet(kmsg.ACLResourceTypeTopic, o.topics, kmsg.ACLOperationRead, kmsg.ACLOperationDescribe)
		addSet(kmsg.ACLResourceTypeGroup, o.groups, kmsg.ACLOperationRead)
	}
	if !o.producer && !o.consumer {
		s, err := o.explicitSet()
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}

	if err := o.checkOperations(all); err != nil {
		return nil, err
	}

	for i := range all {
		all[i].Subjects = o.subjects()
		all[i].Pattern = patterns[o.pattern]
		if len(all[i].Resources) == 0 { // --list
			all[i].Pattern = kmsg.ACLResourcePatternTypeAny
		}
	}

	if o.idempotent { // the cluster resource is always literal
		all = append(all, acls.Set{
			Resources:  []acls.Resource{acls.ClusterResource},
			Pattern:    kmsg.ACLResourcePatternTypeLiteral,
			Subjects:   o.subjects(),
			Operations: []kmsg.ACLOperation{kmsg.ACLOperationIdempotentWrite},
		})
	}
	return all, nil
}

// supportedOperations lists the valid operations for each resource type, in addition to All.
var supportedOperations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete,
		kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeGroup: {
		kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs,
		kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeCluster: {
		kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationClusterAction,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite,
	},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// checkOperations rejects operations that do not apply to the resource type. Kafka checks this in
// the script, not in the broker.
func (o *aclsOptions) checkOperations(all []acls.Set) error {
	if !o.isExactMatch() {
		return nil
	}

	for _, s := range all {
		for _, a := range s.ACLs() {
			if a.Operation != kmsg.ACLOperationAll && !slices.Contains(supportedOperations[a.Kind], a.Operation) {
				return fmt.Errorf("--operation: %s is not supported on resource type %s", a.Operation, a.Kind)
			}
		}
	}
	return nil
}

// explicitSet returns the ACL set for the --operation flags.
func (o *aclsOptions) explicitSet() (acls.Set, error) {
	s := acls.Set{Resources: o.resources()}
	for _, name := range o.operations {
		op, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return s, fmt.Errorf("--operation: unknown operation %q", name)
		}
		s.Operations = append(s.Operations, op)
	}

	if s.Operations == nil && o.isExactMatch() {
		s.Operations = []kmsg.ACLOperation{kmsg.ACLOperationAll}
	}
	return s, nil
}

// isExactMatch reports whether the flags specify exact ACLs instead of filters. Removal by
// principal uses the same defaults as creation so that it deletes no other ACLs.
func (o *aclsOptions) isExactMatch() bool {
	hasPrincipal := len(o.allow)+len(o.deny) > 0
	return o.add || (o.remove && hasPrincipal)
}

// subjects returns the selected principals and hosts, or nil to match all.
func (o *aclsOptions) subjects() (all []acls.Subject) {
	if !o.isExactMatch() {
		return nil
	}

	if len(o.allow) > 0 {
		all = acls.Subjects(kmsg.ACLPermissionTypeAllow, o.allow, hostsOrWildcard(o.allowFrom))
	}
	if len(o.deny) > 0 {
		all = append(all, acls.Subjects(kmsg.ACLPermissionTypeDeny, o.deny, hostsOrWildcard(o.denyFrom))...)
	}
	return all
}

func hostsOrWildcard(hosts []string) []string {
	if len(hosts) == 0 {
		return []string{"*"}
	}
	return hosts
}

func (o *aclsOptions) run(ctx context.Context, r *session) error {
	sets, err := o.buildSets()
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
		deleted, err := acls.Delete(ctx, r.client, all)
		return errors.Join(err, aclErrors(deleted))
	}
	return o.listACLs(ctx, r, all)
}

// aclErrors reports the failed results by principal.
func aclErrors(done []acls.Result) error {
	return joinItemErrors(done, func(d acls.Result) (string, string, error) { return d.Principal, "", d.Err })
}

func (o *aclsOptions) create(ctx context.Context, r *session, all []acls.ACL) error {
	existing, err := acls.Find(ctx, r.client, all)
	if err != nil {
		return err
	}
	for _, a := range existing {
		r.print("Acl (pattern=%s, entry=%s) already exists.\n", formatResource(a), formatEntry(a))
	}

	all = slices.DeleteFunc(all, func(a acls.ACL) bool { return slices.Contains(existing, a) })
	if len(all) == 0 {
		return nil
	}

	created, err := acls.Create(ctx, r.client, all)
	if err != nil {
		return err
	}

	list := aclListing{head: "Adding ACLs for resource", entries: map[string][]string{}}
	for _, a := range created {
		if a.Err == nil {
			list.add(a.ACL)
		}
	}
	list.print(r)
	return aclErrors(created)
}

func (o *aclsOptions) listACLs(ctx context.Context, r *session, filters []acls.ACL) error {
	found, err := acls.Find(ctx, r.client, filters)
	if err != nil {
		return err
	}

	if o.principals == nil {
		currentACLListing(found).print(r)
	}
	for _, p := range o.principals {
		r.print("ACLs for principal `%s`\n", p)
		ofPrincipal := slices.DeleteFunc(slices.Clone(found), func(a acls.ACL) bool { return a.Principal != p })
		currentACLListing(ofPrincipal).print(r)
	}
	return nil
}

func currentACLListing(all []acls.ACL) *aclListing {
	list := &aclListing{head: "Current ACLs for resource", entries: map[string][]string{}}
	for _, a := range all {
		list.add(a)
	}
	return list
}

// aclListing groups distinct ACL entries by resource for printing.
type aclListing struct {
	head      string
	resources []string
	entries   map[string][]string
}

func formatResource(a acls.ACL) string {
	return cli.EscapeNonPrintable(fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)",
		a.Kind, a.Name, a.Pattern))
}

func formatEntry(a acls.ACL) string {
	return cli.EscapeNonPrintable(fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)",
		a.Principal, a.Host, a.Operation, a.Permission))
}

func (l *aclListing) add(a acls.ACL) {
	resource := formatResource(a)
	entry := formatEntry(a)

	if l.entries[resource] == nil {
		l.resources = append(l.resources, resource)
	}
	if !slices.Contains(l.entries[resource], entry) {
		l.entries[resource] = append(l.entries[resource], entry)
	}
}

func (l *aclListing) print(r *session) {
	for _, resource := range l.resources {
		fmt.Fprintf(r.out, "%s `%s`: \n \t%s \n\n", l.head, resource, strings.Join(l.entries[resource], "\n\t"))
	}
}
