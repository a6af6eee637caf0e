package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// Quotas of users, clients and addresses, and the passwords of users.

// quotas are the names of what users and clients, and addresses, may have.
var (
	quotas        = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}
	addressQuotas = []string{"connection_creation_rate"}
)

var mechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}

func (o *configsOptions) tellClients(ctx context.Context, r *run) error {
	all, err := o.quotasNow(ctx, r)
	if err != nil {
		return err
	}
	for _, q := range all {
		var values []string
		for _, v := range q.Values {
			values = append(values, v.Key+"="+javacompat.Double(v.Value))
		}
		r.print("Quota configs for %s are %s\n", whose(q.Entity), strings.Join(values, ", "))
	}
	if o.kinds[0] != "users" || len(o.kinds) > 1 || slices.Contains(o.names, "") {
		return nil
	}
	users, err := r.admin.DescribeUserSCRAMs(ctx, o.names...)
	if err != nil {
		return err
	}
	for _, u := range users.Sorted() {
		var has []string
		for _, c := range u.CredInfos {
			has = append(has, fmt.Sprintf("%s=iterations=%d", c.Mechanism, c.Iterations))
		}
		if u.Err == nil {
			r.print("SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(has, ", "))
		} else if !errors.Is(u.Err, kerr.ResourceNotFound) { // of whom nothing is said
			r.print("Error retrieving SCRAM credential configs for user-principal '%s': %s\n", u.User, cli.DescribeError(u.Err, u.ErrMessage))
		}
	}
	return nil
}

// quotasNow are the quotas of those whom the flags name, and of no others.
func (o *configsOptions) quotasNow(ctx context.Context, r *run) (kadm.DescribedClientQuotas, error) {
	var filter []kadm.DescribeClientQuotaComponent
	for i, kind := range o.kinds {
		f := kadm.DescribeClientQuotaComponent{Type: findEntityType(kind).quota, MatchType: kmsg.QuotasMatchTypeAny}
		if i < len(o.names) && o.names[i] == "" {
			f.MatchType = kmsg.QuotasMatchTypeDefault
		} else if i < len(o.names) {
			f.MatchType, f.MatchName = kmsg.QuotasMatchTypeExact, &o.names[i]
		}
		filter = append(filter, f)
	}
	return r.admin.DescribeClientQuotas(ctx, true, filter)
}

// whose is whom a quota is for, in the words of Kafka's script.
func whose(parts kadm.ClientQuotaEntity) string {
	var all []string
	for _, kind := range []string{"user", "client-id", "ip"} {
		for _, p := range parts {
			called := strings.Replace(kind, "user", "user-principal", 1)
			if p.Type == kind && p.Name == nil {
				all = append(all, "the default "+called)
			} else if p.Type == kind {
				all = append(all, fmt.Sprintf("%s '%s'", called, *p.Name))
			}
		}
	}
	return strings.Join(all, ", ")
}

func (o *configsOptions) changeClients(ctx context.Context, r *run, changes []kadm.AlterConfig) error {
	known, passwords := quotas, 0
	if o.kinds[0] == "ips" {
		known = addressQuotas
	}
	for _, c := range changes {
		if _, ok := mechanisms[c.Name]; ok && o.kinds[0] == "users" && len(o.kinds) == 1 {
			passwords++
		} else if !slices.Contains(known, c.Name) {
			return cli.Usagef("%s have no %q: there are %s, and for a user alone SCRAM-SHA-256 and SCRAM-SHA-512", strings.Join(o.kinds, " and "), c.Name, strings.Join(known, ", "))
		}
	}
	switch {
	case passwords == 0:
		return o.limit(ctx, r, changes)
	case passwords < len(changes):
		return cli.UsageError(errors.New("quotas and passwords cannot be changed at once"))
	case o.names[0] == "":
		return cli.UsageError(errors.New("--entity-default: each user has a password of its own"))
	}
	return enrol(ctx, r, o.names[0], changes)
}

// limit changes quotas.
func (o *configsOptions) limit(ctx context.Context, r *run, changes []kadm.AlterConfig) error {
	var entry kadm.AlterClientQuotaEntry
	for i, kind := range o.kinds {
		part := kadm.ClientQuotaEntityComponent{Type: findEntityType(kind).quota}
		if o.names[i] != "" {
			part.Name = &o.names[i]
		}
		entry.Entity = append(entry.Entity, part)
	}
	for _, c := range changes {
		op := kadm.AlterClientQuotaOp{Key: c.Name, Remove: c.Op == kadm.DeleteConfig}
		if !op.Remove {
			var err error
			if op.Value, err = strconv.ParseFloat(strings.TrimSpace(*c.Value), 64); err != nil {
				return cli.Usagef("%s is a number, not %q", c.Name, *c.Value)
			}
		}
		entry.Ops = append(entry.Ops, op)
	}
	if len(o.remove) > 0 {
		now, err := o.quotasNow(ctx, r)
		if err != nil {
			return err
		}
		err = checkDeletedKeysExist(changes, func(name string) bool {
			return len(now) > 0 && slices.ContainsFunc(now[0].Values, func(v kadm.ClientQuotaValue) bool { return v.Key == name })
		})
		if err != nil {
			return err
		}
	}
	done, err := r.admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil {
		return err
	}
	return each(done, func(a kadm.AlteredClientQuota) (string, string, error) { return whose(a.Entity), a.ErrMessage, a.Err })
}

// credential is a password, and how often it is hashed.
var credential = regexp.MustCompile(`^(?:iterations=(-?[0-9]+),)?password=(.*)$`)

// fewest is how often Kafka hashes a password at least, and unless it is told otherwise.
const fewest = 4096

// enrol changes the passwords of a user.
func enrol(ctx context.Context, r *run, user string, changes []kadm.AlterConfig) error {
	var gone []kadm.DeleteSCRAM
	var next []kadm.UpsertSCRAM
	for _, c := range changes {
		if c.Op == kadm.DeleteConfig {
			gone = append(gone, kadm.DeleteSCRAM{User: user, Mechanism: mechanisms[c.Name]})
			continue
		}
		m := credential.FindStringSubmatch(*c.Value)
		if m == nil || m[2] == "" { // without the value, which may be a password
			return cli.Usagef("%s takes [password=…] or [iterations=…,password=…]", c.Name)
		}
		one := kadm.UpsertSCRAM{User: user, Mechanism: mechanisms[c.Name], Iterations: fewest, Password: m[2]}
		if m[1] != "" && m[1] != "-1" {
			n, err := strconv.ParseInt(m[1], 10, 32)
			if err != nil || n < fewest {
				return cli.Usagef("%s takes %d iterations or more, not %s", c.Name, fewest, m[1])
			}
			one.Iterations = int32(n)
		}
		next = append(next, one)
	}
	done, err := r.admin.AlterUserSCRAMs(ctx, gone, next)
	if err != nil {
		return err
	}
	return each(done.Sorted(), func(a kadm.AlteredUserSCRAM) (string, string, error) { return a.User, a.ErrMessage, a.Err })
}
