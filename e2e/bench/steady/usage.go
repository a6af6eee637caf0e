package steady

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Usage is a process's resource use. CPU, Read and Written cover one window, or the process
// lifetime when returned by readUsage. Memory values are instantaneous.
type Usage struct {
	CPU       float64 `json:"cpu_seconds"`   // user and system
	Read      int64   `json:"read_bytes"`    // excludes page cache hits
	Written   int64   `json:"written_bytes"` // includes pages dirtied through mmap
	Anonymous int64   `json:"anonymous_bytes"`
	Resident  int64   `json:"resident_bytes"` // includes mapped files
	// JIT is the part of CPU that a JVM spent compiling, in seconds. readUsage does not set it;
	// see readJITSeconds.
	JIT float64 `json:"jit_seconds,omitempty"`
}

// readUsage reads a process's resource use from /proc.
func readUsage(pid int) (u Usage, err error) {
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

// readPeakResident returns the highest resident memory of a process since it started, in bytes.
func readPeakResident(pid int) (int64, error) {
	kib, err := procNumber(pid, "status", "VmHWM:")
	return kib << 10, err
}

// readJITSeconds returns the CPU time of a process's running HotSpot compiler threads, or 0 if it
// has none.
func readJITSeconds(pid int) (seconds float64) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, path := range threads {
		stat, _ := os.ReadFile(path) // empty if the thread exited
		seconds += parseJITSeconds(string(stat))
	}
	return seconds
}

// compilerStat matches a compiler thread's stat file and captures utime and stime.
// See proc_pid_stat(5).
var compilerStat = regexp.MustCompile(`^\d+ \(C[12] CompilerThre\)(?: \S+){11} (\d+) (\d+)`)

func parseJITSeconds(stat string) float64 {
	const ticksPerSecond = 100
	m := compilerStat.FindStringSubmatch(stat)
	if m == nil {
		return 0
	}

	user, _ := strconv.ParseFloat(m[1], 64) // the pattern matches only digits
	system, _ := strconv.ParseFloat(m[2], 64)
	return (user + system) / ticksPerSecond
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
	u.JIT = max(0, u.JIT-before.JIT) // idle compiler threads can exit
	u.Read -= before.Read
	u.Written -= before.Written
	return u
}
