// Package apply brings topics, users, ACLs and quotas to the state in a YAML file. It compares the
// cluster with the file, validates all changes, checks that their risks are allowed, submits them
// and verifies the result. A repeated run completes an interrupted run.
package apply

import (
	"context"
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

const (
	minRetryDelay = 50 * time.Millisecond
	maxRetryDelay = 2 * time.Second
)

// applier holds the options of one invocation.
type applier struct {
	tool         *cli.Tool
	clientOpts   []kgo.Opt
	path         string
	prune, allow []string
	allowFlag    string // name of the flag that sets allow
	dryRun       bool
	wait         time.Duration
	ifChanged    string // name of the History; empty applies the file unconditionally
	atStartup    bool
	compareOnly  bool // fail with ErrDiffers instead of changing anything
}

var historyName = regexp.MustCompile(`^[a-z0-9-]{0,64}$`)

// Command returns `troupe apply`.
func Command(t *cli.Tool) *cobra.Command {
	a := &applier{tool: t, allowFlag: "--allow"}
	c := &cobra.Command{
		Use: "apply -f FILE", Short: "Apply the topics, users, ACLs and quotas in a YAML file", Args: cobra.NoArgs,
		Long: `Bring the cluster to the state in a file and print the differences. All changes are validated first.
Resources that the file omits are preserved unless you pass --prune.

  topics: [{name: orders, partitions: 6, replicas: 3, configs: {retention.ms: 7d}}]
  users:  [{name: alice, passwordFile: alice.txt}, {name: bob, passwordEnv: BOB_PASSWORD}]
  acls:   [{allow: [alice], operations: [read], topics: [orders], groups: [billing]}]
  quotas: [{user: alice, limits: {consumer_byte_rate: 1048576}}]

Nothing is changed unless --allow lists every risk of the plan:

  data-loss    delete a topic, remove its deletion protection, lower its retention, add a cleanup policy,
               disable tiered storage or add partitions to a compacted topic
  access-loss  delete a user or ACL, replace a password, add a Deny ACL or the first ACL of an open resource
  access-gain  delete a Deny ACL, or the last ACL of a resource that then becomes open
  lockout      replace your own password, or remove permissions that you need to apply the file`,
		Example: `  troupe apply -f cluster.yaml --dry-run
  troupe apply -f cluster.yaml
  troupe apply -f cluster.yaml --prune users,acls --allow access-loss`,
		RunE: func(c *cobra.Command, _ []string) error {
			format, err := cli.OutputFormat(c)
			if err != nil {
				return err
			}
			f, err := a.load(c.InOrStdin())
			if err != nil {
				return err
			}
			return a.run(cli.SignalContext(c), c, format, f)
		},
	}

	f := c.Flags()
	f.StringVarP(&a.path, "file", "f", "", "YAML file with the desired state, or - for standard input")
	f.BoolVar(&a.dryRun, "dry-run", false, "validate and print the changes without applying them")
	f.StringSliceVar(&a.prune, "prune", nil, "kinds to delete if not in the file: topics, configs, users, acls, quotas")
	f.StringSliceVar(&a.allow, "allow", nil, "risks to accept: data-loss, access-loss, access-gain, lockout")
	f.StringVar(&a.ifChanged, "if-changed", "", "skip the file if it is unchanged since the last run with this `name`")
	f.DurationVar(&a.wait, "wait", 0, "time during which to retry failures, for a cluster that is still starting")
	_ = c.MarkFlagRequired("file") // The flag exists.
	return c
}

// load validates the options and reads the file.
func (a *applier) load(in io.Reader) (*file, error) {
	for _, risk := range a.allow {
		if !slices.Contains([]string{dataLoss, accessLoss, accessGain, lockout}, risk) {
			return nil, cli.Usagef("%s accepts data-loss, access-loss, access-gain and lockout, got %q",
				a.allowFlag, risk)
		}
	}

	if !historyName.MatchString(a.ifChanged) {
		return nil, cli.Usagef("--if-changed accepts up to 64 lowercase letters, digits and hyphens")
	}
	if a.ifChanged == StartupHistory.Name || a.ifChanged == ManualHistory.Name {
		return nil, cli.Usagef("--if-changed: %q is reserved; choose another name", a.ifChanged)
	}

	f, err := loadFile(a.path, in)
	if err != nil {
		return nil, err
	}
	f.version, err = newVersion(f.text, a.prune)
	if err != nil {
		return nil, cli.Usagef("%s: %v", a.path, err)
	}
	return f, f.checkPrune(a.prune)
}

// run applies f, retrying for a.wait, and prints the changes to the output of c.
func (a *applier) run(ctx context.Context, c *cobra.Command, format string, f *file) error {
	out := cli.NewPrinter(c, format)
	deadline := time.Now().Add(a.wait)

	var changes []change
	unrevoked := make(map[string]error) // by message, which attempts can repeat
	for retries := 0; ; retries++ {
		p := &plan{file: f, prune: a.prune, replaceUncomparable: slices.Contains(a.allow, accessLoss)}
		p.allowMorePartitions = a.atStartup
		err := a.attempt(ctx, c, p)

		// The report retains the changes that earlier attempts applied, which the new plan no
		// longer contains.
		changes = slices.DeleteFunc(changes, func(earlier change) bool { return earlier.Status != "applied" })
		changes = append(changes, p.changes()...)
		for _, failure := range p.unrevoked {
			unrevoked[failure.Error()] = failure
		}

		isRetriable := errors.As(err, new(cli.Failure)) && !errors.As(err, new(permanentError))
		delay := backoff.Delay(retries, minRetryDelay, maxRetryDelay)
		if isRetriable && time.Now().Before(deadline) && backoff.Sleep(ctx, delay) == nil {
			out.Notef("retrying after error: %v", err)
			continue
		}

		if len(changes) > 0 || out.JSON {
			err = errors.Join(err, cli.CommandError(out.PrintRows(changes)))
		}
		if slices.ContainsFunc(changes, func(c change) bool { return c.Status == "planned" }) {
			cli.NoteCluster(c)
		}

		// A retry cannot remove a PLAIN password, and a failure would keep a node from serving.
		for _, message := range slices.Sorted(maps.Keys(unrevoked)) {
			if a.atStartup {
				p.warnf("%s", message)
			} else {
				err = errors.Join(err, unrevoked[message])
			}
		}
		for _, w := range p.warnings {
			out.Notef("warning: %s", cli.Sanitize(w))
		}
		if err == nil && len(changes) == 0 {
			out.Notef("nothing to change")
		}
		return err
	}
}

// attempt connects, then builds and executes p.
func (a *applier) attempt(ctx context.Context, c *cobra.Command, p *plan) (err error) {
	connectCtx, cancel := context.WithTimeout(ctx, a.tool.Timeout)
	defer cancel()
	if p.session, err = a.tool.Connect(connectCtx, c, a.clientOpts...); err != nil {
		return err
	}
	defer p.session.Client.Close()

	if a.ifChanged == "" {
		return a.reconcile(ctx, p)
	}

	// Starting nodes admit clients as soon as the history contains their file.
	history := History{Name: a.ifChanged, LatestOnly: a.atStartup}

	var record []kadm.AlterConfig
	err = p.withTimeout(ctx, func(ctx context.Context) (err error) {
		record, err = p.diffHistory(ctx, history)
		return err
	})
	if err != nil {
		return p.session.CommandError(err)
	}
	if record == nil {
		p.session.Notef("skipped the file and its passwords, because it was already applied")
		return nil
	}

	if err := a.reconcile(ctx, p); err != nil || a.dryRun {
		return err
	}

	err = p.withTimeout(ctx, func(ctx context.Context) error {
		return recordError(p.session.Admin.AlterBrokerConfigs(ctx, record))
	})
	if err != nil && p.mayLockOut() { // A retry would also fail.
		p.warnf("the next run will apply the file again: %v", err)
		return nil
	}
	return p.session.CommandError(err)
}

// reconcile builds, validates, executes and verifies p.
func (a *applier) reconcile(ctx context.Context, p *plan) error {
	err := p.build(ctx)
	if err == nil && a.compareOnly && len(p.changes()) > 0 {
		return ErrDiffers
	}
	if err == nil {
		err = p.validate(ctx)
	}
	if err != nil {
		return errors.Join(err, cli.Failf("the plan was not applied in this attempt"))
	}

	if missing := a.missingConfirmation(p); missing != "" {
		if !a.dryRun {
			return rejectf("this plan was not applied: it requires %s", missing)
		}
		p.warnf("this plan requires %s", missing)
	}
	if a.dryRun {
		return nil
	}

	if err := p.execute(ctx); err != nil {
		return err
	}
	if err := p.verify(ctx); err != nil || a.atStartup {
		return err
	}
	p.recordForStartup(ctx)
	return nil
}

// missingConfirmation describes how to confirm the risks of p. It returns "" if p can be executed.
func (a *applier) missingConfirmation(p *plan) string {
	if risks := p.risksExcept(a.allow); risks != "" {
		return a.allowFlag + " " + risks
	}

	// A revert can restore revoked access, which looks like any new grant. It also restores the
	// deployment's old flags, which did not refer to newer resources.
	if p.isUnconfirmedRevert && len(p.changes()) > 0 {
		return "a new confirmation, because the file reverts to an earlier version; " +
			"add a new comment to the file, or set a new apply.revision in the Helm chart"
	}
	return ""
}
