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

// This file implements kafka-configs for quotas and SCRAM credentials.

// Valid quota keys for users and clients, and for IP addresses.
var (
	clientQuotaKeys = []string{
		"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate",
	}
	ipQuotaKeys = []string{"connection_creation_rate"}
)

var mechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}

func (o *configsOptions) describeClientConfigs(ctx context.Context, r *session) error {
	all, err := o.fetchQuotas(ctx, r)
	if err != nil {
		return err
	}
	for _, q := range all {
		var values []string
		for _, v := range q.Values {
			values = append(values, v.Key+"="+javacompat.FormatDouble(v.Value))
		}
		r.print("Quota configs for %s are %s\n", formatQuotaEntity(q.Entity), strings.Join(values, ", "))
	}

	// Only a named user has credentials. The default user and a pair of user and client ID have
	// none.
	if o.kinds[0] != "users" || len(o.kinds) > 1 || slices.Contains(o.names, "") {
		return nil
	}
	users, err := r.admin.DescribeUserSCRAMs(ctx, o.names...)
	if err != nil {
		return err
	}
	for _, u := range users.Sorted() {
		var credentials []string
		for _, c := range u.CredInfos {
			credentials = append(credentials, fmt.Sprintf("%s=iterations=%d", c.Mechanism, c.Iterations))
		}
		if u.Err == nil {
			r.print("SCRAM credential configs for user-principal '%s' are %s\n", u.User, strings.Join(credentials, ", "))
		} else if !errors.Is(u.Err, kerr.ResourceNotFound) { // omit users without credentials
			r.print("Error retrieving SCRAM credential configs for user-principal '%s': %s\n",
				u.User, cli.DescribeError(u.Err, u.ErrMessage))
		}
	}
	return nil
}

// fetchQuotas returns the quotas that strictly match the selected entities.
func (o *configsOptions) fetchQuotas(ctx context.Context, r *session) (kadm.DescribedClientQuotas, error) {
	var filter []kadm.DescribeClientQuotaComponent
	for i, kind := range o.kinds {
		f := kadm.DescribeClientQuotaComponent{Type: findEntityType(kind).quota, MatchType: kmsg.QuotasMatchTypeAny}
		if i < len(o.names) && o.names[i] == "" {
			f.MatchType = kmsg.QuotasMatchTypeDefault
		} else if i < len(o.names) {
			f.MatchType = kmsg.QuotasMatchTypeExact
			f.MatchName = &o.names[i]
		}
		filter = append(filter, f)
	}
	return r.admin.DescribeClientQuotas(ctx, true, filter)
}

// formatQuotaEntity formats a quota entity as Kafka's script does.
func formatQuotaEntity(parts kadm.ClientQuotaEntity) string {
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

func (o *configsOptions) alterClientConfigs(ctx context.Context, r *session, changes []kadm.AlterConfig) error {
	known := clientQuotaKeys
	if o.kinds[0] == "ips" {
		known = ipQuotaKeys
	}

	isSingleUser := o.kinds[0] == "users" && len(o.kinds) == 1
	passwords := 0
	for _, c := range changes {
		if _, isMechanism := mechanisms[c.Name]; isMechanism && isSingleUser {
			passwords++
		} else if !slices.Contains(known, c.Name) {
			return cli.Usagef(
				"entity type %s does not support %q: use %s or, for a single user, SCRAM-SHA-256 or SCRAM-SHA-512",
				strings.Join(o.kinds, " and "), c.Name, strings.Join(known, ", "))
		}
	}

	switch {
	case passwords == 0:
		return o.alterQuotas(ctx, r, changes)
	case passwords < len(changes):
		return cli.UsageError(errors.New("cannot change quotas and passwords in the same command"))
	case o.names[0] == "":
		return cli.UsageError(errors.New("--entity-default cannot have a password: specify a user with --entity-name"))
	}
	return alterCredentials(ctx, r, o.names[0], changes)
}

// alterQuotas sets or removes quotas of the selected entity.
func (o *configsOptions) alterQuotas(ctx context.Context, r *session, changes []kadm.AlterConfig) error {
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
				return cli.Usagef("%s must be a number, got %q", c.Name, *c.Value)
			}
		}
		entry.Ops = append(entry.Ops, op)
	}

	if len(o.remove) > 0 {
		current, err := o.fetchQuotas(ctx, r)
		if err != nil {
			return err
		}
		err = checkDeletedKeysExist(changes, func(name string) bool {
			return len(current) > 0 &&
				slices.ContainsFunc(current[0].Values, func(v kadm.ClientQuotaValue) bool { return v.Key == name })
		})
		if err != nil {
			return err
		}
	}

	done, err := r.admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil {
		return err
	}
	return joinItemErrors(done, func(a kadm.AlteredClientQuota) (string, string, error) {
		return formatQuotaEntity(a.Entity), a.ErrMessage, a.Err
	})
}

// credentialPattern matches a SCRAM password with an optional iteration count.
var credentialPattern = regexp.MustCompile(`^(?:iterations=(-?[0-9]+),)?password=(.*)$`)

// minIterations is Kafka's minimum and default SCRAM iteration count.
const minIterations = 4096

// alterCredentials sets or deletes a user's SCRAM credentials.
func alterCredentials(ctx context.Context, r *session, user string, changes []kadm.AlterConfig) error {
	var deletions []kadm.DeleteSCRAM
	var upserts []kadm.UpsertSCRAM
	for _, c := range changes {
		if c.Op == kadm.DeleteConfig {
			deletions = append(deletions, kadm.DeleteSCRAM{User: user, Mechanism: mechanisms[c.Name]})
			continue
		}

		m := credentialPattern.FindStringSubmatch(*c.Value)
		if m == nil || m[2] == "" { // do not print the value, which may be a password
			return cli.Usagef("%s requires [password=…] or [iterations=…,password=…]", c.Name)
		}

		iterations, password := m[1], m[2]
		upsert := kadm.UpsertSCRAM{
			User: user, Mechanism: mechanisms[c.Name], Iterations: minIterations, Password: password,
		}
		if iterations != "" && iterations != "-1" {
			n, err := strconv.ParseInt(iterations, 10, 32)
			if err != nil || n < minIterations {
				return cli.Usagef("%s requires at least %d iterations, got %s", c.Name, minIterations, iterations)
			}
			upsert.Iterations = int32(n)
		}
		upserts = append(upserts, upsert)
	}

	done, err := r.admin.AlterUserSCRAMs(ctx, deletions, upserts)
	if err != nil {
		return err
	}
	return joinItemErrors(done.Sorted(), func(a kadm.AlteredUserSCRAM) (string, string, error) {
		return a.User, a.ErrMessage, a.Err
	})
}
