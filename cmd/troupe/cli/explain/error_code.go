package explain

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// errorCommand returns `explain error`, which describes a Kafka error by code or name.
func errorCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "error [CODE|NAME]",
		Short: "Describe a Kafka error code and suggest a remedy",
		Args:  cobra.MaximumNArgs(1),
		Long: "Describe a Kafka error by code or name, or list all errors. This command does not " +
			"connect to a cluster.",
		Example: "  troupe explain error 16\n  troupe explain error NOT_COORDINATOR\n  troupe explain error | grep -i leader",
		RunE: func(c *cobra.Command, args []string) error {
			format, err := cli.OutputFormat(c)
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return cli.NewPrinter(c, format).PrintRows(errorRows())
			}

			found := findError(args[0])
			if found == nil {
				return cli.Failf("unknown Kafka error %s", cli.Sanitize(args[0]))
			}

			e := &Explanation{
				Subject: fmt.Sprintf("error %d", found.Code),
				Summary: "is " + found.Message + ": " + found.Description,
				Causes:  []Cause{},
			}
			if found.Retriable {
				e.Summary += " Clients retry automatically."
			}
			if hint := cli.ErrorHint(found); hint != "" {
				e.Summary += " Remedy: " + hint + "."
			}
			return e.Print(cli.NewPrinter(c, format))
		},
	}
}

// maxErrorCode bounds the search for Kafka error codes, which are not contiguous.
const maxErrorCode = 1000

// allErrors returns Kafka's errors ordered by code.
func allErrors() (all []*kerr.Error) {
	for code := int16(-1); code < maxErrorCode; code++ {
		// kerr returns UNKNOWN_SERVER_ERROR for an unassigned code.
		if e := kerr.TypedErrorForCode(code); e != nil && e.Code == code {
			all = append(all, e)
		}
	}
	return all
}

func findError(name string) *kerr.Error {
	for _, e := range allErrors() {
		if strconv.Itoa(int(e.Code)) == name || strings.EqualFold(e.Message, name) {
			return e
		}
	}
	return nil
}

type errorRow struct {
	Code        int16  `json:"code"`
	Name        string `json:"name"`
	Retriable   bool   `json:"retriable"`
	Description string `json:"description"`
}

func errorRows() (rows []errorRow) {
	for _, e := range allErrors() {
		rows = append(rows, errorRow{Code: e.Code, Name: e.Message, Retriable: e.Retriable, Description: e.Description})
	}
	return rows
}
