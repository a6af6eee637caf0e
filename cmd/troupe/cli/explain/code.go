package explain

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// code is the command that knows what programs log as a number or a name.
func code() *cobra.Command {
	return &cobra.Command{
		Use: "error [CODE|NAME]", Short: "What an error of Kafka's protocol means, and what helps", Args: cobra.MaximumNArgs(1),
		Long:    "Tells what an error means, by its code or its name. Without either it lists all errors. It needs no cluster.",
		Example: "  troupe explain error 16\n  troupe explain error NOT_COORDINATOR\n  troupe explain error | grep -i leader",
		RunE: func(c *cobra.Command, args []string) error {
			format, err := cli.OutputFormat(c)
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return cli.NewPrinter(c, format).PrintRows(errorRows())
			}
			found := errorNamed(args[0])
			if found == nil {
				return cli.Failf("Kafka has no error %s", cli.Sanitize(args[0]))
			}
			e := &Explanation{About: fmt.Sprintf("error %d", found.Code), Is: "is " + found.Message + ": " + found.Description, Findings: []Cause{}}
			if found.Retriable {
				e.Is += " Clients try again by themselves."
			}
			if next := cli.ErrorHint(found); next != "" {
				e.Is += " What helps: " + next + "."
			}
			return e.Print(cli.NewPrinter(c, format))
		},
	}
}

// lastCode is beyond the codes that Kafka will have for long; there are gaps between them.
const lastCode = 1000

// allErrors are Kafka's errors in the order of their codes.
func allErrors() (all []*kerr.Error) {
	for code := int16(-1); code < lastCode; code++ {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Code == code {
			all = append(all, e)
		}
	}
	return all
}

func errorNamed(name string) *kerr.Error {
	for _, e := range allErrors() {
		if strconv.Itoa(int(e.Code)) == name || strings.EqualFold(e.Message, name) {
			return e
		}
	}
	return nil
}

type errorRow struct {
	Code      int16  `json:"code"`
	Name      string `json:"name"`
	Retriable bool   `json:"retriable"`
	Meaning   string `json:"meaning"`
}

func errorRows() (rows []errorRow) {
	for _, e := range allErrors() {
		rows = append(rows, errorRow{e.Code, e.Message, e.Retriable, e.Description})
	}
	return rows
}
