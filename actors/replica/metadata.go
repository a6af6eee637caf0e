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
func (h *metadataHandler) publishImage() {
	if i := h.machine.Image(); i.Index >= h.minIndex {
		h.publish(i)
	}
}

func (h *metadataHandler) onRestored(uint64) { h.publishImage() }

func (h *metadataHandler) onBecomeLeader(uint64) {}

func (h *metadataHandler) enqueueRequest(m any) bool {
	command, ok := m.(*Command)
	if ok {
		h.queued = append(h.queued, command)
	}
	return ok
}

func (h *metadataHandler) buildEntries() [][]byte {
	var data [][]byte
	for _, command := range h.queued {
		encoded, err := command.Command.Encode()
		if err != nil {
			command.Done(CommandResult{Result: metadata.Result{Err: invalidCommandError(err)}})
			continue
		}

		data = append(data, encoded)
		h.proposing = append(h.proposing, command)
	}

	h.queued = nil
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

func (h *metadataHandler) onProposed(first, _ uint64) {
	for i, command := range h.proposing {
		h.inLog = append(h.inLog, commandPosition{index: first + uint64(i), command: command})
	}
	h.proposing = nil
}

func (h *metadataHandler) leadershipChecks() *leadershipChecks { return &leadershipChecks{} }

func (h *metadataHandler) recycleBuffers([][]byte) {}

func (h *metadataHandler) onProposalDropped() {
	for _, command := range h.proposing {
		command.Done(CommandResult{Failed: notLeader(0)})
	}
	h.proposing = nil
}

func (h *metadataHandler) onApplied(e raft.Applied, _ bool) {
	// Publish before responding, so that the sender of a command finds its effect in the current image.
	h.publishImage()

	if len(h.inLog) == 0 || h.inLog[0].index != e.Index {
		return
	}

	command := h.inLog[0].command
	h.inLog = h.inLog[1:]
	result, _ := e.Result.(metadata.Result)
	command.Done(CommandResult{Result: result, Proposed: true})
}

// sendResponses is a no-op, because onApplied publishes the image and then responds.
func (h *metadataHandler) sendResponses() {}

func (h *metadataHandler) failPending(cause *protocol.Error) {
	for _, command := range h.queued {
		command.Done(CommandResult{Failed: cause})
	}
	for _, p := range h.inLog {
		p.command.Done(CommandResult{Failed: cause, Proposed: true})
	}

	h.queued = nil
	h.inLog = nil
}

func (h *metadataHandler) onStopped() {}

func (h *metadataHandler) fillStatus(s *Status) {
	s.Waiting = len(h.queued) + len(h.inLog)
	s.LogBytes = -1
}

func (h *metadataHandler) fillView(v *View, _ uint64) {
	image := h.machine.Image()
	v.HighWatermark = int64(image.Index)
	v.LastStable = v.HighWatermark
}
