package apply

import (
	"context"
	"errors"
	"maps"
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

const (
	// maxConcurrentLogins limits the password comparisons in flight. A login takes five round trips.
	maxConcurrentLogins = 32
	// passwordWork is the share of maxBatchWork that the hashing of one user's password takes.
	passwordWork = 5
)

func (p *plan) diffUsers(ctx context.Context) error {
	if len(p.file.Users) == 0 && !p.prunes("users") {
		return nil
	}

	var current kadm.DescribedUserSCRAMs
	err := p.withTimeout(ctx, func(ctx context.Context) (err error) {
		current, err = p.session.Admin.DescribeUserSCRAMs(ctx)
		return err
	})
	if err != nil {
		return err
	}
	compared, err := p.comparePasswords(ctx, current)
	if err != nil {
		return err
	}

	if p.samePasswords == nil {
		p.samePasswords = make(map[string]bool)
	}
	updates := make(map[phase]batches[[]kadm.UpsertSCRAM])
	var revoked []string // users whose password is replaced or deleted
	for i, u := range p.file.Users {
		if compared[i] != nil {
			p.diffUser(u, compared[i], updates)
		}
		if len(compared[i][credentialDifferent]) > 0 {
			revoked = append(revoked, u.Name)
		}
		delete(current, u.Name)
	}
	if len(revoked) > 0 {
		p.warnf("%s", security.OpenConnectionsNote)
	}
	for _, at := range []phase{phaseAdd, phaseOwnPassword} {
		for _, b := range updates[at] {
			p.addSecurityStep(at, b.changes, func(ctx context.Context) error { return p.setCredentials(ctx, b.items) })
		}
	}

	if p.prunes("users") {
		if err := p.pruneUsers(current); err != nil {
			return err
		}
		revoked = append(revoked, slices.Sorted(maps.Keys(current))...)
	}
	return p.findPlainUsers(ctx, revoked)
}

// findPlainUsers sets p.unrevoked. Returning these errors would prevent the plan's steps, which can
// also revoke access.
func (p *plan) findPlainUsers(ctx context.Context, users []string) error {
	if len(users) == 0 {
		return nil
	}

	return p.withTimeout(ctx, func(ctx context.Context) (err error) {
		p.unrevoked, err = security.FindPlainUsers(ctx, p.session, users...)
		return err
	})
}

func (p *plan) pruneUsers(unlisted kadm.DescribedUserSCRAMs) error {
	var deletions batches[kadm.DescribedUserSCRAM]
	for _, u := range unlisted.Sorted() {
		if u.User == p.session.Tool.Principal() {
			return rejectf("cannot delete %q while logged in as that user: list it under users, or log in as "+
				"another user", u.User)
		}
		deletions.add(u, 1, newChange("delete", "user", u.User, "also expires its delegation tokens", accessLoss))
	}

	for _, b := range deletions {
		p.addSecurityStep(phaseDelete, b.changes, func(ctx context.Context) error {
			return p.deleteUsers(ctx, b.items)
		})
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

// comparison groups a user's wanted credentials by their state.
type comparison map[credentialState][]kadm.UpsertSCRAM

// comparePasswords returns a comparison for each user in the file, or nil if the user needs none.
func (p *plan) comparePasswords(ctx context.Context, current kadm.DescribedUserSCRAMs) ([]comparison, error) {
	for _, u := range p.file.Users {
		if u.password == "" && len(current[u.Name].CredInfos) == 0 {
			return nil, cli.Failf("user %q does not exist: add passwordFile or passwordEnv to create it", u.Name)
		}
	}

	ctx, cancel := cli.WithTimeout(ctx, p.session.Tool.Timeout)
	defer cancel()

	all := make([]comparison, len(p.file.Users))
	progress := p.session.NewProgress("compared", len(all), "users")
	return all, cli.ForEach(ctx, maxConcurrentLogins, progress, p.file.Users,
		func(ctx context.Context, i int, u user) (err error) {
			if u.password != "" && !p.samePasswords[u.Name] {
				all[i], err = p.comparePassword(ctx, u, current[u.Name].CredInfos)
			}
			return err
		})
}

// comparePassword compares u's password with its current credentials for both SCRAM mechanisms.
func (p *plan) comparePassword(ctx context.Context, u user, current []kadm.CredInfo) (_ comparison, err error) {
	byState := comparison{}
	for _, m := range scramMechanisms {
		to := kadm.UpsertSCRAM{User: u.Name, Mechanism: m, Iterations: security.DefaultIterations, Password: u.password}
		state := credentialMissing
		if i := slices.IndexFunc(current, func(c kadm.CredInfo) bool { return c.Mechanism == m }); i >= 0 {
			to.Iterations = max(to.Iterations, current[i].Iterations)
			if state, err = compareCredential(ctx, p.session.Client, to); err != nil {
				return nil, cli.Failf("cannot compare the password of %q: %w", u.Name, cli.DescribedError(err, ""))
			}
		}
		byState[state] = append(byState[state], to)
	}
	return byState, nil
}

var scramMechanisms = []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}

// diffUser adds the credentials that u lacks to the updates of their phase.
func (p *plan) diffUser(u user, byState comparison, updates map[phase]batches[[]kadm.UpsertSCRAM]) {
	update := func(at phase, c change, credentials []kadm.UpsertSCRAM) {
		all := updates[at]
		all.add(credentials, passwordWork, c)
		updates[at] = all
	}

	missing, different := byState[credentialMissing], byState[credentialDifferent]
	// The comparable credentials are written last. Otherwise, an interrupted change would appear
	// complete while the old password is still valid.
	outdated := slices.Concat(byState[credentialUncomparable], missing, different)
	isUncomparable := len(different)+len(byState[credentialSame]) == 0

	switch {
	case len(missing) == len(scramMechanisms):
		update(phaseAdd, newChange("create", "user", u.Name, ""), missing)
	case len(different) > 0 && u.Name == p.session.Tool.Principal():
		c := newChange("update", "user", u.Name, "replace the caller's password", accessLoss, lockout)
		update(phaseOwnPassword, c, outdated)
	case len(different) > 0:
		update(phaseAdd, newChange("update", "user", u.Name, "replace the password", accessLoss), outdated)
	case isUncomparable && p.replaceUncomparable && u.Name != p.session.Tool.Principal():
		c := newChange("update", "user", u.Name, "replace the password, which cannot be compared", accessLoss)
		update(phaseAdd, c, outdated)
	case isUncomparable:
		p.warnf("the password of %q was left unchanged, because comparing it requires a listener with its SCRAM "+
			"mechanism: to replace it, run `troupe user set-password`", u.Name)
	case len(missing) > 0:
		update(phaseAdd, newChange("update", "user", u.Name, "add "+missing[0].Mechanism.String()), missing)
	default:
		p.samePasswords[u.Name] = true
	}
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

// setCredentials writes the credentials of each user in their order.
func (p *plan) setCredentials(ctx context.Context, byUser [][]kadm.UpsertSCRAM) error {
	var failed rejections
	failed.addResults(security.SetCredentials(ctx, p.session, byUser))
	return failed.err()
}

func (p *plan) deleteUsers(ctx context.Context, all []kadm.DescribedUserSCRAM) error {
	// The plan's risks were confirmed before this step runs.
	var approval cli.Approval
	approval.AutoApprove()

	results := security.DeleteUsers(ctx, p.session, all)
	tokens, err := security.ExpireDeletedUserTokens(ctx, p.session, &approval, results)
	if err := errors.Join(cli.JoinFailures(tokens), err); err != nil {
		return errors.Join(cli.JoinFailures(results), err)
	}

	var failed rejections
	failed.addResults(results)
	return failed.err()
}
