package redrive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/storage/panics"
)

// Jobs runs a limited number of redrives in the background, at most one per group. The zero value
// is ready to use, and all methods are safe for concurrent use.
type Jobs struct {
	mu      sync.Mutex
	all     map[jobKey]*job
	closed  bool
	running sync.WaitGroup
}

// jobKey identifies a job by owner and group. Only the owner can view or stop it.
type jobKey struct{ owner, group string }

type job struct {
	Job
	stop context.CancelFunc
}

// Job is the status of a background redrive.
type Job struct {
	Request
	Result
	Ended time.Time // zero while running
	Err   error     // error returned by Client.Run
}

// Limits on running jobs and on all retained jobs, including finished jobs.
const maxRunningJobs, maxRetainedJobs = 4, 32

// ErrBusy reports that Start has reached a limit.
var ErrBusy = errors.New("this node has no free redrive slot for you, or is stopping: " +
	"wait for a redrive to end, or try another node")

// Start runs o in the background, replacing owner's previous job for the group. If Start succeeds,
// the job closes the Kafka client when it ends.
func (j *Jobs) Start(owner string, c Client, o Request) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	if err := j.admitLocked(owner, o.Group); err != nil {
		return err
	}

	ctx, stop := context.WithCancel(context.Background())
	entry := &job{Job: Job{Request: o}, stop: stop}
	j.all[jobKey{owner: owner, group: o.Group}] = entry

	fail := func(err error) { j.setStatus(entry, Job{Request: o, Ended: time.Now(), Err: err}) }
	j.running.Go(panics.Guard("redrive", fail, func() {
		defer c.Kafka.Close()
		defer stop()
		out, err := c.Run(ctx, o, func(out Result) { j.setStatus(entry, Job{Request: o, Result: out}) })
		j.setStatus(entry, Job{Request: o, Result: out, Ended: time.Now(), Err: err})
	}))
	return nil
}

// admitLocked checks the job limits and evicts a finished job if necessary. The caller must hold
// j.mu.
func (j *Jobs) admitLocked(owner, group string) error {
	free, owned := maxRunningJobs, 0
	for key, entry := range j.all {
		if !entry.Ended.IsZero() {
			continue
		}
		if key.group == group {
			return ErrAlreadyRunning
		}
		free--
		if key.owner == owner {
			owned++
		}
	}

	// An owner runs at most half of the jobs that the other owners leave, so only an owner without
	// a job can take the last slot.
	switch {
	case j.closed || owned >= free:
		return ErrBusy
	case j.all == nil:
		j.all = map[jobKey]*job{}
	case len(j.all) >= maxRetainedJobs:
		j.evictLocked()
	}
	return nil
}

// evictLocked deletes the oldest finished job of the owner that has the most. The caller must hold
// j.mu.
func (j *Jobs) evictLocked() {
	var finished []jobKey
	countByOwner := map[string]int{}
	for key, entry := range j.all {
		if !entry.Ended.IsZero() {
			finished = append(finished, key)
			countByOwner[key.owner]++
		}
	}

	delete(j.all, slices.MinFunc(finished, func(a, b jobKey) int {
		return cmp.Or(countByOwner[b.owner]-countByOwner[a.owner], j.all[a].Ended.Compare(j.all[b].Ended))
	}))
}

func (j *Jobs) setStatus(entry *job, status Job) {
	j.mu.Lock()
	defer j.mu.Unlock()
	entry.Job = status
}

// Get returns a copy of owner's latest job for group, or nil.
func (j *Jobs) Get(owner, group string) *Job {
	j.mu.Lock()
	defer j.mu.Unlock()
	if entry := j.all[jobKey{owner: owner, group: group}]; entry != nil {
		return new(entry.Job)
	}
	return nil
}

// Stop cancels owner's job for group if it is running.
func (j *Jobs) Stop(owner, group string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if entry := j.all[jobKey{owner: owner, group: group}]; entry != nil {
		entry.stop()
	}
}

// Close cancels all jobs and waits until they have committed their progress.
func (j *Jobs) Close() {
	j.mu.Lock()
	j.closed = true
	for _, entry := range j.all {
		entry.stop()
	}
	j.mu.Unlock()

	// Wait without the mutex, because each job needs it to store its final status.
	j.running.Wait()
}
