package compare

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// withMemoryLimit runs each node in a cgroup limited to mib MiB, including page cache, and
// configures the node to use half of it. It requires root.
func withMemoryLimit(mib int) Setup {
	return func(_ *measure.Host, c *cluster.Cluster) error {
		for _, n := range c.Nodes {
			group, err := createMemoryCgroup(fmt.Sprintf("troupe-bench-%d-%d", os.Getpid(), n.ID), mib)
			if err != nil {
				return fmt.Errorf("create cgroup with a %d MiB limit (requires root): %w", mib, err)
			}
			n.AddCleanup(func() { os.Remove(group) })
			if !isKafka(c) {
				n.Args(fmt.Sprintf("--memory=%dMiB", mib/2))
			}
			n.SetStartFunc(func(cmd *exec.Cmd) error {
				cmd.Env = append(cmd.Env, fmt.Sprintf("_JAVA_OPTIONS=-Xms%[1]dm -Xmx%[1]dm", mib/2))
				if err := cmd.Start(); err != nil {
					return err
				}
				return os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(cmd.Process.Pid)), 0)
			})
		}
		return nil
	}
}

// createMemoryCgroup creates a memory-limited cgroup, preferring cgroup v1, and returns its
// directory.
func createMemoryCgroup(name string, mib int) (dir string, err error) {
	root, file := "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
	if _, err := os.Stat(root); err != nil {
		root, file = "/sys/fs/cgroup", "memory.max"
	}
	dir = filepath.Join(root, name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(mib<<20)), 0); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}
