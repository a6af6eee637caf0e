package adminlog

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// Requester identifies the originator of changes, without retaining its request. The zero value
// logs nothing.
type Requester struct {
	Log     *slog.Logger   // nil disables the node log
	Audit   *audit.Log     // may be nil
	Request audit.Decision // only the fields that identify the request are set
	Address string         // client address, with the port if there is one
	// RequestEvent is the event with which the caller logs the whole request. A metadata command
	// with the same event is omitted, so that the change is logged once.
	RequestEvent string
}

// Mirror returns the Requester of the changes that the named mirror copies. Its principal is
// Mirror:NAME, and its address is the loopback address.
func Mirror(name string, log *slog.Logger, auditLog *audit.Log) Requester {
	host := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	client := authz.Client{Principal: authz.Principal{Type: "Mirror", Name: name}, Host: host}
	return Requester{
		Log: log.With("mirror", name), Audit: auditLog, Address: host.String(),
		Request: audit.Decision{Client: client, Service: "Mirror", API: "Sync"},
	}
}

type requesterKey struct{}

// WithRequester returns a context whose changes are logged as those of r.
func WithRequester(ctx context.Context, r Requester) context.Context {
	return context.WithValue(ctx, requesterKey{}, r)
}

// RequesterOf returns the Requester of ctx, or the zero value if a node acts on its own.
func RequesterOf(ctx context.Context) Requester {
	r, _ := ctx.Value(requesterKey{}).(Requester)
	return r
}

func (r Requester) logsNothing() bool { return r.Log == nil && r.Audit == nil }

// Attrs returns the attributes of a node log record about an event that r caused.
func (r Requester) Attrs(event string, attrs ...any) []any {
	return slices.Concat([]any{"event", event}, attrs,
		[]any{"principal", Label(r.Request.Client.Principal.String())},
		[]any{"client", r.Address, "client_id", Label(r.Request.ClientID)})
}

// LogChange records a completed change in the node log and the audit log.
func (r Requester) LogChange(change Change) {
	if r.Log != nil {
		r.Log.Info(change.message, r.Attrs(change.event, change.attrs...)...)
	}
	r.auditChange(change, false)
}

// LogUnconfirmed is like LogChange for a change whose outcome is unknown because of err.
func (r Requester) LogUnconfirmed(change Change, err error) {
	if r.Log != nil {
		r.Log.Warn("administrative change was not confirmed and may still be applied",
			r.Attrs("admin.unconfirmed", append(change.attrs, "change", change.event, "error", err)...)...)
	}
	r.auditChange(change, true)
}

// auditChange names every resource of a change, in events of bounded size. The request's
// authorization has a separate event, because it precedes the validation.
func (r Requester) auditChange(change Change, isUnconfirmed bool) {
	d := r.Request
	d.Operation, d.Allowed, d.IsExempt = change.operation, true, true
	for resources := range slices.Chunk(change.resources, maxLoggedItems) {
		d.Change = &audit.Change{
			Event: change.event, Resources: resources, Settings: change.settings, Parameters: change.Parameters,
			IsUnconfirmed: isUnconfirmed, IsRoutine: change.IsRoutine,
		}
		r.Audit.Record(d)
	}
}
