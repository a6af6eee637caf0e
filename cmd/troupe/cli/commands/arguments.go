package commands

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
)

// ExplainArgumentCounts makes c and its subcommands show their usage if they get too few or too
// many arguments. Cobra's message, "accepts 1 arg(s), received 0", does not say what is missing.
func ExplainArgumentCounts(c *cobra.Command) {
	for _, sub := range c.Commands() {
		ExplainArgumentCounts(sub)
	}

	validate := c.Args
	if validate == nil {
		return
	}
	c.Args = func(c *cobra.Command, args []string) error {
		err := validate(c, args)

		// Cobra's errors have no type.
		if err != nil && strings.Contains(err.Error(), " arg(s)") {
			return fmt.Errorf("got %s, but the usage is: %s", diagnosis.Count(len(args), "argument"), c.UseLine())
		}
		return err
	}
}
