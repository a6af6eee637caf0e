package main

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestConnectionsCoverAllNodesOrFail(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	c := startAuditedCluster(t, "p", 3, t.TempDir(), "")
	for i := range c.running {
		seed := c.client(i, kgo.ClientID("billing")).SeedBrokers()[0]
		if _, err := seed.Request(t.Context(), kmsg.NewPtrApiVersionsRequest()); err != nil {
			t.Fatal(err)
		}
	}
	list := func() (nodes []int32, output string, code int) {
		output, code = runWithOutput(strings.Fields("cluster connections --profile p --filter billing --json")...)
		var rows []struct{ Node int32 }
		if err := json.NewDecoder(strings.NewReader(output)).Decode(&rows); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		for _, r := range rows {
			nodes = append(nodes, r.Node)
		}
		return nodes, output, code
	}

	polltest.Eventually(t, "all nodes are listed", func(context.Context) error {
		if nodes, output, code := list(); code != 0 || !slices.Equal(nodes, []int32{1, 2, 3}) {
			return fmt.Errorf("exit code %d: %s", code, output)
		}
		return nil
	})

	c.killLast()
	nodes, output, code := list()
	if code != exitFailure || !slices.Equal(nodes, []int32{1, 2}) || !strings.Contains(output, "nodes [3]") {
		t.Errorf("got exit code %d and %s, want two connections and an error that names node 3", code, output)
	}
}

func TestConnectionsOfOlderNodeAreMarkedIncomplete(t *testing.T) {
	address := serveRoutes(t, map[string]any{"/admin/connections": []map[string]string{{"client_id": "billing"}}})
	output, code := runWithOutput("cluster", "connections", "--address", address)
	if code != exitFailure || !strings.Contains(output, "billing") || !strings.Contains(output, "lists only its own") {
		t.Errorf("got exit code %d and %q, want the node's connection and an error", code, output)
	}
}
