package measure

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Usage is a process's resource use. CPU, Read and Written cover one run in a Sample, and the process
// lifetime when returned by ReadUsage. Memory values are instantaneous.
type Usage struct {
	CPU       float64 `json:"cpu_seconds"`   // user and system
	Read      int64   `json:"read_bytes"`    // excludes page cache hits
	Written   int64   `json:"written_bytes"` // includes pages dirtied through mmap
	Anonymous int64   `json:"anonymous_bytes"`
	Resident  int64   `json:"resident_bytes"` // includes mapped files
}

// ReadUsage reads a process's resource use from /proc.
func ReadUsage(pid int) (u Usage, err error) {
	used, err := cluster.CPUTime(pid)
	if err != nil {
		return u, err
	}
	u.CPU = used.Seconds()
	if u.Read, err = procNumber(pid, "io", "read_bytes:"); err != nil {
		return u, err
	}
	if u.Written, err = procNumber(pid, "io", "write_bytes:"); err != nil {
		return u, err
	}
	for name, field := range map[string]*int64{"RssAnon:": &u.Anonymous, "VmRSS:": &u.Resident} {
		kib, err := procNumber(pid, "status", name)
		if err != nil {
			return u, err
		}
		*field = kib << 10
	}
	return u, nil
}

// procNumber parses the number after name in /proc/pid/file.
func procNumber(pid int, file, name string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			return strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
		}
	}
	return 0, fmt.Errorf("/proc/%d/%s has no %s", pid, file, name)
}

// Since returns u with the CPU and I/O counters relative to before.
func (u Usage) Since(before Usage) Usage {
	u.CPU -= before.CPU
	u.Read -= before.Read
	u.Written -= before.Written
	return u
}
