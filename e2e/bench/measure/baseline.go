package measure

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"time"
)

// HardwareBaseline holds disk and network performance without a broker, measured just before the
// workloads.
type HardwareBaseline struct {
	Disk     []DiskBaseline `json:"append_fdatasync"`
	Loopback Latency        `json:"loopback_round_trip_ms"` // 1 KiB request and 64-byte response over TCP
}

// DiskBaseline holds the performance of appending to one file with a sync after each write.
type DiskBaseline struct {
	Bytes   int     `json:"bytes"`
	MiBs    float64 `json:"mib_per_second"`
	Latency Latency `json:"latency_ms"`
}

const baselineDuration = 1500 * time.Millisecond

// MeasureBaseline measures the disk that contains dir and the loopback interface.
func MeasureBaseline(ctx context.Context, dir string) (raw HardwareBaseline, err error) {
	for _, size := range []int{16 << 10, 256 << 10, 1 << 20} {
		d, err := appendAndSync(ctx, dir, size)
		if err != nil {
			return raw, err
		}
		raw.Disk = append(raw.Disk, d)
	}
	raw.Loopback, err = measureLoopback(ctx)
	return raw, err
}

// appendAndSync measures synchronous appends of size bytes for baselineDuration.
func appendAndSync(ctx context.Context, dir string, size int) (d DiskBaseline, err error) {
	f, err := os.CreateTemp(dir, "troupe-bench-raw-")
	if err != nil {
		return d, err
	}
	defer os.Remove(filepath.Clean(f.Name()))
	defer f.Close()
	block := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(block)
	var latencies []time.Duration
	begin := time.Now()
	for time.Since(begin) < baselineDuration && ctx.Err() == nil {
		t := time.Now()
		if _, err := f.Write(block); err != nil {
			return d, err
		}
		if err := datasync(f); err != nil {
			return d, err
		}
		latencies = append(latencies, time.Since(t))
	}
	seconds := time.Since(begin).Seconds()
	return DiskBaseline{
		Bytes:   size,
		MiBs:    float64(len(latencies)*size) / MiB / seconds,
		Latency: *SummarizeLatencies(latencies),
	}, ctx.Err()
}

// measureLoopback measures direct TCP round trips over loopback.
func measureLoopback(ctx context.Context) (l Latency, err error) {
	return MeasureRoundTrips(ctx, func(to string) (string, error) { return to, nil })
}

// MeasureRoundTrips measures TCP round trips to a local server. route maps the server's address to
// the address to dial, such as a proxy.
func MeasureRoundTrips(ctx context.Context, route func(to string) (string, error)) (l Latency, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return l, err
	}
	defer listener.Close()
	go serveRoundTrips(listener)
	at, err := route(listener.Addr().String())
	if err != nil {
		return l, err
	}
	c, err := net.Dial("tcp", at)
	if err != nil {
		return l, err
	}
	defer c.Close()
	out, in := make([]byte, 1024), make([]byte, 64)
	var latencies []time.Duration
	for begin := time.Now(); time.Since(begin) < baselineDuration && ctx.Err() == nil; {
		t := time.Now()
		if _, err := c.Write(out); err != nil {
			return l, err
		}
		if _, err := io.ReadFull(c, in); err != nil {
			return l, err
		}
		latencies = append(latencies, time.Since(t))
	}
	return *SummarizeLatencies(latencies), ctx.Err()
}

func serveRoundTrips(l net.Listener) {
	c, err := l.Accept()
	if err != nil {
		return
	}
	defer c.Close()
	in, out := make([]byte, 1024), make([]byte, 64)
	for {
		if _, err := io.ReadFull(c, in); err != nil {
			return
		}
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}
