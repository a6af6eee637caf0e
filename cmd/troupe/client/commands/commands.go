// Package commands puts together what the rooms of a client have: the commands of all nouns.
package commands

import (
	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/client"
	"github.com/troupe-mq/troupe/cmd/troupe/client/brokers"
	"github.com/troupe-mq/troupe/cmd/troupe/client/explain"
	"github.com/troupe-mq/troupe/cmd/troupe/client/groups"
	"github.com/troupe-mq/troupe/cmd/troupe/client/records"
	"github.com/troupe-mq/troupe/cmd/troupe/client/registry"
	"github.com/troupe-mq/troupe/cmd/troupe/client/rights"
	"github.com/troupe-mq/troupe/cmd/troupe/client/topics"
	"github.com/troupe-mq/troupe/cmd/troupe/client/txn"
)

// All are the commands of a client, one for each noun.
func All(version string) []*cobra.Command {
	t := &client.Tool{Version: version}
	all := []*cobra.Command{
		topics.Topic(t), records.Produce(t), records.Consume(t), groups.Command(t), topics.Config(t), brokers.Command(t), txn.Command(t), rights.ACL(t), rights.User(t), rights.Token(t), rights.Quota(t), explain.Top(t), explain.Command(t),
	}
	for _, c := range all {
		t.Flags(c)
	}
	return append(all, registry.Command(t), t.Profiles())
}
