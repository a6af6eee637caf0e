package measure

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ColdConsume kills all nodes, drops the page cache, restarts the nodes and runs Consume.
func ColdConsume(ctx context.Context, b *Bench) (*Sample, error) {
	for _, n := range b.Cluster.Nodes {
		n.Kill()
	}
	if err := DropPageCache(); err != nil {
		return nil, err
	}
	for _, n := range b.Cluster.Nodes {
		n.Start()
	}
	b.Cluster.WaitReady()
	b.Cluster.WaitInSync(b.Dataset.Topic)
	return Consume(ctx, b)
}

// DropPageCache syncs and empties the kernel page cache. It requires root.
func DropPageCache() error {
	unix.Sync()
	if err := os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0); err != nil {
		return fmt.Errorf("drop page cache (requires root): %w", err)
	}
	return nil
}
