// Package commands assembles the client commands from the cli subpackages.
package commands

import (
	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/apply"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/brokers"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/explain"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/registry"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/security"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/topics"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/txn"
)

// All returns the top-level client commands. status may be nil.
func All(version string, status explain.StatusSource) []*cobra.Command {
	t := &cli.Tool{Version: version}
	all := []*cobra.Command{
		topics.TopicCommand(t), records.ProduceCommand(t), records.ConsumeCommand(t), groups.Command(t),
		topics.ConfigCommand(t), brokers.Command(t), txn.Command(t), security.ACLCommand(t), security.UserCommand(t),
		security.TokenCommand(t), security.QuotaCommand(t), explain.TopCommand(t),
		explain.Command(t, status), apply.Command(t),
	}
	for _, c := range all {
		t.AddFlags(c)
	}
	return append(all, registry.Command(t), t.ProfileCommand())
}
