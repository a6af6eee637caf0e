package cli

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
)

// NoMatchHint is the remedy for a removal that matches nothing.
const NoMatchHint = "check the names, or add --if-exists"

// AddIfExistsFlag adds --if-exists to c. Without it, a removal must fail if it matches nothing,
// because the cause is usually a misspelled name.
func AddIfExistsFlag(c *cobra.Command, ifExists *bool) {
	c.Flags().BoolVar(ifExists, "if-exists", false, "succeed even if a removal matches nothing")
}

// AlterResult is like NewResult for a change of settings or quotas.
func AlterResult(name string, dryRun bool, err error, message string) Result {
	if errors.Is(err, kerr.ResourceNotFound) {
		message += "; --if-exists ignores this"
	}
	return NewResult(name, IfElse(dryRun, "would be altered", "altered"), err, message)
}
