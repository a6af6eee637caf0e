package main

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func connectionsCommand(a *admin) *cobra.Command {
	var asJSON bool
	var find string
	var count int
	c := &cobra.Command{
		Use: "connections", Short: "Who is connected to a node: from where, as whom, and with which program", Args: cobra.NoArgs,
		Long: "Lists the connections of clients to the node at --address, the oldest first. WAITING are requests without an answer: long polls, mostly.",
		RunE: func(c *cobra.Command, _ []string) error {
			var all []server.Client
			// one more than wanted, to see that there are more
			if err := a.ask(c.Context(), http.MethodGet, "/admin/connections", url.Values{"find": {find}, "count": {strconv.Itoa(count + 1)}}, &all); err != nil {
				return err
			}
			p := cli.NewPrinter(c, choose(asJSON, "json", "text"))
			if len(all) > count {
				all = all[:count]
				p.Note("these are the first %d: --find names others, --count up to 9999", count)
			}
			return p.Rows(all)
		},
	}
	c.Flags().StringVar(&find, "find", "", "only those with this text in the address, the user, the id or the software of the client")
	c.Flags().IntVar(&count, "count", 999, "how many at most, up to 9999")
	forPrograms(c, &asJSON)
	return c
}
