package apply

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/security"
)

func (p *plan) diffUsers(ctx context.Context) error {
	if len(p.file.Users) == 0 && !p.prunes("users") {
		return nil
	}

	unlisted, err := p.session.Admin.DescribeUserSCRAMs(ctx)
	if err != nil {
		return err
	}
	for _, u := range p.file.Users {
		if err := p.diffUser(ctx, u, unlisted[u.Name].CredInfos); err != nil {
			return err
		}
		delete(unlisted, u.Name)
	}

	if !p.prunes("users") {
		return nil
	}
	for _, u := range unlisted.Sorted() {
		if u.User == p.session.Tool.Principal() {
			return rejectf("cannot delete %q while logged in as that user: list it under users, or log in as "+
				"another user", u.User)
		}
		p.deleteUser(u)
	}
	return nil
}

// credentialState is the result of comparing a stored credential with a password.
type credentialState int

const (
	credentialMissing credentialState = iota
	credentialSame
	credentialDifferent
	credentialUncomparable // the listener does not offer the mechanism
)

// diffUser sets u's password for both SCRAM mechanisms.
func (p *plan) diffUser(ctx context.Context, u user, current []kadm.CredInfo) (err error) {
	if u.password == "" {
		if len(current) == 0 {
			return cli.Failf("user %q does not exist: add passwordFile or passwordEnv to create it", u.Name)
		}
		return nil
	}

	byState := map[credentialState][]kadm.UpsertSCRAM{}
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		to := kadm.UpsertSCRAM{User: u.Name, Mechanism: m, Iterations: security.DefaultIterations, Password: u.password}
		state := credentialMissing
		if i := slices.IndexFunc(current, func(c kadm.CredInfo) bool { return c.Mechanism == m }); i >= 0 {
			to.Iterations = max(to.Iterations, current[i].Iterations)
			if state, err = compareCredential(ctx, p.session.Client, to); err != nil {
				return cli.Failf("cannot compare the password of %q: %w", u.Name, cli.DescribedError(err, ""))
			}
		}
		byState[state] = append(byState[state], to)
	}

	missing, different := byState[credentialMissing], byState[credentialDifferent]
	// The comparable credentials are written last. Otherwise, an interrupted change would appear
	// complete while the old password is still valid.
	outdated := slices.Concat(byState[credentialUncomparable], missing, different)
	isUncomparable := len(different)+len(byState[credentialSame]) == 0

	switch {
	case len(current) == 0:
		p.setCredentials(phaseAdd, newChange("create", "user", u.Name, ""), missing)
	case len(different) > 0 && u.Name == p.session.Tool.Principal():
		c := newChange("update", "user", u.Name, "replace the caller's password", accessLoss, lockout)
		p.setCredentials(phaseOwnPassword, c, outdated)
	case len(different) > 0:
		p.setCredentials(phaseAdd, newChange("update", "user", u.Name, "replace the password", accessLoss), outdated)
	case isUncomparable && p.replaceUncomparable && u.Name != p.session.Tool.Principal():
		c := newChange("update", "user", u.Name, "replace the password, which cannot be compared", accessLoss)
		p.setCredentials(phaseAdd, c, outdated)
	case isUncomparable:
		p.warnf("the password of %q was left unchanged, because comparing it requires a listener with its SCRAM "+
			"mechanism: to replace it, run `troupe user set-password`", u.Name)
	case len(missing) > 0:
		p.setCredentials(phaseAdd, newChange("update", "user", u.Name, "add "+missing[0].Mechanism.String()), missing)
	}
	return nil
}

// compareCredential logs in on admin's listener, because no request returns a stored credential.
// SCRAM does not disclose the password to the broker.
func compareCredential(ctx context.Context, admin *kgo.Client, c kadm.UpsertSCRAM) (credentialState, error) {
	if len(admin.OptValue(kgo.SASL).([]sasl.Mechanism)) == 0 {
		return credentialUncomparable, nil
	}

	auth := scram.Auth{User: c.User, Pass: c.Password}
	mechanism := auth.AsSha512Mechanism()
	if c.Mechanism == kadm.ScramSha256 {
		mechanism = auth.AsSha256Mechanism()
	}

	// A starting node admits clients by the prefix of their ID.
	id := admin.OptValue(kgo.ClientID).(string) + "-apply-password-check"
	client, err := kgo.NewClient(kgo.SASL(mechanism), kgo.ClientID(id),
		kgo.SeedBrokers(admin.OptValue(kgo.SeedBrokers).([]string)[0]),
		kgo.Dialer(admin.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))))
	if err != nil {
		return credentialUncomparable, err
	}
	defer client.Close()

	switch err := client.Ping(ctx); {
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return credentialDifferent, nil
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return credentialUncomparable, nil
	default:
		return credentialSame, err
	}
}

func (p *plan) setCredentials(at phase, c change, all []kadm.UpsertSCRAM) {
	p.addSecurityStep(at, []change{c}, func(ctx context.Context) error {
		for _, to := range all { // Kafka allows one change per user in a request.
			results, err := p.session.Admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{to})
			if err := cmp.Or(err, results[to.User].Err); err != nil {
				return resourceError(to.User, err, results[to.User].ErrMessage)
			}
		}
		return nil
	})
}

func (p *plan) deleteUser(u kadm.DescribedUserSCRAM) {
	c := newChange("delete", "user", u.User, "also expires its delegation tokens", accessLoss)
	p.addSecurityStep(phaseDelete, []change{c}, func(ctx context.Context) error {
		// The plan's risks were confirmed before this step runs.
		var approval cli.Approval
		approval.AutoApprove()
		results := []cli.Result{security.DeleteUser(ctx, p.session, u)}
		tokens, err := security.ExpireDeletedUserTokens(ctx, p.session, &approval, results)
		return errors.Join(cli.JoinFailures(append(results, tokens...)), err)
	})
}
