package txnmgr

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// leading says who leads a shard, by a function.
type leading func(storage.RaftGroupID) clusterinfo.LeaderAndISR

func (f leading) LeaderOf(s storage.RaftGroupID) clusterinfo.LeaderAndISR { return f(s) }
func (f leading) Updates() *nodectx.Signal                                { return nil }

// written is a sender among nodes that write markers by a function, and what came of it.
type written struct {
	*markerSender
	mu    sync.Mutex
	got   map[string]int // markers committed, by partition and producer
	under map[string]bool
	over  chan *pendingTxn
}

// sending makes a sender in a cluster with a topic of so many partitions.
func sending(t *testing.T, partitions int, leaders leading, fate func(marker string) (int16, error)) *written {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Error(err) }})
	t.Cleanup(func() { nodeCtx.Stop(); nodeCtx.WaitForTasks() })
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"t": {Name: "t"}}}
	for i := range partitions {
		image.Topics["t"].Partitions = append(image.Topics["t"].Partitions, &metadata.Partition{Topic: "t", Index: int32(i), RaftGroup: storage.RaftGroupID(i + 1)})
	}
	nodeCtx.SetImage(image)
	w := &written{got: map[string]int{}, under: map[string]bool{}, over: make(chan *pendingTxn, 10_000)}
	w.markerSender = &markerSender{
		nodeCtx: nodeCtx, leaders: leaders, queues: map[queueKey]*markerQueue{}, inFlight: map[string]*pendingTxn{},
		isCoordinator: func(*pendingTxn) bool { return true }, onComplete: func(e *pendingTxn) { w.over <- e },
		refresh: func(context.Context) error { return nil },
	}
	w.write = func(_ context.Context, _ metadata.NodeID, endings []txnmarker.Request) (failures []txnmarker.Failure, err error) {
		for i, e := range endings {
			for _, topic := range e.Topics {
				for _, p := range topic.Partitions {
					name := fmt.Sprintf("%d/%d of %d", p, e.ProducerEpoch, e.ProducerID)
					w.enter(t, name)
					code, lost := fate(name)
					if lost != nil {
						err = lost
					}
					w.leave(name, code)
					if code != 0 {
						failures = append(failures, txnmarker.Failure{RequestIndex: i, Topic: topic.Name, Partition: p, Code: code})
					}
				}
			}
		}
		return failures, err
	}
	return w
}

func (w *written) enter(t *testing.T, name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.under[name] {
		t.Errorf("%s is sent twice at a time", name)
	}
	w.under[name] = true
}

func (w *written) leave(name string, code int16) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.under[name] = false
	if code == 0 {
		w.got[name]++
	}
}

func transaction(producer int64, partitions ...int32) *pendingTxn {
	return &pendingTxn{Ending: &txn.Ending{TransactionalID: fmt.Sprint(producer), ProducerID: producer, Version: 2, Topics: []txn.Topic{{Name: "t", Partitions: partitions}}}}
}

func (w *written) await(t *testing.T) *pendingTxn {
	t.Helper()
	select {
	case e := <-w.over:
		return e
	case <-time.After(time.Minute):
		t.Fatal("a transaction is not over within a minute")
		return nil
	}
}

// Leaders move, answers are lost and partitions refuse: a transaction is over once every partition
// has its marker, and not before.
func TestMarkersArriveWhateverHappens(t *testing.T) {
	leaders := leading(func(storage.RaftGroupID) clusterinfo.LeaderAndISR {
		return clusterinfo.LeaderAndISR{Known: rand.IntN(4) > 0, Node: metadata.NodeID(1 + rand.IntN(3))}
	})
	w := sending(t, 20, leaders, func(string) (int16, error) {
		switch rand.IntN(20) {
		case 0:
			return 0, errors.New("the answer was lost")
		case 1, 2, 3:
			return kerr.NotLeaderForPartition.Code, nil
		}
		return 0, nil
	})
	const transactions = 200
	for i := range int64(transactions) {
		w.sendMarkers(transaction(i, int32(i%20), int32((i+1)%20), int32((i+7)%20)))
	}
	for range transactions {
		e := w.await(t)
		w.mu.Lock()
		for _, p := range e.Topics[0].Partitions {
			if w.got[fmt.Sprintf("%d/0 of %d", p, e.ProducerID)] == 0 {
				t.Errorf("partition %d does not know of the end of %d", p, e.ProducerID)
			}
		}
		w.mu.Unlock()
	}
	w.markerSender.mu.Lock()
	defer w.markerSender.mu.Unlock()
	if w.unsent != 0 || len(w.over) != 0 {
		t.Errorf("%d markers are counted as not sent, %d transactions were over twice", w.unsent, len(w.over))
	}
}

func anywhere(storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return clusterinfo.LeaderAndISR{Known: true, Node: 2}
}

// Partitions that are deleted have no marker; that is believed only of a new image.
func TestDeletedPartitionsNeedNoMarker(t *testing.T) {
	w := sending(t, 1, anywhere, func(string) (int16, error) { return 0, nil })
	var asked atomic.Int32
	w.refresh = func(context.Context) error {
		switch asked.Add(1) {
		case 1:
			return errors.New("the metadata has no leader")
		case 2: // the partition was there, only not known
			next := *w.nodeCtx.Image()
			next.Topics = map[string]*metadata.Topic{"t": {Name: "t", Partitions: append(next.Topics["t"].Partitions, &metadata.Partition{Topic: "t", Index: 1, RaftGroup: 2})}}
			w.nodeCtx.SetImage(&next)
		}
		return nil
	}
	w.sendMarkers(transaction(7, 0, 1))
	w.await(t)
	w.sendMarkers(transaction(8, 0, 5))
	w.await(t)
	if w.got["1/0 of 7"] != 1 || w.got["5/0 of 8"] != 0 || asked.Load() != 3 {
		t.Errorf("%v, asked %d times", w.got, asked.Load())
	}
}

// A partition that knows a later epoch has no such transaction open.
func TestLaterEpochsAreFinal(t *testing.T) {
	w := sending(t, 2, anywhere, func(string) (int16, error) { return kerr.InvalidProducerEpoch.Code, nil })
	w.sendMarkers(transaction(7, 0, 1))
	w.await(t)
}

// Who does not coordinate any more sends nothing, and says nothing.
func TestOthersSendTheirMarkersThemselves(t *testing.T) {
	w := sending(t, 2, anywhere, func(string) (int16, error) { return 0, nil })
	w.isCoordinator = func(e *pendingTxn) bool { return e.ProducerID == 8 }
	w.sendMarkers(transaction(7, 0, 1))
	w.sendMarkers(transaction(8, 0, 1))
	if e := w.await(t); e.ProducerID != 8 || len(w.over) != 0 || w.got["0/0 of 7"] != 0 || w.unsent != 0 {
		t.Errorf("%v, %d unsent", w.got, w.unsent)
	}
}

// A core that is loaded again in the same leadership hands out the endings of the one before: their
// markers are under way. A second one could end the next transaction by version 1.
func TestACoreThatIsLoadedAgainSendsNoMarkersTwice(t *testing.T) {
	written, asked := make(chan bool), make(chan bool, 10)
	w := sending(t, 2, anywhere, func(string) (int16, error) {
		asked <- true
		<-written
		return 0, nil
	})
	w.sendMarkers(transaction(7, 0))
	<-asked
	again := transaction(7, 0)
	w.sendMarkers(again)
	other := transaction(7, 1)
	other.epoch++ // of the next leadership
	written <- true
	if e := w.await(t); e.Ending != again.Ending {
		t.Error("the core that is there is not told")
	}
	close(written)
	w.sendMarkers(other)
	if e := w.await(t); e.Ending != other.Ending || len(asked) != 1 || w.got["0/0 of 7"] != 1 || len(w.inFlight) != 0 {
		t.Errorf("%d questions, %v, %d under way", len(asked), w.got, len(w.inFlight))
	}
}

// A majority that is far away needs its time: its markers are waited for longer each time, and hold
// back nobody else's, however many there are.
func TestMarkersOfFarMajorities(t *testing.T) {
	w := sending(t, 2, anywhere, nil)
	waits, near := make(chan bool), make(chan bool)
	w.write = func(_ context.Context, _ metadata.NodeID, all []txnmarker.Request) ([]txnmarker.Failure, error) {
		switch {
		case all[0].ProducerID == 100:
		case txnmarker.Timeout(all) < 100*time.Millisecond:
			return []txnmarker.Failure{{Topic: "t", Code: kerr.RequestTimedOut.Code}}, nil
		default:
			waits <- true
			<-near
		}
		return nil, nil
	}
	for i := range int64(maxRPCsPerQueue) {
		w.sendMarkers(transaction(i, 0))
		select {
		case <-waits:
		case <-time.After(time.Minute):
			t.Fatal("a marker that takes 100 ms is never waited for")
		}
	}
	w.sendMarkers(transaction(100, 1))
	if e := w.await(t); e.ProducerID != 100 {
		t.Errorf("producer %d is told first", e.ProducerID)
	}
	close(near)
	for range maxRPCsPerQueue {
		w.await(t)
	}
}

// An image that is older than a topic may have a deleted one of its name.
func TestMarkersWaitForAnImageWithTheirTopics(t *testing.T) {
	var asked, looked atomic.Int32
	w := sending(t, 1, func(storage.RaftGroupID) clusterinfo.LeaderAndISR {
		return clusterinfo.LeaderAndISR{Known: true, Node: 1}
	},
		func(string) (int16, error) { asked.Add(1); return 0, nil })
	w.isCoordinator = func(*pendingTxn) bool {
		if looked.Add(1) == 3 {
			if asked.Load() > 0 {
				t.Error("the marker was sent by the old image")
			}
			newer := *w.nodeCtx.Image()
			newer.NextRaftGroup = 8
			w.nodeCtx.SetImage(&newer)
		}
		return true
	}
	e := transaction(1, 0)
	e.RaftGroup = 7
	w.sendMarkers(e)
	if w.await(t); looked.Load() < 3 || asked.Load() != 1 {
		t.Errorf("sent %d times, after %d looks", asked.Load(), looked.Load())
	}
}
