package cluster

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// clockTicks is the unit of /proc's CPU times: USER_HZ, 100 a second on every architecture that Go
// runs on.
const clockTicks = 100

// CPUTime returns the total user and system CPU time of a process.
func CPUTime(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}

	_, suffix, _ := strings.Cut(string(stat), ") ") // skip the command name, which may contain spaces
	fields := strings.Fields(suffix)

	total := 0
	for _, i := range []int{11, 12} { // utime and stime (fields 14 and 15), indexed after the name
		ticks, err := strconv.Atoi(fields[i])
		if err != nil {
			return 0, err
		}
		total += ticks
	}
	return time.Duration(total) * time.Second / clockTicks, nil
}

// cpuSampleWindow spans several clock ticks.
const cpuSampleWindow = 100 * time.Millisecond

// checkProcessesIdle returns an error if a process uses more than half a CPU during the sample
// window.
func checkProcessesIdle(cpuTime func(pid int) (time.Duration, error), pids ...int) error {
	begin := time.Now()
	before := make(map[int]time.Duration)
	for _, pid := range pids {
		if used, err := cpuTime(pid); err == nil { // unsupported on some platforms
			before[pid] = used
		}
	}
	if len(before) == 0 {
		return nil
	}

	time.Sleep(cpuSampleWindow) //nolint:forbidigo // sampling window
	for pid, previous := range before {
		used, err := cpuTime(pid)
		elapsed := time.Since(begin)
		busy := 2*(used-previous) > elapsed
		if err == nil && busy {
			return fmt.Errorf("process %d used %v of CPU time in %v", pid, used-previous, elapsed)
		}
	}
	return nil
}

// checkIdle detects busy loops by sampling the CPU usage of all nodes. A loaded host can hide a
// busy loop, but an idle node never appears busy for long.
func (c *Cluster) checkIdle(context.Context) error {
	var pids []int
	for _, n := range c.Running() {
		pids = append(pids, n.Pid())
	}
	return checkProcessesIdle(CPUTime, pids...)
}
