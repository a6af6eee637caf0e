package httpauth

import (
	"context"
	"net/http"
	"sync"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// Audited has the audit log know of every request that a handler refuses, whatever part of it does.
// Where the gate has not noted the refusal itself, the line names no operation.
func (g *Gate) Audited(next http.Handler) http.Handler {
	if g.options.Audit == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := &audited{ResponseWriter: w, gate: g, who: nobody(r)}
		a.request = r.WithContext(context.WithValue(r.Context(), auditedKey{}, a))
		next.ServeHTTP(a, a.request)
	})
}

// Note has the audit log know what a page has decided by an operation on the cluster.
func (g *Gate) Note(r *http.Request, v Visitor, o authz.Operation, refusal *Refusal) {
	if refusal != nil || !g.open() {
		g.note(r, v, o, refusal)
	}
}

// Known tells Audited who has sent a request: else it is refused as nobody's.
func Known(r *http.Request, v Visitor) { update(r, func(a *audited) { a.who = v }) }

// noted tells Audited that a request has its line, if it was refused.
func noted(r *http.Request, refusal *Refusal) {
	update(r, func(a *audited) { a.noted = a.noted || refusal != nil })
}

type auditedKey struct{}

// audited is the answer to a request, and what is known of that so far.
type audited struct {
	http.ResponseWriter
	gate    *Gate
	request *http.Request

	mu    sync.Mutex // a page may ask for several things at a time
	who   Visitor
	noted bool
}

func update(r *http.Request, change func(*audited)) {
	if a, ok := r.Context().Value(auditedKey{}).(*audited); ok {
		a.mu.Lock()
		defer a.mu.Unlock()
		change(a)
	}
}

// WriteHeader implements http.ResponseWriter.
func (a *audited) WriteHeader(code int) {
	a.mu.Lock()
	who, noted := a.who, a.noted
	a.mu.Unlock()
	switch code {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests:
		if !noted {
			a.gate.note(a.request, who, 0, &Refusal{Code: code})
		}
	}
	a.ResponseWriter.WriteHeader(code)
}

// Unwrap is for http.ResponseController.
func (a *audited) Unwrap() http.ResponseWriter { return a.ResponseWriter }
