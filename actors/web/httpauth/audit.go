package httpauth

import (
	"context"
	"net/http"
	"sync"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// AuditDenials wraps next so that every 401, 403 and 429 response is written to the audit log. If
// the Gate did not audit the denial itself, the event has no operation.
func (g *Gate) AuditDenials(next http.Handler) http.Handler {
	if g.options.Audit == nil {
		return next
	}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := &auditWriter{ResponseWriter: w, gate: g, caller: anonymousCaller(r)}
		a.request = r.WithContext(context.WithValue(r.Context(), auditWriterKey{}, a))
		next.ServeHTTP(a, a.request)
	})
}

// AuditDecision records a handler's authorization decision for a cluster operation. Without an
// authorizer, it records only denials.
func (g *Gate) AuditDecision(r *http.Request, v Caller, o authz.Operation, denial *Denial) {
	if denial != nil || !g.hasNoAuthorizer() {
		g.writeAuditEvent(r, v, o, denial)
	}
}

// SetAuditCaller sets the caller that AuditDenials reports for r. The default is anonymous.
func SetAuditCaller(r *http.Request, v Caller) {
	updateAuditState(r, func(a *auditWriter) { a.caller = v })
}

// markDenialAudited prevents AuditDenials from recording the same denial again.
func markDenialAudited(r *http.Request, denial *Denial) {
	updateAuditState(r, func(a *auditWriter) { a.denialAudited = a.denialAudited || denial != nil })
}

type auditWriterKey struct{}

// auditWriter is a ResponseWriter that audits denials.
type auditWriter struct {
	http.ResponseWriter
	gate    *Gate
	request *http.Request

	mu            sync.Mutex // a handler may authorize several operations concurrently
	caller        Caller
	denialAudited bool
}

func updateAuditState(r *http.Request, change func(*auditWriter)) {
	if a, ok := r.Context().Value(auditWriterKey{}).(*auditWriter); ok {
		a.mu.Lock()
		defer a.mu.Unlock()
		change(a)
	}
}

// WriteHeader implements http.ResponseWriter.
func (a *auditWriter) WriteHeader(code int) {
	a.mu.Lock()
	caller := a.caller
	alreadyAudited := a.denialAudited
	a.mu.Unlock()

	switch code {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests:
		if !alreadyAudited {
			a.gate.writeAuditEvent(a.request, caller, 0, &Denial{Code: code})
		}
	}

	a.ResponseWriter.WriteHeader(code)
}

// Unwrap returns the underlying writer for http.ResponseController.
func (a *auditWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }
