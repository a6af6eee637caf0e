package cli

import (
	"errors"

	"github.com/spf13/cobra"
)

// Approval is whether a command may do what cannot be undone: it is a plan until --yes. A script
// that forgot the flag ends with exit code 1 and does not go on as if it were done.
type Approval struct{ yes, dry bool }

func (a *Approval) Flags(c *cobra.Command) {
	c.Flags().BoolVarP(&a.yes, "yes", "y", false, "do it; without, the plan is printed, nothing changes, and the exit code is 1")
	c.Flags().BoolVar(&a.dry, "dry-run", false, "only print the plan: exit code 0")
}

// FlagsFor is Flags for a command that destroys something in some cases only, and calls Waive in
// the others.
func (a *Approval) FlagsFor(c *cobra.Command, cases string) {
	a.Flags(c)
	yes := c.Flags().Lookup("yes")
	yes.Usage = cases + ": " + yes.Usage
}

// Waive has a command go on without --yes: it destroys nothing this time.
func (a *Approval) Waive() { a.yes = true }

// Planned reports whether a plan is all that is wanted.
func (a *Approval) Planned() bool { return a.dry || !a.yes }

// End ends a command that has printed its plan.
func (a *Approval) End() error {
	if a.dry {
		return nil
	}
	return Failure{errors.New("this is the plan, nothing was changed: --yes carries it out")}
}
