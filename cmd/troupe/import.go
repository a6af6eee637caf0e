package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// importCommand returns `config import`, the only config subcommand that works offline.
func importCommand() *cobra.Command {
	return &cobra.Command{
		Use: "import FILE", Short: "Convert a Kafka server.properties file to troupe.yaml", Args: cobra.ExactArgs(1),
		Long: "Print the troupe.yaml equivalent of a Kafka server.properties file, including " +
			"passwords. TODO comments mark unresolved\n" +
			"points, which are also listed on standard error. NOTE comments list ignored and adjusted settings.\n" +
			"Conversion is optional: `troupe server --config server.properties` " +
			"reads the file directly.",
		Example: "  troupe config import server.properties > troupe.yaml",
		RunE: func(c *cobra.Command, args []string) error {
			text, todos, err := config.Import(args[0], catalog)
			if err == nil {
				_, err = fmt.Fprint(c.OutOrStdout(), text)
			}
			if err != nil {
				return runtimeError{err}
			}

			for _, todo := range todos {
				fmt.Fprintln(c.ErrOrStderr(), "unresolved:", todo)
			}
			return nil
		},
	}
}
