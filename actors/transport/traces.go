package transport

import (
	"encoding/binary"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/storage"
)

// Size of one encoded trace context, and the maximum number per trace frame.
const (
	encodedTraceBytes = 40
	maxTracesPerFrame = 1024
)

// raftGroupTrace is an entry's trace context and Raft group.
type raftGroupTrace struct {
	raftGroup storage.RaftGroupID
	tracing.EntryTrace
}

// appendTraces appends the trace contexts of m to a trace frame body.
func appendTraces(b []byte, m RaftMessage) []byte {
	for _, trace := range m.Traces {
		b = binary.BigEndian.AppendUint64(b, uint64(m.RaftGroup))
		b = binary.BigEndian.AppendUint64(b, trace.Index)
		b = append(b, trace.Trace[:]...)
		b = append(b, trace.Span[:]...)
	}
	return b
}

func parseTraces(b []byte) ([]raftGroupTrace, error) {
	if len(b)%encodedTraceBytes != 0 || len(b) > maxTracesPerFrame*encodedTraceBytes {
		return nil, errFrame
	}

	all := make([]raftGroupTrace, 0, len(b)/encodedTraceBytes)
	for ; len(b) > 0; b = b[encodedTraceBytes:] {
		trace := raftGroupTrace{raftGroup: storage.RaftGroupID(binary.BigEndian.Uint64(b))}
		trace.Index = binary.BigEndian.Uint64(b[8:])
		copy(trace.Trace[:], b[16:])
		copy(trace.Span[:], b[32:])
		all = append(all, trace)
	}
	return all, nil
}

// addTraces adds the trace contexts of m to trace frame b, creating the frame if b is nil.
func (o *outbound) addTraces(b []byte, m RaftMessage) []byte {
	size := len(m.Traces) * encodedTraceBytes
	if b == nil {
		b = o.transport.newFrame(frameTraces, o.class, o.peer.id).newBuffer(size)
	}

	const limit = frameHeader + maxTracesPerFrame*encodedTraceBytes
	if len(b)+size > limit {
		return b // drop excess traces
	}
	return appendTraces(b, m)
}

// sendWithTraces sends the trace frame, if any, followed by its Raft frame.
func (o *outbound) sendWithTraces(traces, raft []byte) {
	if traces != nil {
		o.send(traces)
	}
	o.send(raft)
}

// handleTraceFrame stores the trace contexts for the peer's next Raft frame.
func (s *receiveState) handleTraceFrame(f frame) error {
	traces, err := parseTraces(f.body)
	if err == nil {
		s.traces = traces
	}
	return err
}

// attachTraces assigns the stored trace contexts to the messages that contain their entries.
func (s *receiveState) attachTraces(messages []RaftMessage) {
	if s.traces == nil {
		return
	}
	traces := s.traces
	s.traces = nil

	now := latency.Now()
	for n := range messages {
		m := &messages[n]
		entries := m.Message.GetEntries()
		if len(entries) == 0 {
			continue
		}

		first, last := entries[0].GetIndex(), entries[len(entries)-1].GetIndex()
		for _, trace := range traces {
			if trace.raftGroup == m.RaftGroup && trace.Index >= first && trace.Index <= last {
				m.Traces = append(m.Traces, trace.EntryTrace)
				m.Arrived = now
			}
		}
	}
}
