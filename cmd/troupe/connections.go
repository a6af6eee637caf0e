package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// nodeConnectionsPath lists the connections of only the node that receives the request.
const nodeConnectionsPath = "/admin/connections"

func connectionsCommand(a *adminClient) *cobra.Command {
	var asJSON bool
	var filter string
	var count int
	c := &cobra.Command{
		Use:   "connections",
		Short: "List the client connections of all nodes with their address, user, software and mechanism",
		Args:  cobra.NoArgs,
		Long: "List the client connections of all nodes, oldest first. In-flight requests are usually long polls. " +
			"If a node does not respond, the command lists the other connections and exits with 1.",
		RunE: func(c *cobra.Command, _ []string) error {
			p := cli.NewPrinter(c, ifElse(asJSON, "json", "text"))

			// Request one extra connection to detect truncation.
			q := url.Values{"filter": {filter}, "count": {strconv.Itoa(count + 1)}}
			var list adminapi.ConnectionList
			err := a.requestJSON(c.Context(), http.MethodGet, "/admin/connections/all", q, &list)
			isOlderNode := errors.As(err, new(notFoundError))
			if isOlderNode {
				err = a.requestJSON(c.Context(), http.MethodGet, nodeConnectionsPath, q, &list.Connections)
			}
			if err != nil {
				return err
			}

			all := list.Connections
			if len(all) > count {
				all = all[:count]
				p.Notef("showing the first %d connections; use --filter or increase --count (maximum 9999)", count)
			}
			if err := p.PrintRows(all); err != nil {
				return err
			}

			if isOlderNode {
				return runtimeError{fmt.Errorf("the list may be incomplete: the node at %s has an older version, and "+
					"lists only its own connections; try the --address of each other node", a.redactedURL())}
			}
			if len(list.MissingNodes) == 0 {
				return nil
			}
			return runtimeError{fmt.Errorf("the list may be incomplete: it lacks the connections of the nodes %v, which "+
				"did not respond or have an older version; try the --address of each", list.MissingNodes)}
		},
	}

	c.Flags().StringVar(&filter, "filter", "",
		"show only connections whose address, user, client ID, software or mechanism contains this text")
	c.Flags().IntVar(&count, "count", 999, "maximum number of connections to list, up to 9999")
	addFormatFlags(c, &asJSON)
	return c
}
