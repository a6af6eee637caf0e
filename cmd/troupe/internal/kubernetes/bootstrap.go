package kubernetes

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
)

// ClaimBootstrap records the initial members' disks in the named ConfigMap. It is atomic and
// idempotent, and fails if the ConfigMap records other disks.
//
// Each value has its own field manager, so the API server rejects a change as a conflict. Unlike a
// POST, a server-side apply can be authorized for a single name. The ConfigMap has no labels or
// owner, so that deployment tools do not prune it.
func (c *Client) ClaimBootstrap(ctx context.Context, name, disks string) error {
	path := fmt.Sprintf("/configmaps/%s?fieldManager=troupe-%x", name, sha256.Sum256([]byte(disks)))
	const object = `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": %q}, "data": {"disks": %q}}`
	_, err := c.request(ctx, http.MethodPatch, path, fmt.Appendf(nil, object, name, disks))
	if errors.Is(err, errConflict) {
		return fmt.Errorf("this release has already formed a cluster on other volumes: restore them, or raise "+
			"replicas to include the surviving brokers; to start again without data, delete all volume claims "+
			"of the release and run kubectl delete configmap %s", name)
	}
	if err != nil {
		return fmt.Errorf("write ConfigMap %s: %w", name, err)
	}
	return nil
}
