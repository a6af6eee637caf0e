package httpapi

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// registerMirrorRoutes adds the endpoints for `troupe mirror`.
func registerMirrorRoutes(m *httplimit.Mux, n ClusterAdmin, a mirror.Admin, g *httpauth.Gate) {
	m.HandleFunc("GET /admin/mirrors", g.RequireDescribe(jsonHandler(
		func(ctx context.Context, _ *http.Request) (any, error) {
			all, err := a.List(ctx)
			return convertAll(all, toMirrorSummary), err
		})))

	m.HandleFunc("GET /admin/mirror", g.RequireDescribe(jsonHandler(
		func(ctx context.Context, r *http.Request) (any, error) {
			status, err := a.Status(ctx, r.FormValue("mirror"))
			return toMirrorStatus(status), err
		})))

	for route, handler := range map[string]http.HandlerFunc{
		"POST /admin/mirror/create": mirrorHandler(n,
			func(ctx context.Context, name string, d adminapi.MirrorDefinition) (any, error) {
				var created adminapi.MirrorCreation
				definition := fromMirrorDefinition(d)
				definition.Warn = func(message string) { created.Warnings = append(created.Warnings, message) }
				err := a.Create(ctx, name, definition)
				return created, err
			}),
		"POST /admin/mirror/update": mirrorHandler(n,
			func(ctx context.Context, name string, d adminapi.MirrorDefinition) (any, error) {
				return struct{}{}, a.Update(ctx, name, fromMirrorDefinition(d))
			}),
		"POST /admin/mirror/attach": mirrorHandler(n,
			func(ctx context.Context, name string, t adminapi.MirrorAttachment) (any, error) {
				return struct{}{}, a.Attach(ctx, name, t)
			}),
		"POST /admin/mirror/attach-topics": mirrorHandler(n,
			func(ctx context.Context, name string, r adminapi.MirrorAttachments) (any, error) {
				return struct{}{}, a.Attach(ctx, name, r.Topics...)
			}),
		"POST /admin/mirror/recopy": mirrorHandler(n,
			func(ctx context.Context, name string, r adminapi.MirrorRecopy) (any, error) {
				return struct{}{}, a.Recopy(ctx, name, r.Topic, r.Partition)
			}),
		"POST /admin/mirror/pause": mirrorHandler(n,
			func(ctx context.Context, name string, _ struct{}) (any, error) {
				return struct{}{}, a.SetPaused(ctx, name, true)
			}),
		"POST /admin/mirror/resume": mirrorHandler(n,
			func(ctx context.Context, name string, _ struct{}) (any, error) {
				return struct{}{}, a.SetPaused(ctx, name, false)
			}),
		"POST /admin/mirror/delete": mirrorHandler(n,
			func(ctx context.Context, name string, _ struct{}) (any, error) {
				return struct{}{}, a.Delete(ctx, name)
			}),
		"POST /admin/mirror/promote": mirrorHandler(n,
			func(ctx context.Context, name string, o adminapi.MirrorPromotion) (any, error) {
				status, err := a.Promote(ctx, name, o)
				return toMirrorStatus(status), err
			}),
	} {
		m.HandleFunc(route, g.RequireAlter(handler))
	}
}

// mirrorHandler decodes a JSON request body. The body can contain credentials, so errors do not
// quote it, and it is never parsed as a form, whose values are logged.
func mirrorHandler[T any](
	n ClusterAdmin, handle func(ctx context.Context, name string, body T) (any, error),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		jsonHandler(func(ctx context.Context, r *http.Request) (any, error) {
			r.Form = r.URL.Query()

			var body T
			decoder := json.NewDecoder(r.Body)
			decoder.DisallowUnknownFields()
			if _, empty := any(body).(struct{}); !empty {
				if err := decoder.Decode(&body); err != nil {
					return nil, badRequest("the request body is not a JSON object with the documented fields")
				}
			}

			result, err := handle(ctx, r.FormValue("mirror"), body)
			describeMirrorChange(w, n, body, result)
			return result, err
		})(w, r)
	}
}
