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

// ProcessorTime returns how long a process has used processors since it began.
func ProcessorTime(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	_, behind, _ := strings.Cut(string(stat), ") ") // the name before may hold anything
	fields, all := strings.Fields(behind), 0
	for _, i := range []int{11, 12} { // utime, stime: fields 14 and 15, counted from behind the name
		ticks, err := strconv.Atoi(fields[i])
		if err != nil {
			return 0, err
		}
		all += ticks
	}
	return time.Duration(all) * time.Second / clockTicks, nil
}

// restLook is how long a look at processes takes: many ticks.
const restLook = 100 * time.Millisecond

// rest tells which of the processes is busy, if one is.
func rest(cpuTime func(pid int) (time.Duration, error), pids ...int) error {
	begin, before := time.Now(), make(map[int]time.Duration)
	for _, pid := range pids {
		if used, err := cpuTime(pid); err == nil { // not every system tells
			before[pid] = used
		}
	}
	if len(before) == 0 {
		return nil
	}
	<-time.After(restLook)
	for pid, was := range before {
		used, err := cpuTime(pid)
		if took := time.Since(begin); err == nil && 2*(used-was) > took {
			return fmt.Errorf("process %d used a processor for %v of %v", pid, used-was, took)
		}
	}
	return nil
}

// rested sees that for once no node is busy: without clients there is little to do. What goes round
// in a loop is never done, and takes the processor from everybody else. On a machine that is busy
// itself such a node may look as if it rested; one that rests never looks busy for long.
func (c *Cluster) rested(context.Context) error {
	var pids []int
	for _, n := range c.Running() {
		pids = append(pids, n.Pid())
	}
	return rest(ProcessorTime, pids...)
}
