package httpauth

import (
	"context"
	"net/http"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
)

// slotTimeout limits the wait for a slot of a route.
const slotTimeout = 30 * time.Second

// LimitKey identifies the caller in concurrency limits: by principal or, if it is anonymous, by
// source network.
func (v Caller) LimitKey() string {
	switch {
	case v.IsAdmin:
		return adminPrincipal.String()
	case v.Principal == authz.Anonymous:
		return preauth.SourcePrefix(v.Host).String()
	}
	return v.Principal.String()
}

// AllowAnonymous wraps a public route with the concurrency limits of Gate.RequireDescribe.
func AllowAnonymous(next http.HandlerFunc) http.HandlerFunc {
	slots := httplimit.NewSlots()
	return func(w http.ResponseWriter, r *http.Request) { withSlot(slots, anonymousCaller(r), next)(w, r) }
}

// withSlot wraps next to run in one of the caller's slots.
func withSlot(slots *httplimit.Slots, v Caller, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), slotTimeout)
		defer cancel()
		release, err := slots.Acquire(ctx, v.LimitKey())
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		defer release()

		next(w, r)
	}
}
