package storagecmd

import (
	"fmt"
	"io"

	"github.com/troupe-mq/troupe/actors/broker/startup"
)

// UnmarkClone lets a node start on a data directory that was rejected as a clone.
func UnmarkClone(dir string, out io.Writer) error {
	if !startup.RejectedClone.IsSet(dir) {
		return fmt.Errorf("%s is not marked as a clone, or cannot be read: check --dir", dir)
	}
	if err := startup.RejectedClone.Clear(dir); err != nil {
		return fmt.Errorf("remove the clone mark: %w", err)
	}

	fmt.Fprintf(out, "Removed the clone mark from %s. It returns if the other process is still running.\n", dir)
	return nil
}
