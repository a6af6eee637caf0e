package httpauth

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// changeRecorder is a ResponseWriter that collects the outcome of an administrative request.
type changeRecorder struct {
	http.ResponseWriter
	status     int
	hasOutcome bool       // SetOutcome was called
	parameters url.Values // see AddParameter
}

// WriteHeader implements http.ResponseWriter.
func (c *changeRecorder) WriteHeader(status int) {
	if !c.hasOutcome {
		c.status = status
	}
	c.ResponseWriter.WriteHeader(status)
}

// Unwrap supports http.ResponseController.
func (c *changeRecorder) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// SetOutcome replaces the status that RequireAlter logs, for a response whose status does not
// reveal the outcome. http.StatusNotModified means that the request changed nothing.
func SetOutcome(w http.ResponseWriter, status int) {
	if recorder, ok := w.(*changeRecorder); ok {
		recorder.status, recorder.hasOutcome = status, true
	}
}

// AddParameter adds a value from a request's body or result to the change that RequireAlter logs.
// It must not be a secret. Empty values are omitted.
func AddParameter(w http.ResponseWriter, name, value string) {
	if recorder, ok := w.(*changeRecorder); ok && value != "" {
		recorder.parameters.Add(name, value)
	}
}

// loggedParameters are the form parameters of the administrative endpoints. A client could have put
// a credential in any other parameter.
var loggedParameters = []string{
	"accept-data-loss", "all", "allow-lagging-replicas", "as", "before", "cancel", "cluster", "count", "dry-run",
	"from-source", "full", "incarnation", "keep-referenced", "lost", "mirror", "missing-topics", "node", "on",
	"partition", "plan", "point", "replication-factor", "require-complete", "resume-from", "set",
	"skip-access-control", "skip-existing", "skip-offsets", "topic", "yes",
}

// requester identifies the caller of r in the node log and the audit log.
func (g *Gate) requester(r *http.Request, v Caller) adminlog.Requester {
	return adminlog.Requester{
		Log: g.options.Logger, Audit: g.options.Audit, Request: auditRequest(r, v, 0), Address: r.RemoteAddr,
	}
}

// serveChange calls next, and logs the request and the changes that it causes. The request's event
// derives from the path: /admin/read-replicas becomes admin.read_replicas.
func (g *Gate) serveChange(w http.ResponseWriter, r *http.Request, v Caller, next http.HandlerFunc) {
	path := protocol.SanitizeLabel(r.URL.Path)
	from := g.requester(r, v)
	from.RequestEvent = "admin" + strings.NewReplacer("/", ".", "-", "_").Replace(strings.TrimPrefix(path, "/admin"))

	r = r.WithContext(adminlog.WithRequester(r.Context(), from))
	recorder := &changeRecorder{ResponseWriter: w, status: http.StatusOK, parameters: url.Values{}}
	next(recorder, r)

	parameters := recorder.parameters
	for _, name := range loggedParameters {
		for _, value := range r.Form[name] {
			if value != "" && !slices.Contains(parameters[name], value) {
				parameters.Add(name, value)
			}
		}
	}

	change := describeChange(from.RequestEvent, path, parameters)
	switch status := recorder.status; {
	case status == http.StatusNotModified: // The request changed nothing; see SetOutcome.
	case status < http.StatusBadRequest:
		from.LogChange(change)
	case status >= http.StatusInternalServerError:
		from.LogUnconfirmed(change, errors.New(http.StatusText(status)))
	}
}

func describeChange(event, path string, parameters url.Values) adminlog.Change {
	attrs := []any{"path", path, "parameters", protocol.SanitizeLabel(parameters.Encode())}
	if topics := parameters["topic"]; len(topics) == 1 {
		attrs = append(attrs, "topic", protocol.SanitizeLabel(topics[0]))
	}

	change := adminlog.NewChange(event, "administrative change applied", attrs...)
	change.Parameters = parameters
	if targets := targetsOf(parameters); len(targets) > 0 {
		change = change.On(authz.Alter, targets...)
	}
	return change
}

// targetsOf returns the resources that the parameters of a request name.
func targetsOf(parameters url.Values) (all []authz.Resource) {
	add := func(kind string, names []string) {
		for _, name := range names {
			all = append(all, adminlog.ClusterPart(kind+" "+name))
		}
	}

	add("mirror", parameters["mirror"])
	add("restore point", parameters["point"])
	add("cluster", parameters["cluster"])
	add("broker", parameters["node"])
	add("broker", strings.FieldsFunc(parameters.Get("lost"), func(r rune) bool { return r == ',' || r == ' ' }))
	for _, name := range slices.Concat(parameters["topic"], parameters["as"]) {
		all = append(all, adminlog.Topic(name))
	}
	return all
}

// logDeniedChange logs the denial of an administrative request in the node log.
func (g *Gate) logDeniedChange(r *http.Request, v Caller, denial *Denial) {
	if g.options.Logger != nil && !g.isTokenDiscovery(r, denial) {
		g.options.Logger.Warn("administrative request denied", g.requester(r, v).Attrs("access.denied",
			"path", protocol.SanitizeLabel(r.URL.Path), "status", denial.Code)...)
	}
}

// LogRegistryChange logs a change of the schema registry. See adminlog.RegistryChanged.
func (g *Gate) LogRegistryChange(r *http.Request, v Caller, o authz.Operation, operation, subject string) {
	g.requester(r, v).LogChange(adminlog.RegistryChanged(o, operation, subject))
}
