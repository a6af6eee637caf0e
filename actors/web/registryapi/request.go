package registryapi

import (
	"cmp"
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/protocol/registry"
)

const (
	// largeResponseBytes is the schema size above which a response counts as expensive.
	largeResponseBytes = 32 << 10
	// cacheFallbackDelay is the wait for the current state before a lookup tries the cached state.
	cacheFallbackDelay = time.Second
)

// request is the state of one API call.
type request struct {
	*handler
	ctx      context.Context
	cancel   context.CancelFunc // of ctx
	http     *http.Request
	response http.ResponseWriter
	query    url.Values
	args     []string // path segments that the route's wildcards matched
	context  string   // context prefix of a path under /contexts
	caller   httpauth.Caller
	state    *registry.State // set by sync, or to the cached state
	release  func()          // set by admit

	permissions *schemaregistry.Access // set by access

	labels host.Request // of the request counter
}

var errBusy = registry.Errorf(http.StatusTooManyRequests, "Too many concurrent requests; retry later")

// extendDeadline replaces r.ctx with a context whose deadline is later by d.
func (r *request) extendDeadline(d time.Duration) {
	if deadline, ok := r.ctx.Deadline(); ok {
		r.cancel()
		r.ctx, r.cancel = context.WithDeadline(r.http.Context(), deadline.Add(d))
	}
}

// admit waits until the request may use significant CPU time or memory: for a body, a change, a
// list or a large response.
func (r *request) admit() (err error) {
	if r.release == nil {
		r.release, err = r.admission.Acquire(r.ctx, r.caller.LimitKey())
	}
	if err != nil {
		return errBusy
	}
	return nil
}

func (r *request) releaseSlot() {
	if r.release != nil {
		r.release()
	}
}

// sync sets r.state to the current state, unless the request already has a state.
func (r *request) sync() (err error) {
	if r.state == nil {
		r.state, err = r.service.Current(r.ctx)
	}
	return err
}

// findCached calls find on the cached state, and again on the current state if it returns no
// version.
func (r *request) findCached(find func() (*registry.Version, error)) (*registry.Version, error) {
	r.state = r.service.Cached()
	if v, _ := find(); v != nil {
		return v, nil
	}

	r.state = nil
	if err := r.sync(); err != nil {
		return nil, err
	}
	return find()
}

// syncIfPossible tries to set r.state. The wait precedes admission, so that it does not accumulate
// while the partition is unavailable.
func (r *request) syncIfPossible() {
	ctx, cancel := context.WithTimeout(r.ctx, cacheFallbackDelay)
	defer cancel()
	r.state, _ = r.service.Current(ctx)
}

// findWithFallback calls find on the state of syncIfPossible, or else uses findCached. Serializers
// with registered schemas can therefore start while the partition is unavailable.
func (r *request) findWithFallback(find func() (*registry.Version, error)) (*registry.Version, error) {
	if r.state == nil {
		return r.findCached(find)
	}
	return find()
}

// withFormats runs use in the caller's compilation slot. See Service.WithFormats.
func withFormats[T any](r *request, use func(registry.Formats) (T, error)) (result T, err error) {
	r.service.WithFormats(r.ctx, r.gate.TenantOf(r.caller), func(f registry.Formats) { result, err = use(f) })
	return result, err
}

func (r *request) execute(c registry.Command) (registry.Result, error) {
	if err := r.admit(); err != nil {
		return registry.Result{}, err
	}
	c.Caller = r.gate.TenantOf(r.caller)
	result, err := r.service.Execute(r.ctx, c)
	if err == nil {
		r.gate.LogRegistryChange(r.http, r.caller, auditedOperation(c.Operation), string(c.Operation), c.Subject)
	}
	return result, err
}

// auditedOperation classifies a change for the audit log, regardless of the ACL that it requires.
func auditedOperation(o registry.Operation) authz.Operation {
	switch o {
	case registry.Register, registry.Merge:
		return authz.Create
	case registry.DeleteVersion, registry.DeleteSubject, registry.DeleteContext:
		return authz.Delete
	default:
		return authz.AlterConfigs
	}
}

func (r *request) flag(name string) bool { return strings.EqualFold(r.query.Get(name), "true") }

func (r *request) filter() registry.Filter {
	switch {
	case r.flag("deletedOnly"):
		return registry.SoftDeleted
	case r.flag("deleted"):
		return registry.All
	}
	return registry.Live
}

// versionNumber returns the version in the path, or 0 if the route has none.
func (r *request) versionNumber() (int32, error) {
	if len(r.args) < 2 {
		return 0, nil
	}
	text := strings.TrimSpace(r.args[1])
	if strings.EqualFold(text, "latest") || text == "-1" {
		return registry.Latest, nil
	}

	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, registry.Errorf(registry.InvalidVersion, "The specified version '%s' is not a valid version id. "+
			`Allowed values are between [1, 2^31-1] and the string "latest"`, text)
	}
	return int32(n), nil
}

// page returns the requested page of a list. It maps each item to a comparable value, and omits
// consecutive duplicates.
func page[T any](r *request, all iter.Seq[T], project func(T) any) (any, error) {
	offset, offsetErr := strconv.Atoi(cmp.Or(r.query.Get("offset"), "0"))
	limit, limitErr := strconv.Atoi(cmp.Or(r.query.Get("limit"), "-1"))
	if offsetErr != nil || limitErr != nil || offset < 0 {
		return nil, registry.Errorf(registry.BadRequest, "The offset and limit must be integers, and the offset must not be negative")
	}

	return jsonArray(func(yield func(any) bool) {
		var previous any
		count := -offset // elements yielded so far
		for item := range all {
			value := project(item)
			if value == previous {
				continue
			}
			previous = value

			count++
			if count <= 0 { // The item precedes the offset.
				continue
			}
			if !yield(value) || count == limit {
				return
			}
		}
	}), r.admit()
}
