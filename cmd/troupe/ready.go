package main

import (
	"net/http"

	"github.com/spf13/cobra"
)

// readyCommand returns a readiness probe for containers that contain only the troupe binary.
func readyCommand(a *adminClient) *cobra.Command {
	return &cobra.Command{
		Use: "ready", Short: "Check whether a node is ready for clients (exit code 1 if not)", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := a.requestBytes(c.Context(), http.MethodGet, "/readyz", nil)
			return err
		},
	}
}
