package console

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"html/template"
	"io"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// pageData is the root object of every page template.
type pageData struct {
	Title string
	Body  any
	// Warnings describe the parts of the page that could not be loaded.
	Warnings []string

	Page       string // template name, which the browser tests use for coverage
	Section    string // active navigation entry
	User       string // empty if anonymous
	CanLogIn   bool   // a SASL listener is available
	Token      string // see newFormToken
	Node       int32
	Version    string
	RenderedAt string
	// Permissions selects the links and actions that the page offers.
	Permissions permissions
	// RefreshSeconds is the auto-refresh interval in browsers with JavaScript. Zero disables it.
	RefreshSeconds int
	// OtherConsoles are offered if this node stops responding. They require Describe on the cluster.
	OtherConsoles []consoleLink

	status int // of a page that reports invalid input itself; zero selects 200
}

// addWarning adds a warning to the page if err is not nil.
func (d *pageData) addWarning(summary string, err error) {
	if err != nil {
		d.Warnings = append(d.Warnings, summary+": "+formatError(err))
	}
}

// maxReadErrorsShown limits the per-partition warnings, because a failed node may host thousands of
// partitions.
const maxReadErrorsShown = 5

// warnUnreadPartitions adds warnings for failed and postponed cursors and returns their count.
func (d *pageData) warnUnreadPartitions(cursors []*cursor) (n int) {
	for _, cur := range cursors {
		if cur.err == nil {
			continue
		}
		n++
		if n <= maxReadErrorsShown {
			d.addWarning("partition "+strconv.Itoa(int(cur.Partition))+" cannot be read", cur.err)
		}
	}

	if n > maxReadErrorsShown {
		d.Warnings = append(d.Warnings, pluralize(n-maxReadErrorsShown, "more partition")+" cannot be read")
	}

	postponed := slices.DeleteFunc(slices.Clone(cursors), func(c *cursor) bool { return c.postponed == nil })
	if len(postponed) > 0 {
		d.addWarning(pluralize(len(postponed), "partition")+" will be read on the next page", postponed[0].postponed)
	}
	return n + len(postponed)
}

// httpError is a request error with an HTTP status code.
type httpError struct {
	status int
	text   string
}

func (e httpError) Error() string { return e.text }

// StatusError returns an error that the console displays with an HTTP status code.
func StatusError(status int, text string) error { return httpError{status: status, text: text} }

func notFound(text string) error { return httpError{status: http.StatusNotFound, text: text} }
func badInput(text string) error { return httpError{status: http.StatusBadRequest, text: text} }
func conflict(text string) error { return httpError{status: http.StatusConflict, text: text} }

// templates maps a templateKey to its *template.Template.
var templates sync.Map

// templateKey includes the root URL, because nested templates have no access to the request.
type templateKey struct {
	name string
	root rootURL
}

// pageTemplate returns the named page with the shared layout. It parses the page on first use,
// because most brokers never serve one.
func pageTemplate(name string, root rootURL) *template.Template {
	key := templateKey{name: name, root: root}
	if page, ok := templates.Load(key); ok {
		return page.(*template.Template)
	}

	page := template.New("layout.html").Funcs(templateFuncs).Funcs(root.templateFuncs())
	template.Must(page.ParseFS(files, "pages/layout.html", "pages/partials.html", path.Join("pages", name+".html")))
	templates.Store(key, page)
	return page
}

// pageHandler returns a handler that calls load and renders the named template. The name is also
// the default navigation section.
func (c *Console) pageHandler(
	name string, load func(context.Context, *http.Request) (*pageData, error),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), c.options.PageTimeout)
		defer cancel()

		v, err := load(ctx, r)
		if err != nil {
			c.renderError(w, r, err)
			return
		}
		c.renderPage(w, r, cmp.Or(v.status, http.StatusOK), name, v)
	}
}

// authorizationErrors lists the Kafka errors that map to 403 Forbidden.
var authorizationErrors = []error{
	kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	kerr.TransactionalIDAuthorizationFailed,
}

// httpStatusOf returns the HTTP status code for err.
func httpStatusOf(err error) int {
	var httpErr httpError
	var kafkaErr *kerr.Error
	switch {
	case errors.As(err, &httpErr):
		return httpErr.status
	case adminclient.HasCause(err, reqmem.ErrExhausted):
		return http.StatusServiceUnavailable
	case slices.ContainsFunc(authorizationErrors, func(e error) bool { return errors.Is(err, e) }):
		return http.StatusForbidden
	case errors.As(err, &kafkaErr) && !kafkaErr.Retriable:
		return http.StatusBadRequest // a retry would fail too
	}
	return http.StatusBadGateway
}

const basicChallenge = `Basic realm="troupe", charset="UTF-8"`

// renderError responds with an error page.
func (c *Console) renderError(w http.ResponseWriter, r *http.Request, err error) {
	status := httpStatusOf(err)
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", basicChallenge)
	}

	title := http.StatusText(status)
	if status == http.StatusBadGateway {
		title = "Request failed"
	}
	c.renderPage(w, r, status, "error", &pageData{Title: title, Body: formatError(err)})
}

func (c *Console) renderPage(w http.ResponseWriter, r *http.Request, status int, name string, page *pageData) {
	if page.Section == "" {
		page.Section = name
	}
	page.Page = name
	if status != http.StatusUnauthorized { // do not display a user name that failed authentication
		page.User, _, _ = r.BasicAuth()
	}

	page.Token = c.newFormToken(r)
	page.CanLogIn = c.options.SASLListener != nil

	page.Permissions = c.permissionsOf(r)
	if page.Permissions.viewsStatus() {
		page.OtherConsoles = c.otherConsoles()
	}
	page.Node = int32(c.options.Node.Self())
	page.Version = c.options.Version
	page.RenderedAt = time.Now().UTC().Format("2006-01-02 15:04:05 UTC")

	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	// Escaping multiplies the size of stored text, so a large page is streamed.
	body := newResponseBody(w, status)
	buffered := bufio.NewWriterSize(body, responseChunkBytes)
	err := pageTemplate(name, rootOf(r)).Execute(buffered, page)
	if err == nil {
		err = buffered.Flush()
	}

	if err == nil {
		return
	}

	if !errors.Is(err, errResponseAborted) {
		c.options.Logger.Error("failed to render console page", "page", name, "error", err)
	}

	// Once the first bytes are sent, the status can no longer report the failure.
	if body.started {
		_, _ = io.WriteString(w, "<p>This page is incomplete; reload it.</p>") // the client may have disconnected
	} else {
		http.Error(w, "failed to render the page; see the node's log for details", http.StatusInternalServerError)
	}
}

// unprotectCommand matches the remedy of configdef.DeletionProtectedError, which has a form here.
var unprotectCommand = regexp.MustCompile(
	"run `troupe topic alter \\S+ --unset " + configdef.DeletionProtection + " --yes`")

const outageRemedy = "; unless a reload helps, the Cluster page or `troupe cluster status` names the cause"

// outageDescriptions replaces Kafka's descriptions that name no cause, or only an election.
var outageDescriptions = map[*kerr.Error]string{
	kerr.CoordinatorNotAvailable: "the coordinator is unavailable, as when too many nodes are down" + outageRemedy,
	kerr.LeaderNotAvailable:      "a partition has no leader, as when too many nodes are down" + outageRemedy,
}

// formatError returns the text to display for err.
func formatError(err error) string {
	switch {
	case isTooLarge(err):
		return tooLargeText
	case adminclient.HasCause(err, reqmem.ErrExhausted):
		return reqmem.ErrExhausted.Error()
	}

	if ids := silentNodes(err); ids != nil {
		return formatNodes(ids) + " did not respond"
	}

	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		err = shards.Errs[0].Err
	}

	var kafkaErr *kerr.Error
	switch {
	case errors.As(err, &kafkaErr):
		return kafkaErr.Message + ": " + cmp.Or(outageDescriptions[kafkaErr], kafkaErr.Description)
	case errors.Is(err, errNodeDown):
		return "a required node is down"
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out waiting for the cluster"
	}
	return unprotectCommand.ReplaceAllLiteralString(err.Error(),
		"clear "+configdef.DeletionProtection+" under Edit settings, without any other change")
}
