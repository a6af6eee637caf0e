package docgen

import (
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// ManCommand returns the command that generates man pages.
func ManCommand(version string) *cobra.Command {
	return &cobra.Command{
		Use: "man DIR", Short: "Generate man pages for all commands in a directory", Args: cobra.ExactArgs(1),
		Example: "  troupe man /usr/local/share/man/man1",
		RunE: func(c *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			all := c.Root()
			all.DisableAutoGenTag = true
			return doc.GenManTree(all, &doc.GenManHeader{Section: "1", Source: "troupe " + version}, args[0])
		},
	}
}
