package measure

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
)

// Machine is where it was measured.
type Machine struct {
	CPU        string `json:"cpu"`
	Cores      int    `json:"cores"`
	Memory     string `json:"memory"`
	Kernel     string `json:"kernel"`
	FileSystem string `json:"file_system"` // of the nodes' data
	Load       string `json:"load"`        // averages when it began: who else was at work
}

// ThisMachine is the machine that this process runs on, and the disk that dir is on.
func ThisMachine(dir string) Machine {
	return Machine{
		CPU: LineOf("/proc/cpuinfo", "model name"), Cores: runtime.NumCPU(), Memory: LineOf("/proc/meminfo", "MemTotal"),
		Kernel: LineOf("/proc/sys/kernel/osrelease", ""), FileSystem: fileSystem(dir), Load: LineOf("/proc/loadavg", ""),
	}
}

// LineOf returns the first line of a file that begins with a name, without it; empty where there is
// none.
func LineOf(path, name string) string {
	text, _ := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			return strings.TrimSpace(strings.TrimLeft(rest, " \t:"))
		}
	}
	return ""
}

// Ticks are the time of all processors since the machine started, and what of it was stolen: the
// host of a virtual machine gave it to others though there was work here.
type Ticks struct {
	all, idle, stolen int64
	at                time.Time
}

// tick is the unit of /proc/stat (USER_HZ).
const tick = 10 * time.Millisecond

// muchStolen is the share of stolen time from which on a run says so.
const muchStolen = 0.05

// ReadTicks asks /proc; they are zero where there is none.
func ReadTicks() (t Ticks) {
	// columns; those behind steal count time of the first ones again, see proc_stat(5)
	const idle, iowait, steal = 3, 4, 7
	t.at = time.Now()
	fields := strings.Fields(LineOf("/proc/stat", "cpu "))
	for i, field := range fields[:min(steal+1, len(fields))] {
		t.stolen, _ = strconv.ParseInt(field, 10, 64)
		if t.all += t.stolen; i == idle || i == iowait {
			t.idle += t.stolen
		}
	}
	return t
}

// StolenSince is the share of the time since then that was stolen, 0 to 1.
func (t Ticks) StolenSince(before Ticks) float64 {
	return float64(t.stolen-before.stolen) / float64(max(t.all-before.all, 1))
}

// IdleSince is the share of the time since then in which processors had nothing to do, 0 to 1.
// It goes by the clock: the kernel only samples the other kinds of time, and an even rate of work
// can fall between the samples.
func (t Ticks) IdleSince(before Ticks) float64 {
	return float64(time.Duration(t.idle-before.idle)*tick) / float64(t.at.Sub(before.at)) / float64(runtime.NumCPU())
}

// fileSystem returns the type of the file system that holds a directory: that of the longest mount
// point above it.
func fileSystem(dir string) (kind string) {
	mounts, _ := os.ReadFile("/proc/self/mounts")
	best := ""
	for line := range strings.Lines(string(mounts)) {
		f := strings.Fields(line)
		if len(f) < 3 || len(f[1]) < len(best) || !strings.HasPrefix(dir+"/", strings.TrimSuffix(f[1], "/")+"/") {
			continue
		}
		best, kind = f[1], f[2]
	}
	return kind
}

// Versions are of what was measured and of what measured it.
type Versions struct {
	Troupe string `json:"troupe"`
	Go     string `json:"go"`
	Client string `json:"client"`
}

// VersionsOf reads them from the binaries: the server says which commit it was built from, and
// whether something was changed since.
func VersionsOf(binary string) (v Versions, err error) {
	b, err := buildinfo.ReadFile(binary)
	if err != nil {
		return v, fmt.Errorf("--binary: %w", err)
	}
	v.Go, v.Troupe = b.GoVersion, b.Main.Version
	for _, s := range b.Settings {
		switch {
		case s.Key == "vcs.revision":
			v.Troupe = s.Value[:min(12, len(s.Value))]
		case s.Key == "vcs.modified" && s.Value == "true":
			v.Troupe += " and changes"
		}
	}
	if me, ok := debug.ReadBuildInfo(); ok {
		for _, d := range me.Deps {
			if d.Path == "github.com/twmb/franz-go" {
				v.Client = "franz-go " + d.Version
			}
		}
	}
	return v, nil
}
