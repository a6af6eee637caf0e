package actors

// Request is a message whose sender waits for a response. If the actor has stopped, the message
// must respond in its place, because the sender has no other way to stop waiting.
type Request interface {
	// OnUndelivered is called when the actor will never process the message. It must not block, and
	// may be called while the sender or another actor is processing a batch.
	OnUndelivered()
}

// NotifyUndelivered calls OnUndelivered on each message that implements Request.
func NotifyUndelivered(messages ...any) {
	for _, m := range messages {
		if a, ok := m.(Request); ok {
			a.OnUndelivered()
		}
	}
}
