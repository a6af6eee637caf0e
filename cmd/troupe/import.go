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
			"passwords. Ignored settings are listed on\n" +
			"standard error. Conversion is optional: `troupe server --config server.properties` " +
			"reads the file directly.",
		Example: "  troupe config import server.properties > troupe.yaml",
		RunE: func(c *cobra.Command, args []string) error {
			text, warnings, err := config.Import(args[0], catalog)
			for _, w := range warnings {
				fmt.Fprintln(c.ErrOrStderr(), "warning:", w)
			}
			if err != nil {
				return fmt.Errorf("invalid configuration:\n%w", err)
			}
			fmt.Fprint(c.OutOrStdout(), text)
			return nil
		},
	}
}
