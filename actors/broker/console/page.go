package console

import (
	"bytes"
	"context"
	"errors"
	"html/template"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// view is what a template gets.
type view struct {
	Title string
	Body  any
	// Notes are what could not be had, each a sentence.
	Notes []string

	Page    string // the name of the template, by which a check in a browser knows what it has seen
	Section string // of the navigation
	User    string // who has logged in; "": nobody
	Door    bool   // one can log in
	Token   string // for forms
	Node    int32
	Version string
	At      string
	// Live is after how many seconds the page is loaded again, by browsers that run the script;
	// 0: never.
	Live int
}

// note adds what went wrong with a part of the page, if anything did.
func (v *view) note(what string, err error) {
	if err != nil {
		v.Notes = append(v.Notes, what+": "+inWords(err))
	}
}

// shownUnread is how many partitions that could not be read are named: a node that is down may
// have had thousands.
const shownUnread = 5

// unread notes which partitions could not be read, and returns how many.
func (v *view) unread(all []*cursor) (n int) {
	for _, one := range all {
		if one.err == nil {
			continue
		}
		if n++; n <= shownUnread {
			v.note("partition "+strconv.Itoa(int(one.Partition))+" cannot be read", one.err)
		}
	}
	if n > shownUnread {
		v.Notes = append(v.Notes, plural(n-shownUnread, "more partition")+" cannot be read")
	}
	return n
}

// refusal is an error of whoever asks, with its HTTP status.
type refusal struct {
	status int
	text   string
}

func (r refusal) Error() string { return r.text }

func notFound(text string) error { return refusal{http.StatusNotFound, text} }
func badInput(text string) error { return refusal{http.StatusBadRequest, text} }

// templates returns the pages, parsed when the first is asked for: most who start a broker never
// look.
var templates = sync.OnceValue(parsePages)

// parsePages returns the pages by name, each with the frame around it.
func parsePages() map[string]*template.Template {
	names, err := files.ReadDir("pages")
	if err != nil {
		panic(err) // they are embedded
	}
	all := map[string]*template.Template{}
	for _, f := range names {
		name, page := strings.CutSuffix(f.Name(), ".html")
		if page && name != "frame" && name != "parts" {
			all[name] = template.Must(template.New("frame.html").Funcs(functions).ParseFS(files, "pages/frame.html", "pages/parts.html", path.Join("pages", f.Name())))
		}
	}
	return all
}

// page answers with a template, whose name is also that of its section unless the view says
// otherwise.
func (c *Console) page(name string, look func(context.Context, *http.Request) (*view, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), c.options.PageTime)
		defer cancel()
		v, err := look(ctx, r)
		if err != nil {
			c.fail(w, r, err)
			return
		}
		c.render(w, r, http.StatusOK, name, v)
	}
}

// forbidden are what the cluster says to whom ACLs do not allow something.
var forbidden = []error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed}

// statusOf is how HTTP calls an error.
func statusOf(err error) int {
	var refused refusal
	var said *kerr.Error
	switch {
	case errors.As(err, &refused):
		return refused.status
	case slices.ContainsFunc(forbidden, func(e error) bool { return errors.Is(err, e) }):
		return http.StatusForbidden
	case errors.As(err, &said) && !said.Retriable:
		return http.StatusBadRequest // another try would be refused as well
	}
	return http.StatusBadGateway
}

// fail answers with a page that says what went wrong.
func (c *Console) fail(w http.ResponseWriter, r *http.Request, err error) {
	status := statusOf(err)
	if status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="troupe", charset="UTF-8"`)
	}
	c.render(w, r, status, "error", &view{Title: http.StatusText(status), Body: inWords(err)})
}

func (c *Console) render(w http.ResponseWriter, r *http.Request, status int, name string, v *view) {
	if v.Section == "" {
		v.Section = name
	}
	v.Page = name
	if status != http.StatusUnauthorized { // else they are not who they say
		v.User, _, _ = r.BasicAuth()
	}
	v.Token = c.token(r)
	v.Door = c.options.Door != nil
	v.Node, v.Version, v.At = int32(c.options.Node.Self()), c.options.Version, time.Now().UTC().Format("2006-01-02 15:04:05 UTC")
	var b bytes.Buffer
	if err := templates()[name].Execute(&b, v); err != nil {
		c.options.Logger.Error("a page of the console could not be made", "page", name, "error", err)
		http.Error(w, "this page could not be made; the node's log says why", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = b.WriteTo(w) // the client went away
}

// inWords is an error as people read it.
func inWords(err error) string {
	var coded *kerr.Error
	switch {
	case errors.As(err, &coded):
		return coded.Message + ": " + coded.Description
	case errors.Is(err, context.DeadlineExceeded):
		return "the cluster did not answer in time"
	}
	return err.Error()
}
