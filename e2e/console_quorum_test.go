package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The former leader survives, so the node without a replica retains its announcement.
func TestConsoleShowsNoLeaderAfterQuorumLoss(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopicAt("pair", []int32{1, 2})

	leaderlessTexts := map[string]string{"/console/topics": "1 leaderless", "/console/topics/pair": `bad">none<`}
	awaitPages := func(leaderless bool) {
		t.Helper()
		for path, text := range leaderlessTexts {
			polltest.Eventually(t, path+" agrees with the status", func(ctx context.Context) error {
				page, err := c.Node(3).Get(ctx, path)
				if err == nil && strings.Contains(string(page), text) != leaderless {
					return fmt.Errorf("want leaderless = %t, got %s", leaderless, page)
				}
				return err
			})
		}
	}
	awaitPages(false)

	c.Node(2).Kill()
	awaitPages(true)

	c.Node(2).Restart()
	awaitPages(false)
}
