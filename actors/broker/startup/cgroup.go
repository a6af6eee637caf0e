package startup

import (
	"math"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// MachineMemory returns the memory available to this process in bytes, or 0 if unknown. It is the
// minimum of the physical memory and all cgroup limits, such as a container limit or systemd's
// MemoryMax and MemoryHigh.
//
// The automemlimit library (v1.0.2) cannot replace this code because it ignores memory.high. The
// kernel throttles a process above that limit, so the memory budget must respect it.
func MachineMemory() int64 { return machineMemory("/") }

// machineMemory implements MachineMemory. root is "/" except in tests.
func machineMemory(root string) int64 {
	minBytes := totalMemory(filepath.Join(root, "proc/meminfo"))
	for _, file := range limitFiles(root) {
		if n, ok := readLimit(file); ok && (minBytes == 0 || n < minBytes) {
			minBytes = n
		}
	}
	return minBytes
}

func totalMemory(meminfo string) int64 {
	text, _ := os.ReadFile(meminfo)
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "MemTotal:" {
			kib, _ := strconv.ParseInt(f[1], 10, 64)
			return kib << 10
		}
	}
	return 0
}

// limitFiles returns the candidate memory limit files of the process's cgroups and their ancestors,
// whose limits also apply. It always includes the hierarchy root, which in a container is the
// container's cgroup regardless of the path in /proc/self/cgroup.
func limitFiles(root string) (files []string) {
	text, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	for line := range strings.Lines(string(text) + "\n0::/\n0:memory:/\n") {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 {
			continue
		}
		mount, names := "sys/fs/cgroup", []string{"memory.max", "memory.high"} // version 2
		switch {
		case listContains(parts[1], "memory"):
			mount, names = "sys/fs/cgroup/memory", []string{"memory.limit_in_bytes"} // version 1
		case parts[1] != "":
			continue
		}
		for group := path.Clean("/" + parts[2]); ; group = path.Dir(group) {
			for _, name := range names {
				files = append(files, filepath.Join(root, mount, group, name))
			}
			if group == "/" {
				break
			}
		}
	}
	return files
}

func listContains(list, word string) bool {
	for w := range strings.SplitSeq(list, ",") {
		if w == word {
			return true
		}
	}
	return false
}

// noLimit is the threshold at which a limit is treated as unlimited. cgroup v1 reports an unlimited
// group as MaxInt64 rounded down to the page size.
const noLimit = math.MaxInt64 >> 13

// readLimit reads a memory limit in bytes. It returns false if the file is unreadable or sets no
// limit.
func readLimit(file string) (int64, bool) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n, err == nil && n > 0 && n < noLimit
}
