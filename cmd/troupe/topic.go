package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/troupe-mq/troupe/actors/node"
)

// withReplicas gives the client's topic commands what Kafka's protocol has no words for, and only a
// node's admin endpoint tells: read-only replicas, and how far each replica is behind.
func withReplicas(topic *cobra.Command) *cobra.Command {
	a := &adminClient{}
	a.addFlags(topic)
	topic.Long = `Lists, makes, changes and deletes topics.

Read-only replicas hold the log and serve consumers in their rack. They never vote and never delay a write. They are asked for at a
node's admin endpoint (--address): alter --read-replicas, promote, and describe --replicas, which shows how far each replica is.`
	for _, c := range topic.Commands() {
		switch c.Name() {
		case "describe":
			c.Flags().Bool("replicas", false, "every replica, readers among them, and how far it is behind, by a node's --address")
			orByNode(c, describeTopicCommand(a), "replicas", "json", "address")
		case "alter":
			orByNode(c, alterTopicCommand(a), "read-replicas", "address")
		}
	}
	topic.AddCommand(promoteCommand(a))
	return topic
}

// orByNode has a command answered as node does it if one of some flags is given. Flags that node
// does not know are refused then: who says --dry-run wants nothing changed.
func orByNode(c, node *cobra.Command, flags ...string) {
	byClient := c.RunE
	c.Flags().AddFlagSet(node.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		if !slices.ContainsFunc(flags, c.Flags().Changed) {
			return byClient(c, args)
		}
		if alone := foreign(c, node.Flags()); alone != "" {
			return fmt.Errorf("--%s cannot be given with %s", alone, given(c, flags))
		}
		if err := node.Args(c, args); err != nil {
			return err
		}
		return node.RunE(c, args)
	}
}

// foreign is a flag of a command's own that was given and is not among some others, if there is
// one. How the answer is written is for all to say.
func foreign(c *cobra.Command, known *pflag.FlagSet) (name string) {
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && known.Lookup(f.Name) == nil && f.Name != "replicas" && f.Name != "format" {
			name = f.Name
		}
	})
	return name
}

// given names those of some flags that were given.
func given(c *cobra.Command, flags []string) string {
	var all []string
	for _, name := range flags {
		if c.Flags().Changed(name) {
			all = append(all, "--"+name)
		}
	}
	return strings.Join(all, " and ")
}

func describeTopicCommand(a *adminClient) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "describe TOPIC", Short: "Every replica of a topic, readers among them, and how far it is behind", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var raw json.RawMessage
			if err := a.requestJSON(c.Context(), http.MethodGet, "/admin/topic", url.Values{"topic": {args[0]}}, &raw); err != nil {
				return err
			}
			if f := c.Flag("format"); asJSON || f != nil && f.Value.String() == "json" {
				fmt.Fprintln(c.OutOrStdout(), string(raw))
				return nil
			}
			var all []node.ReplicaStatus
			if err := json.Unmarshal(raw, &all); err != nil {
				return runtimeError{err}
			}
			w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
			fmt.Fprintln(w, "PARTITION\tNODE\tROLE\tUP\tIN SYNC\tLAG\tBEHIND")
			for _, r := range all {
				fmt.Fprintf(w, "%d\t%d\t%s%s\t%s\t%s\t%s\t%d ms\n", r.Partition, r.Node, r.Role, ifElse(r.Pending, " (coming)", ""), ifElse(r.Up, "yes", "NO"),
					ifElse(r.InSync, "yes", "NO"), ifElse(r.Lag < 0, "unknown", strconv.FormatInt(r.Lag, 10)), r.BehindMS)
			}
			return w.Flush()
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "--replicas for programs")
	return c
}

func alterTopicCommand(a *adminClient) *cobra.Command {
	readers := -1
	c := &cobra.Command{
		Use: "alter TOPIC --read-replicas N", Short: "Give every partition of a topic N read-only replicas", Args: cobra.ExactArgs(1),
		Example: "  troupe topic alter orders --read-replicas 2",
		RunE: func(c *cobra.Command, args []string) error {
			if readers < 0 {
				return errors.New("say how many: --read-replicas 0 takes them away")
			}
			q := url.Values{"topic": {args[0]}, "count": {strconv.Itoa(readers)}}
			if err := a.requestJSON(c.Context(), http.MethodPost, "/admin/read-replicas", q, &struct{}{}); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "every partition of %s gets %d read-only replicas; troupe topic describe %s shows how far they are\n", args[0], readers, args[0])
			return nil
		},
	}
	c.Flags().IntVar(&readers, "read-replicas", -1, "read-only replicas of each partition")
	return c
}

func promoteCommand(a *adminClient) *cobra.Command {
	return &cobra.Command{
		Use: "promote TOPIC PARTITION NODE", Short: "Have a read-only replica vote, besides those that do", Args: cobra.ExactArgs(3),
		RunE: func(c *cobra.Command, args []string) error {
			q := url.Values{"topic": {args[0]}, "partition": {args[1]}, "node": {args[2]}}
			if err := a.requestJSON(c.Context(), http.MethodPost, "/admin/promote", q, &struct{}{}); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "the replica of %s-%s on node %s votes once it has the whole log\n", args[0], args[1], args[2])
			return nil
		},
	}
}
