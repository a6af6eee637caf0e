package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// processAttributes ties a node's lifetime to the test process and isolates it from the terminal's
// Ctrl-C.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// checkThreadsStopped returns an error if any thread can still run. A thread in uninterruptible
// sleep (D) counts as stopped, because it stops before leaving the kernel.
func checkThreadsStopped(pid int) error {
	// fails only for a bad pattern
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, t := range threads {
		b, err := os.ReadFile(t)
		if err != nil {
			continue // thread exited
		}

		// The state follows the command name, which is in parentheses.
		_, after, ok := bytes.Cut(b, []byte(") "))
		if ok && len(after) > 0 && !strings.ContainsRune("TtDZX", rune(after[0])) {
			return fmt.Errorf("%s is in state %c", filepath.Dir(t), after[0])
		}
	}
	return nil
}
