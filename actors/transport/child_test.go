package transport

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// childEnv runs the test binary as a node. Its value is "id control bulk window", followed by "id
// control bulk" for each initial peer. Nodes are separate processes so that tests can kill and
// pause them, and because each protoactor remote resets gRPC's global logger.
const childEnv = "TROUPE_REMOTE_TEST_NODE"

// TestMain poisons recycled buffers to expose use after release.
func TestMain(m *testing.M) {
	frameBuffers.onPut = func(b []byte) {
		for i := range b {
			b[i] = 0xdb
		}
	}
	if spec := os.Getenv(childEnv); spec != "" {
		if err := runChild(spec, os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// child is a node under test. It prints one response line per input command.
type child struct {
	transport *GRPCTransport
	sent      uint64 // index of the last message sent

	mu     sync.Mutex
	counts map[string]*arrivalCount // by "sender class"

	unreachable atomic.Int64
	ups, downs  atomic.Int64
	requests    atomic.Int64
}

// arrivalCount tracks the messages received from one peer in one class.
type arrivalCount struct {
	n, outOfOrder int
	last          uint64
}

func runChild(spec string, in io.Reader, out io.Writer) error {
	var self metadata.NodeID
	var listen Address
	var window int
	if _, err := fmt.Sscan(spec, &self, &listen.Control, &listen.Bulk, &window); err != nil {
		return err
	}
	tr, err := New(Options{
		Self: self, Incarnation: 1, Listen: listen, Advertised: listen, Window: window,
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo})),
		Fatal: func(err error) {
			fmt.Fprintln(os.Stderr, "fatal:", err)
			os.Exit(3)
		},
	})
	if err != nil {
		return err
	}
	c := &child{transport: tr, counts: map[string]*arrivalCount{}}
	for known := strings.Fields(spec)[4:]; len(known) > 0; known = known[3:] {
		c.runCommand(append([]string{"peer"}, known[:3]...))
	}
	if err := tr.Start(c); err != nil {
		return err
	}
	fmt.Fprintln(out, "ready")
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		fmt.Fprintln(out, c.runCommand(strings.Fields(lines.Text())))
	}
	tr.Stop()
	return nil
}

func (c *child) runCommand(line []string) string {
	var a, b, d int
	switch line[0] {
	case "peer": // id control bulk
		fmt.Sscan(line[1], &a)
		c.transport.SetPeer(metadata.NodeID(a), Address{line[2], line[3]})
		return "ok"
	case "forget": // id
		fmt.Sscan(line[1], &a)
		c.transport.RemovePeer(metadata.NodeID(a))
		return "ok"
	case "routines":
		return fmt.Sprint(runtime.NumGoroutine())
	case "reconnect": // id
		fmt.Sscan(line[1], &a)
		c.transport.Reconnect(metadata.NodeID(a))
	case "up": // id
		fmt.Sscan(line[1], &a)
		return fmt.Sprint(c.transport.Up(metadata.NodeID(a)), c.ups.Load(), c.downs.Load())
	case "send": // to class count size
		fmt.Sscan(line[1]+" "+line[3]+" "+line[4], &a, &b, &d)
		c.send(metadata.NodeID(a), line[2], b, d)
		return fmt.Sprint(c.unreachable.Swap(0))
	case "count": // from class
		return c.count(line[1] + " " + line[2])
	case "exchanged": // peer class
		fmt.Sscan(line[1], &a)
		return c.trafficStats(metadata.NodeID(a), line[2])
	case "ask": // to kind size [milliseconds]
		fmt.Sscan(line[1]+" "+line[3], &a, &b)
		return c.runEchoCall(b, parseCallTimeout(line[4:]),
			func(ctx context.Context, body []byte) ([]byte, error) {
				return c.transport.Call(ctx, metadata.NodeID(a), line[2], body)
			})
	case "askat": // address kind size [milliseconds]
		fmt.Sscan(line[3], &b)
		return c.runEchoCall(b, parseCallTimeout(line[4:]),
			func(ctx context.Context, body []byte) ([]byte, error) {
				return c.transport.CallAddress(ctx, line[1], line[2], body)
			})
	case "asked":
		return fmt.Sprint(c.requests.Load())
	case "pings": // address count replyAddress
		fmt.Sscan(line[2], &a)
		for range a {
			f := c.transport.newFrame(framePing, control, 1)
			c.transport.sendReply(line[1], append(f.newBuffer(len(line[3])), line[3]...))
		}
		return "ok"
	}
	return "unknown command"
}

// send sends messages with ascending indexes. class selects heartbeats ("control"), entries
// ("bulk"), chunks ("carry") or notifications ("tell").
func (c *child) send(to metadata.NodeID, class string, count, size int) {
	for range count {
		// Like a replica, the sender of entries checks the window first.
		hasEntries := class == "bulk" || class == "carry"
		if hasEntries && !c.transport.Window(to).HasRoom(size, false) {
			c.unreachable.Add(1)
			continue
		}

		c.sent++
		if class == "carry" || class == "tell" {
			c.sendOneWay(to, class, size)
			continue
		}
		m := &raftpb.Message{
			Type:   raftpb.MsgHeartbeat.Enum(),
			From:   new(uint64(1)),
			To:     new(uint64(2)),
			Term:   new(uint64(3)),
			Commit: new(c.sent),
		}
		if class == "bulk" {
			m.Type = raftpb.MsgApp.Enum()
			m.Entries = []*raftpb.Entry{
				{Index: new(c.sent), Term: new(uint64(3)), Data: bytes.Repeat([]byte{byte(c.sent)}, size)},
			}
		}
		c.transport.Send(to, RaftMessage{RaftGroup: 7, Message: m})
	}
	c.transport.Flush()
}

func (c *child) sendOneWay(to metadata.NodeID, class string, size int) {
	body := append(binary.BigEndian.AppendUint64(nil, c.sent), make([]byte, size)...)
	if class == "tell" {
		c.transport.Notify(to, class, body)
		return
	}
	entries := []*raftpb.Entry{{Index: new(c.sent), Data: body}}
	if !c.transport.SendChunk(to, &raft.Chunk{First: c.sent, Entries: entries}) {
		c.unreachable.Add(1)
	}
}

// HandleChunkRequest implements Receiver.
func (c *child) HandleChunkRequest(metadata.NodeID, *raft.ChunkRequest) {}

// HandleChunk implements Receiver.
func (c *child) HandleChunk(from metadata.NodeID, chunk *raft.Chunk) {
	c.HandleNotification(from, "carry", chunk.Entries[0].Data)
}

// HandleNotification implements Receiver.
func (c *child) HandleNotification(from metadata.NodeID, kind string, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recordArrivalLocked(fmt.Sprint(from, " ", kind), binary.BigEndian.Uint64(body))
}

func (c *child) count(key string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.counts[key]
	if t == nil {
		return "0 0 0"
	}
	return fmt.Sprint(t.n, t.last, t.outOfOrder)
}

// trafficStats formats the frames and bytes sent to and received from a peer.
func (c *child) trafficStats(with metadata.NodeID, class string) string {
	for _, p := range c.transport.Stats() {
		for _, l := range p.Classes {
			if p.Peer == with && l.Name == class {
				return fmt.Sprint(l.FramesSent, l.BytesSent, l.FramesReceived, l.BytesReceived)
			}
		}
	}
	return "0 0 0 0"
}

// parseCallTimeout parses an optional timeout in milliseconds. The default only detects hangs.
func parseCallTimeout(args []string) time.Duration {
	if len(args) == 0 {
		return polltest.HangTimeout
	}

	var ms int
	fmt.Sscan(args[0], &ms)
	return time.Duration(ms) * time.Millisecond
}

func (c *child) runEchoCall(
	size int, timeout time.Duration, call func(context.Context, []byte) ([]byte, error),
) string {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	body := bytes.Repeat([]byte{'q'}, size)
	got, err := call(ctx, body)
	var remote *RemoteError
	switch {
	case errors.As(err, &remote):
		return "refused " + remote.Text
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case err != nil:
		return "error " + err.Error()
	case !bytes.Equal(got, body):
		return fmt.Sprintf("garbled: %d of %d bytes", len(got), size)
	}
	return "ok"
}

// HandleRaft implements Receiver.
func (c *child) HandleRaft(from metadata.NodeID, messages []RaftMessage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range messages {
		if err := m.Decode(); err != nil {
			panic(err)
		}
		class, index := "control", m.Message.GetCommit()
		if m.Message.GetType() == raftpb.MsgApp {
			e := m.Message.Entries[0]
			class, index = "bulk", e.GetIndex()
			if bytes.Count(e.Data, []byte{byte(index)}) != len(e.Data) {
				panic("received corrupt entry data")
			}
		}
		c.recordArrivalLocked(fmt.Sprint(from, " ", class), index)
	}
}

// recordArrivalLocked counts a message and checks its order. The caller must hold c.mu.
func (c *child) recordArrivalLocked(key string, index uint64) {
	t := c.counts[key]
	if t == nil {
		t = &arrivalCount{}
		c.counts[key] = t
	}
	if index <= t.last && index != 1 {
		t.outOfOrder++
	}
	t.n, t.last = t.n+1, index
}

// HandleRPC implements Receiver.
func (c *child) HandleRPC(_ metadata.NodeID, kind string, body []byte, reply func([]byte, error)) {
	c.requests.Add(1)
	switch kind {
	case "echo":
		go reply(body, nil)
	case "refuse":
		reply(nil, errors.New("not here"))
	case "late":
		time.AfterFunc(300*time.Millisecond, func() { reply(body, nil) })
	}
}

// OnPeerStateChange implements Receiver.
func (c *child) OnPeerStateChange(_ metadata.NodeID, up bool) {
	if up {
		c.ups.Add(1)
	} else {
		c.downs.Add(1)
	}
}

// Unreachable implements Receiver.
func (c *child) Unreachable(storage.RaftGroupID, storage.ReplicaID) { c.unreachable.Add(1) }
