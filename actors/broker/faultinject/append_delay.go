package faultinject

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/panics"
)

// DelayedNodeEnv names the environment variable with the ID of the node to which the test harnesses
// and `troupe dev` apply AppendDelay.
const DelayedNodeEnv = "TROUPETEST_DELAYED_NODE"

// AppendDelay is longer than a test takes to act on an acknowledgement, but too short for a
// follower to leave the ISR or for a node to count as impaired.
const AppendDelay = 300 * time.Millisecond

// DelayIfSelected applies WithAppendDelay to env if DelayedNodeEnv selects the node. It fails for a
// malformed value, because a run that silently delays no node would pass without testing anything.
func DelayIfSelected(env node.Env, id metadata.NodeID) (node.Env, error) {
	text := os.Getenv(DelayedNodeEnv)
	if text == "" {
		return env, nil
	}

	selected, err := strconv.ParseUint(text, 10, 31)
	if err != nil || selected == 0 {
		return env, fmt.Errorf("%s must be a positive node ID, got %q", DelayedNodeEnv, text)
	}
	if metadata.NodeID(selected) != id {
		return env, nil
	}
	return WithAppendDelay(env), nil
}

// WithAppendDelay returns a copy of env whose node receives appends and snapshot offers AppendDelay
// late, including those of the metadata log. Heartbeats and votes arrive on time, so the node stays
// healthy and in the ISR while it lacks acknowledged writes, as a follower on a busy machine can.
func WithAppendDelay(env node.Env) node.Env {
	open := env.Transport
	env.Transport = func(o transport.Options) (transport.Transport, error) {
		inner, err := open(o)
		if err != nil {
			return nil, err
		}
		return &delayingTransport{Transport: inner, receiver: delayingReceiver{fatal: o.Fatal}}, nil
	}
	return env
}

// delayingTransport delivers messages through a delayingReceiver.
type delayingTransport struct {
	transport.Transport
	receiver delayingReceiver
}

// Start implements transport.Transport.
func (t *delayingTransport) Start(r transport.Receiver) error {
	t.receiver.Receiver = r
	return t.Transport.Start(&t.receiver)
}

// Stop implements transport.Transport. The delayed messages are lost, like messages in transit.
func (t *delayingTransport) Stop() {
	t.Transport.Stop()

	t.receiver.mu.Lock()
	defer t.receiver.mu.Unlock()
	t.receiver.queue = nil
}

// delayingReceiver delivers the messages of the bulk connection AppendDelay late.
type delayingReceiver struct {
	transport.Receiver
	fatal func(error)

	mu    sync.Mutex // held during a delivery, to preserve the order
	queue []delayedMessages
}

// delayedMessages are messages that arrived together.
type delayedMessages struct {
	from     metadata.NodeID
	messages []transport.RaftMessage
}

// HandleRaft implements transport.Receiver.
func (r *delayingReceiver) HandleRaft(from metadata.NodeID, messages []transport.RaftMessage) {
	// The messages of one call come from one connection.
	if len(messages) == 0 || !messages[0].IsBulk() {
		r.Receiver.HandleRaft(from, messages)
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = append(r.queue, delayedMessages{from: from, messages: slices.Clone(messages)})
	time.AfterFunc(AppendDelay, panics.Guard("append delay", r.fatal, r.deliverOldest))
}

// deliverOldest delivers the head of the queue, because timers can fire out of order.
func (r *delayingReceiver) deliverOldest() {
	r.mu.Lock()
	defer r.mu.Unlock()

	if len(r.queue) == 0 {
		return // The transport has stopped.
	}
	oldest := r.queue[0]
	r.queue = slices.Delete(r.queue, 0, 1)
	r.Receiver.HandleRaft(oldest.from, oldest.messages)
}
