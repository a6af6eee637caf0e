package messaging

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// disconnectWatcher dials connections and counts those that the broker closes. The client itself
// notices a closed connection only when it sends its next request.
type disconnectWatcher struct {
	disconnects atomic.Int32
	lastKey     atomic.Int32 // API of the last request on any connection
}

func (w *disconnectWatcher) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	responses, sink := net.Pipe()
	go func() {
		defer sink.Close()
		if _, err := io.Copy(sink, conn); err == nil {
			w.disconnects.Add(1)
		}
	}()
	return watchedConn{Conn: conn, responses: responses, watcher: w}, nil
}

// watchedConn writes to its socket, and reads the responses that a goroutine has received.
type watchedConn struct {
	net.Conn
	responses net.Conn
	watcher   *disconnectWatcher
}

func (c watchedConn) Write(request []byte) (int, error) {
	c.watcher.lastKey.Store(int32(binary.BigEndian.Uint16(request[4:])))
	return c.Conn.Write(request)
}

func (c watchedConn) Read(b []byte) (int, error)        { return c.responses.Read(b) }
func (c watchedConn) SetReadDeadline(t time.Time) error { return c.responses.SetReadDeadline(t) }
func (c watchedConn) Close() error                      { return errors.Join(c.Conn.Close(), c.responses.Close()) }

// The broker closes a connection that stays silent after AddOffsetsToTxn. A client that is merely
// slow must still commit its offsets and its transaction.
func TestTransactionSurvivesDisconnectAfterAddOffsets(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	ctx := polltest.Context(t)
	c := inprocess.Start(t, troupetest.Topic("t", 1))
	var watcher disconnectWatcher
	p := newTxnProducer(c, "slow", append(slices.Clone(txnProtocolVersions["version 1"]), kgo.Dialer(watcher.dial))...)

	beginErr := p.BeginTransaction()
	produceErr := p.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("last")}).FirstErr()
	id, epoch, idErr := p.ProducerID(ctx)
	if err := errors.Join(beginErr, produceErr, idErr); err != nil {
		t.Fatal(err)
	}

	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "slow", ProducerID: id, ProducerEpoch: epoch, Group: "g"}
	addOffsetsAndAwaitDisconnect := func() {
		before := watcher.disconnects.Load()
		polltest.Until(t, "the broker closes the connection", func() bool {
			// A metadata refresh in the background would restore the ordinary idle timeout.
			if kmsg.Key(watcher.lastKey.Load()) != kmsg.AddOffsetsToTxn {
				added, err := add.RequestWith(ctx, p)
				if err != nil || added.ErrorCode != 0 {
					t.Fatalf("AddOffsetsToTxn: got %+v and error %v", added, err)
				}
			}
			return watcher.disconnects.Load() > before
		})
	}

	addOffsetsAndAwaitDisconnect()
	commit := &kmsg.TxnOffsetCommitRequest{
		TransactionalID: "slow", ProducerID: id, ProducerEpoch: epoch, Group: "g", Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}},
		},
	}
	committed, err := commit.RequestWith(ctx, p)
	if err == nil {
		err = kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("TxnOffsetCommit after the disconnect: %v", err)
	}

	addOffsetsAndAwaitDisconnect()
	if err := p.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatalf("EndTxn after the disconnect: %v", err)
	}

	if got := readCommitted(ctx, t, c, "t", 1); !slices.Equal(got[0], []string{"last"}) {
		t.Errorf("got records %q, want one", got[0])
	}
	admin := c.Admin()
	polltest.Until(t, "the offset is committed", func() bool {
		offsets, err := admin.FetchOffsets(ctx, "g")
		return err == nil && offsets["t"][0].At == 1
	})
}
