// Package docgen generates a JSON command tree and man pages for the CLI.
package docgen
