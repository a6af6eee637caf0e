package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
)

// resolveCommandAlias returns the command line for an alias in suggest.CommandAliases, or nil.
// args follow parent on the command line, and end with the words that name no subcommand of it.
func resolveCommandAlias(parent *cobra.Command, args, words []string) []string {
	path := slices.Concat(strings.Fields(parent.CommandPath())[1:], words)
	leadingFlags := args[:len(args)-len(words)]

	// The longest alias wins, and the remaining words become its arguments.
	for n := len(path); n > 0; n-- {
		if target, ok := suggest.CommandAliases[strings.Join(path[:n], " ")]; ok {
			return slices.Concat(strings.Fields(target), leadingFlags, path[n:])
		}
	}
	return nil
}
