package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/troupe-mq/troupe/storage"
)

// VerifyEvent is one JSON line of the /debug/storage response. It reports progress; the final line
// sets End on success or Error on failure.
type VerifyEvent struct {
	storage.VerifyProgress
	End   *StoreVersions `json:"End,omitempty"`
	Error string         `json:"Error,omitempty"`
}

// StoreVersions holds a store's transaction versions.
type StoreVersions struct {
	Durable uint64 `json:"Durable"` // the last durable transaction
	Floor   uint64 `json:"Floor"`   // minimum version required when the store was opened, or 0 if unknown
}

// StoreVersionsOf returns the current versions of s.
func StoreVersionsOf(s storage.Store) StoreVersions {
	return StoreVersions{Durable: s.DurableVersion(), Floor: storage.FloorOf(s)}
}

// progressInterval is the interval between progress events without a report.
const progressInterval = time.Second

// ServeVerification verifies all data in s and streams the results as VerifyEvent lines.
func ServeVerification(ctx context.Context, w http.ResponseWriter, s storage.Store) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	encoder := json.NewEncoder(w)
	control := http.NewResponseController(w)

	lastSent := time.Now()
	send := func(event VerifyEvent) {
		_ = encoder.Encode(event) // a client disconnect also cancels ctx
		_ = control.Flush()
		lastSent = time.Now()
	}

	err := storage.Verify(ctx, s, func(v storage.VerifyProgress) {
		if v.Report != nil || time.Since(lastSent) > progressInterval {
			send(VerifyEvent{VerifyProgress: v})
		}
	})
	if err != nil {
		send(VerifyEvent{Error: err.Error()})
		return
	}

	versions := StoreVersionsOf(s)
	send(VerifyEvent{End: &versions})
}
