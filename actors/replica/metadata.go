package replica

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// metadataHandler is the requestHandler of the metadata Raft group. It proposes commands and
// publishes metadata images.
type metadataHandler struct {
	machine *metadata.Machine
	publish func(*metadata.Image)
	// minIndex is the commit index on disk at startup. Images below it are intermediate results of
	// the log replay, and may lack changes that the node has already enforced.
	minIndex uint64

	queued    []*Command        // received since the last buildEntries
	proposing []*Command        // encoded by the last buildEntries
	inLog     []commandPosition // waiting to be applied, in order of index
}

type commandPosition struct {
	index   uint64
	command *Command
}

// publishImage publishes the current image once the log is replayed.
func (c *metadataHandler) publishImage() {
	if i := c.machine.Image(); i.Index >= c.minIndex {
		c.publish(i)
	}
}

func (c *metadataHandler) onRestored(uint64) { c.publishImage() }

func (c *metadataHandler) onBecomeLeader(uint64) {}

func (c *metadataHandler) enqueueRequest(m any) bool {
	command, ok := m.(*Command)
	if ok {
		c.queued = append(c.queued, command)
	}
	return ok
}

func (c *metadataHandler) buildEntries() [][]byte {
	var data [][]byte
	for _, command := range c.queued {
		encoded, err := command.Command.Encode()
		if err != nil {
			command.Done(CommandResult{Result: metadata.Result{Err: invalidCommandError(err)}})
			continue
		}
		data = append(data, encoded)
		c.proposing = append(c.proposing, command)
	}
	c.queued = nil
	return data
}

// invalidCommandError converts an encoding failure to a Kafka error. It is reported as the
// command's result rather than as a leader failure, because every leader would reject the command.
func invalidCommandError(err error) *protocol.Error {
	var protocolErr *protocol.Error
	if errors.As(err, &protocolErr) {
		return protocolErr
	}
	return protocol.Errorf(kerr.InvalidRequest, "%v", err)
}

func (c *metadataHandler) onProposed(first, _ uint64) {
	for i, command := range c.proposing {
		c.inLog = append(c.inLog, commandPosition{first + uint64(i), command})
	}
	c.proposing = nil
}

func (c *metadataHandler) leadershipChecks() *leadershipChecks { return &leadershipChecks{} }

func (c *metadataHandler) recycleBuffers([][]byte) {}

func (c *metadataHandler) onProposalDropped() {
	for _, command := range c.proposing {
		command.Done(CommandResult{Failed: notLeader(0)})
	}
	c.proposing = nil
}

func (c *metadataHandler) onApplied(e raft.Applied) {
	c.publishImage()
	if len(c.inLog) == 0 || c.inLog[0].index != e.Index {
		return
	}
	command := c.inLog[0].command
	c.inLog = c.inLog[1:]
	result, _ := e.Result.(metadata.Result)
	command.Done(CommandResult{Result: result, Proposed: true})
}

// sendResponses is a no-op, because onApplied publishes the image and then responds.
func (c *metadataHandler) sendResponses() {}

func (c *metadataHandler) failPending(cause *protocol.Error) {
	for _, command := range c.queued {
		command.Done(CommandResult{Failed: cause})
	}
	for _, p := range c.inLog {
		p.command.Done(CommandResult{Failed: cause, Proposed: true})
	}
	c.queued, c.inLog = nil, nil
}

func (c *metadataHandler) onStopped() {}

func (c *metadataHandler) fillStatus(s *Status) {
	s.Waiting, s.LogBytes = len(c.queued)+len(c.inLog), -1
}

func (c *metadataHandler) fillView(v *View, _ uint64) {
	image := c.machine.Image()
	v.HighWatermark = int64(image.Index)
	v.LastStable = v.HighWatermark
}
