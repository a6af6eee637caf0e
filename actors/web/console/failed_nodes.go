package console

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/storage/panics"
)

// failureCheckInterval is the time between checks of a connection's node.
const failureCheckInterval = 500 * time.Millisecond

// dialTimeout matches franz-go's default dialer.
const dialTimeout = 10 * time.Second

var errNodeDown = errors.New("the node is down")

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// avoidFailedNodes returns a dialer whose connections fail while their node is down. A hung node
// would otherwise consume a page's entire timeout, and a shorter timeout would also affect slow
// nodes.
func (c *Console) avoidFailedNodes(dial dialFunc) dialFunc {
	if c.options.IsDown == nil {
		return dial
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		// franz-go tries another broker after this type of error.
		refused := &net.OpError{Op: "dial", Net: network, Err: errNodeDown}
		if c.options.IsDown(address) {
			return nil, refused
		}

		// The watch ends when the node fails or the connection closes. Its end cancels a dial in
		// progress or closes the established connection, so it must outlive the dial's context.
		watch, stop := context.WithCancel(context.WithoutCancel(ctx))
		panics.Go("console", c.logPanic, func() {
			defer stop()
			c.awaitFailure(watch, address)
		})

		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		context.AfterFunc(watch, cancel)
		conn, err := dial(ctx, network, address)
		if err != nil {
			if watch.Err() != nil {
				err = refused
			}
			stop()
			return nil, err
		}

		context.AfterFunc(watch, panics.Guard("console", c.logPanic, func() {
			_ = conn.Close() // fails if the client closed it
		}))
		return watchedConn{Conn: conn, stopWatching: stop}, nil
	}
}

// awaitFailure returns when the node at address is down or ctx is done.
func (c *Console) awaitFailure(ctx context.Context, address string) {
	for !c.options.IsDown(address) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(failureCheckInterval):
		}
	}
}

// watchedConn is a connection that is closed if its node fails.
type watchedConn struct {
	net.Conn
	stopWatching func()
}

// Close implements net.Conn.
func (c watchedConn) Close() error {
	defer c.stopWatching()
	return c.Conn.Close()
}

// silentNodes returns the nodes that did not respond to a request for several brokers.
func silentNodes(err error) (ids []int) {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		for _, s := range shards.Errs {
			if s.Broker.NodeID >= 0 && !errors.As(s.Err, new(*kerr.Error)) {
				ids = append(ids, int(s.Broker.NodeID))
			}
		}
	}
	return ids
}

// warnIncompleteList adds a warning if err describes a partial listing, or if part of stateTopic is
// offline, whose entries the brokers omit silently. It returns other errors.
func (c *Console) warnIncompleteList(d *pageData, stateTopic string, err error) error {
	if incomplete, ok := errors.AsType[adminclient.IncompleteListError](err); ok {
		err = incomplete.Err
	} else if err != nil && !errors.As(err, new(*kadm.ShardErrors)) {
		return err
	}

	if err == nil && len(c.options.Node.LeaderlessPartitions(stateTopic)) > 0 {
		err = errors.New("a coordinator is unavailable")
	}
	d.addWarning("this list may be incomplete", err)
	return nil
}
