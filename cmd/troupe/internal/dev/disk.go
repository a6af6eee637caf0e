package dev

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// checkDiskSpace returns an error if a node rejects writes for lack of space. Such a node passes
// /readyz, because it still serves reads.
func (c *cluster) checkDiskSpace(nodes []Node) error {
	for _, n := range nodes {
		var status adminapi.NodeStatus
		err := queryAdminAPI(c.context, n, "/admin/node", &status)
		if err != nil {
			c.out.print(fmt.Sprintf("cannot check the free disk space of node %d: %v\n", n.ID, err))
		} else if status.DiskState != diskspace.OK.String() {
			return fmt.Errorf("node %d rejects writes, because %s has only %d MiB of free disk space: free more "+
				"space, select another disk with --data, or lower the reserve with --set disk.free.min.bytes=BYTES",
				n.ID, n.Dir, status.DiskFreeBytes>>20)
		}
	}
	return nil
}

// queryAdminAPI decodes a ready node's response to a GET request into result. It uses the local
// token, which works in every security mode.
func queryAdminAPI(ctx context.Context, n Node, path string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()

	token, err := os.ReadFile(filepath.Join(n.Dir, httpauth.LocalTokenFile))
	if err != nil {
		return err
	}

	resp, err := n.request(ctx, http.MethodGet, path, strings.TrimSpace(string(token)))
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", resp.Request.URL, resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(result)
}
