package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"

	"github.com/troupe-mq/troupe/actors/node/health"
)

// RunAdminCommand runs a troupe subcommand against the node, on its machine, and returns the
// output. A nonzero exit code produces an error that includes the output.
func (n *Node) RunAdminCommand(ctx context.Context, args ...string) (string, error) {
	bin, err := Binary()
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, bin, append(args, "--address="+address(n.Ports.Metrics))...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := n.launch(cmd); err != nil {
		return "", err
	}
	if err := cmd.Wait(); err != nil {
		return out.String(), fmt.Errorf("node %d: troupe %s: %w: %s",
			n.ID, strings.Join(args, " "), err, strings.TrimSpace(out.String()))
	}
	return out.String(), nil
}

// Health returns the cluster health reported by /admin/status.
func (n *Node) Health(ctx context.Context) (h health.Cluster, err error) {
	body, err := n.Get(ctx, "/admin/status")
	if err != nil {
		return h, err
	}
	if err := json.Unmarshal(body, &h); err != nil {
		return h, fmt.Errorf("node %d: decode /admin/status response %.100q: %w", n.ID, body, err)
	}
	return h, nil
}
