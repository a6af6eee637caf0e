package volume

import (
	"os"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/troupe-mq/troupe/e2e/internal/nanosleep"
)

const (
	maxRequestBytes = 256 << 10 // the largest request that EBS counts as one I/O
	maxRequests     = 256       // in flight; the kernel queues the rest

	// An idle volume accepts a burst without waiting for its limits.
	burstRequests = 32
	burstBytes    = 1 << 20
)

// device is a FUSE file system whose root is a single file with the timing of a Model.
type device struct {
	fuse.RawFileSystem
	data  *os.File
	bytes int64

	mu              sync.Mutex
	latency         time.Duration
	iops, bandwidth *rate.Limiter
	pausedUntil     time.Time
	counts          Counts
}

func newLimiter(perSecond, burst int) *rate.Limiter {
	if perSecond == 0 {
		return rate.NewLimiter(rate.Inf, burst)
	}
	return rate.NewLimiter(rate.Limit(perSecond), burst)
}

func (d *device) setModel(m Model) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latency = m.Latency
	d.iops = newLimiter(m.IOPS, burstRequests)
	d.bandwidth = newLimiter(m.MiBPerSecond<<20, burstBytes)
}

// pause holds the requests that arrive within the given duration until it has elapsed.
func (d *device) pause(duration time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pausedUntil = time.Now().Add(duration)
}

// startTimeLocked returns the earliest time at which a new request can start. The caller must hold
// d.mu.
func (d *device) startTimeLocked() time.Time {
	if now := time.Now(); now.After(d.pausedUntil) {
		return now
	}
	return d.pausedUntil
}

func (d *device) readCounts() Counts {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.counts
}

// schedule adds a request to two fields of d.counts and returns its completion time.
func (d *device) schedule(size int, requests, bytes *int64) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()

	*requests++
	*bytes += int64(size)

	start := d.startTimeLocked()
	iopsDelay := d.iops.ReserveN(start, 1).DelayFrom(start)
	bandwidthDelay := d.bandwidth.ReserveN(start, size).DelayFrom(start)
	queued := max(iopsDelay, bandwidthDelay)
	return start.Add(queued + d.latency)
}

func (d *device) GetAttr(_ <-chan struct{}, _ *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	out.Attr = fuse.Attr{Ino: fuse.FUSE_ROOT_ID, Size: uint64(d.bytes), Mode: unix.S_IFREG | 0o600, Nlink: 1}
	out.SetTimeout(time.Hour)
	return fuse.OK
}

func (d *device) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_DIRECT_IO
	return fuse.OK
}

func (d *device) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	due := d.schedule(int(in.Size), &d.counts.Reads, &d.counts.ReadBytes)
	n, err := d.data.ReadAt(buf[:in.Size], int64(in.Offset))
	nanosleep.Until(due)
	return fuse.ReadResultData(buf[:n]), fuse.ToStatus(err)
}

func (d *device) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	due := d.schedule(len(data), &d.counts.Writes, &d.counts.WrittenBytes)
	n, err := d.data.WriteAt(data, int64(in.Offset))
	nanosleep.Until(due)
	return uint32(n), fuse.ToStatus(err)
}

// Fsync receives the cache flushes of the loop device.
func (d *device) Fsync(<-chan struct{}, *fuse.FsyncIn) fuse.Status {
	d.mu.Lock()
	d.counts.Flushes++
	due := d.startTimeLocked()
	d.mu.Unlock()

	nanosleep.Until(due)
	return fuse.OK
}
