package measure

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// startProfiles collects and saves a CPU profile from every node during a run. The channel receives
// the combined error when all have finished.
func (b *Bench) startProfiles(ctx context.Context, title string) <-chan error {
	all := make(chan error, 1)
	name := strings.NewReplacer(" ", "-", ",", "", "/", "-per-").Replace(title)
	each := make(chan error, len(b.Cluster.Nodes))
	path := fmt.Sprintf("/debug/pprof/profile?seconds=%d", max(int(b.Duration.Seconds())-1, 1))
	for _, n := range b.Cluster.Nodes {
		go func() {
			body, err := getDebugEndpoint(ctx, n, path)
			if err == nil {
				err = errors.Join(os.MkdirAll(b.Profile, 0o755),
					os.WriteFile(filepath.Join(b.Profile, fmt.Sprintf("%s-node%d.pprof", name, n.ID)), body, 0o644))
			}
			each <- err
		}()
	}
	go func() {
		var errs []error
		for range b.Cluster.Nodes {
			errs = append(errs, <-each)
		}
		all <- errors.Join(errs...)
	}()
	return all
}
