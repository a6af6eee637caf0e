package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// importCommand is the one command for settings that asks no cluster.
func importCommand() *cobra.Command {
	return &cobra.Command{
		Use: "import FILE", Short: "Make a troupe.yaml of Kafka's server.properties", Args: cobra.ExactArgs(1),
		Long: "Prints the troupe.yaml that says the same as a server.properties of Kafka, passwords included, and on standard error what of it has\n" +
			"no effect here. A node also reads the old file as it is: `troupe server --config server.properties`.",
		Example: "  troupe config import server.properties > troupe.yaml",
		RunE: func(c *cobra.Command, args []string) error {
			text, warnings, err := config.Import(args[0], catalog)
			for _, w := range warnings {
				fmt.Fprintln(c.ErrOrStderr(), "warning:", w)
			}
			if err != nil {
				return fmt.Errorf("this configuration would not start a node:\n%w", err)
			}
			fmt.Fprint(c.OutOrStdout(), text)
			return nil
		},
	}
}
