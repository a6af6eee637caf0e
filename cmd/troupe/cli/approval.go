package cli

import (
	"errors"

	"github.com/spf13/cobra"
)

// Approval guards irreversible operations, which only print a plan unless --yes is set. Omitting
// the flag causes exit code 1, so scripts do not mistake the plan for success.
type Approval struct{ yes, dryRun bool }

// AddFlags adds --yes and --dry-run to c.
func (a *Approval) AddFlags(c *cobra.Command) {
	c.Flags().BoolVarP(&a.yes, "yes", "y", false,
		"apply the changes; otherwise only print the plan and exit with code 1")
	c.Flags().BoolVar(&a.dryRun, "dry-run", false, "print the plan without applying it and exit with code 0")
}

// AddConditionalFlags is like AddFlags for a command that is destructive only under condition. The
// command must call AutoApprove in all other cases.
func (a *Approval) AddConditionalFlags(c *cobra.Command, condition string) {
	a.AddFlags(c)
	yes := c.Flags().Lookup("yes")
	yes.Usage = condition + ": " + yes.Usage
}

// AutoApprove lets a non-destructive invocation proceed without --yes.
func (a *Approval) AutoApprove() { a.yes = true }

// DryRun reports whether --dry-run is set.
func (a *Approval) DryRun() bool { return a.dryRun }

// PlanOnly reports whether the command must print its plan without applying it.
func (a *Approval) PlanOnly() bool { return a.dryRun || !a.yes }

// FinishPlan returns the result of a command that only printed its plan: nil for --dry-run and a
// Failure otherwise.
func (a *Approval) FinishPlan() error {
	if a.dryRun {
		return nil
	}
	return Failure{errors.New("nothing was changed: rerun with --yes to apply this plan")}
}
