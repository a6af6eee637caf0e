package partition

import "github.com/troupe-mq/troupe/protocol/remotelog"

// InitialLog describes the log with which a recreated partition starts. It has no local records.
type InitialLog struct {
	Start int64 // log start offset; equal to End unless Remote is set
	End   int64 // offset of the first new record
	// Remote covers every offset from Start to End, or is empty.
	Remote remotelog.Manifest
	// Cleared is the ID of the latest RemoteClear request, which must not be executed again.
	Cleared int64
}

// Snapshot returns the state machine snapshot of a partition that has the log l.
func (l InitialLog) Snapshot() []byte {
	p := New(Limits{})
	p.start = l.Start
	p.next = l.End
	if len(l.Remote) == 0 {
		return p.Snapshot()
	}

	p.remote = RemoteState{Manifest: l.Remote, LocalStart: l.End, Cleared: l.Cleared, Used: true}
	for _, r := range l.Remote {
		p.maxTime = max(p.maxTime, r.MaxTimestamp)
	}

	// The original epochs are lost. With any higher epoch, a consumer that validates an older one
	// would detect a truncation and read all remote records again.
	p.epochs = []Epoch{{Epoch: 0, Start: l.Start}}
	return p.Snapshot()
}
