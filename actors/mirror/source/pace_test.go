package source

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// slowBroker responds to each fetch with one large batch.
type slowBroker struct {
	bytesPerSecond int
	silentAfter    time.Duration // 0 is never
}

var largeBatch = batch.Build([]batch.Record{{Value: make([]byte, 1<<20)}})

func (b slowBroker) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go b.serve(server)
	return client, nil
}

func (b slowBroker) serve(conn net.Conn) {
	const fetchVersion = 11
	for {
		var size uint32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		request := make([]byte, size)
		if _, err := io.ReadFull(conn, request); err != nil {
			return
		}

		var response kmsg.Response = fetchResponse(fetchVersion, largeBatch)
		if kmsg.Key(binary.BigEndian.Uint16(request)) == kmsg.ApiVersions {
			response = &kmsg.ApiVersionsResponse{
				Version: int16(binary.BigEndian.Uint16(request[2:])),
				ApiKeys: []kmsg.ApiVersionsResponseApiKey{
					{ApiKey: int16(kmsg.Produce)}, {ApiKey: int16(kmsg.Fetch), MaxVersion: fetchVersion},
				},
			}
		}

		correlationID := request[4:8]
		body := response.AppendTo(slices.Clone(correlationID))
		b.send(conn, append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
	}
}

// send writes a part of frame every second.
func (b slowBroker) send(conn net.Conn, frame []byte) {
	var elapsed time.Duration
	for part := range slices.Chunk(frame, b.bytesPerSecond) {
		if _, err := conn.Write(part); err != nil || len(part) < b.bytesPerSecond {
			return
		}
		if b.silentAfter > 0 && elapsed == b.silentAfter {
			return
		}
		time.Sleep(time.Second) //nolint:forbidigo // advances the synctest clock
		elapsed += time.Second
	}
}

// fetch fetches from b like a node, and returns the duration of the call.
func (b slowBroker) fetch(ctx context.Context, t *testing.T, admit func(int) error) (Fetched, time.Duration) {
	client, err := newWithDialer(metadata.MirrorSource{Brokers: []string{"source:9092"}}, Permissions{}, admit, b.dial)
	if err != nil {
		t.Fatal(err)
	}
	remote := &networkRemote{client: client, leader: client.SeedBrokers()[0]}
	defer func() {
		// The broker notices the closed connection at its next write.
		remote.Close()
		time.Sleep(time.Minute) //nolint:forbidigo // advances the synctest clock
	}()

	start := time.Now()
	results := remote.Fetch(ctx, []Position{{Partition: testPartition}}, FetchOptions{MaxBatchBytes: batch.MaxBytes})
	return results[0], time.Since(start)
}

func TestFetchAtMinimumRateCompletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := stall.Timeout(t.Context(), actors.Goroutines{}, RequestTimeout)
		defer cancel()

		got, elapsed := slowBroker{bytesPerSecond: stall.MinBytesPerSecond}.fetch(ctx, t, nil)

		if len(got.Batches) != len(largeBatch) {
			t.Errorf("got %d bytes and error %v after %v, want %d", len(got.Batches), got.Err, elapsed, len(largeBatch))
		}
	})
}

func TestFetchSurvivesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admit := func(int) error {
			time.Sleep(4 * silenceTimeout) //nolint:forbidigo // advances the synctest clock
			return nil
		}

		got, elapsed := slowBroker{bytesPerSecond: 100_000}.fetch(t.Context(), t, admit)

		if len(got.Batches) != len(largeBatch) {
			t.Errorf("got %d bytes and error %v after %v, want %d", len(got.Batches), got.Err, elapsed, len(largeBatch))
		}
	})
}

func TestFetchFromStalledSourceFails(t *testing.T) {
	for name, c := range map[string]struct {
		broker slowBroker
		want   time.Duration
	}{
		"silent after a fast start": {
			broker: slowBroker{bytesPerSecond: 100_000, silentAfter: 2 * time.Second},
			want:   2*time.Second + silenceTimeout,
		},
		"half of the minimum rate": {
			broker: slowBroker{bytesPerSecond: stall.MinBytesPerSecond / 2},
			want:   2 * silenceTimeout,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			got, elapsed := c.broker.fetch(t.Context(), t, nil)

			if !errors.Is(got.Err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: got error %v, want %v", name, got.Err, os.ErrDeadlineExceeded)
			}
			if elapsed > c.want {
				t.Errorf("%s: failed after %v, want at most %v", name, elapsed, c.want)
			}
		})
	}
}

func TestCancellationInterruptsArrivingResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 2500 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()

		got, elapsed := slowBroker{bytesPerSecond: 10_000}.fetch(ctx, t, nil)

		if !errors.Is(got.Err, context.DeadlineExceeded) {
			t.Errorf("got error %v, want %v", got.Err, context.DeadlineExceeded)
		}
		if elapsed != timeout {
			t.Errorf("failed after %v, want %v", elapsed, timeout)
		}
	})
}

// fetchFromKafka returns the bytes that Kafka sends from partitions with a backlog, and the bytes
// of the complete batches among them.
func fetchFromKafka(o FetchOptions, partitions int, nextBatchBytes func() int) (sent, complete int) {
	total, perPartition := o.limits(partitions)
	for range partitions {
		size := nextBatchBytes()
		limit := min(perPartition, total-sent)
		if sent == 0 {
			limit = max(limit, size)
		}
		if limit < size { // Kafka omits a partition without a complete batch.
			continue
		}

		sent += limit
		for ; size <= limit; size = nextBatchBytes() {
			complete += size
			limit -= size
		}
	}
	return sent, complete
}

// Kafka fills each limit with a part of the next batch, which the next fetch transfers again.
func TestFetchLimitsCutOffFewBatches(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, maxBytes := range []int{64 << 10, 300_000, 1 << 20, 8 << 20} {
		for _, largest := range []int{1000, 16_000, 60_000, 100_000, 1_100_000} {
			for _, spread := range []int{1, largest / 50, largest / 2} {
				o := FetchOptions{MaxBytes: maxBytes, ExpectedBatchBytes: largest}

				var sent, complete int
				for range 50 {
					s, c := fetchFromKafka(o, 8, func() int { return largest - random.IntN(spread) })
					sent += s
					complete += c
				}

				if ratio := float64(sent) / float64(complete); ratio > 1.2 {
					t.Errorf("%+v, spread %d: sent %.2f times the necessary bytes, want at most 1.2", o, spread, ratio)
				}
			}
		}
	}
}
