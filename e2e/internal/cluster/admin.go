package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// RunAdminCommand runs a troupe subcommand against the node, on its machine, and returns the
// output. A nonzero exit code produces an error that includes the output.
func (n *Node) RunAdminCommand(ctx context.Context, args ...string) (string, error) {
	bin, err := Binary()
	if err != nil {
		return "", fmt.Errorf("node %d: find the binary for troupe %v: %w", n.ID, args, err)
	}

	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, bin, append(args, "--address="+address(n.Ports.Metrics))...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := n.launch(cmd); err != nil {
		return "", fmt.Errorf("node %d: start troupe %v: %w", n.ID, args, err)
	}

	if err := cmd.Wait(); err != nil {
		return out.String(), fmt.Errorf("node %d: troupe %s: %w: %s",
			n.ID, strings.Join(args, " "), err, strings.TrimSpace(out.String()))
	}
	return out.String(), nil
}

// CheckUpgrade runs the node's next command line with --check-upgrade, while its process continues.
// Call UseBinary first.
func (n *Node) CheckUpgrade() error {
	cmd, err := n.c.flavor.Command(n.c, n)
	if err != nil {
		return err
	}

	cmd.Args = slices.Concat(cmd.Args, n.extraArgs, []string{"--check-upgrade"})
	cmd.Env = n.environment()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("node %d: troupe server --check-upgrade: %w: %s", n.ID, err, out)
	}
	return nil
}

// Health returns the cluster health reported by /admin/status.
func (n *Node) Health(ctx context.Context) (adminapi.ClusterStatus, error) {
	return getJSON[adminapi.ClusterStatus](ctx, n, "/admin/status")
}

// Status returns the node status reported by /admin/node.
func (n *Node) Status(ctx context.Context) (adminapi.NodeStatus, error) {
	return getJSON[adminapi.NodeStatus](ctx, n, "/admin/node")
}

// Moves returns the reassignments and node loads reported by /admin/moves.
func (n *Node) Moves(ctx context.Context) (adminapi.Moves, error) {
	return getJSON[adminapi.Moves](ctx, n, "/admin/moves")
}

// Progress returns the applied indexes reported by /debug/progress.
func (n *Node) Progress(ctx context.Context) (adminapi.Progress, error) {
	return getJSON[adminapi.Progress](ctx, n, "/debug/progress")
}

func getJSON[T any](ctx context.Context, n *Node, path string) (v T, err error) {
	body, err := n.Get(ctx, path)
	if err != nil {
		return v, err
	}
	if err := json.Unmarshal(body, &v); err != nil {
		return v, fmt.Errorf("node %d: decode %s response %.100q: %w", n.ID, path, body, err)
	}
	return v, nil
}
