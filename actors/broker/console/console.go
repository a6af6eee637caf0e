package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"embed"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/httpauth"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/lagtrend"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition/redrive"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Node is what a node tells of itself and its cluster that clients cannot ask for.
type Node interface {
	Self() metadata.NodeID
	Health(context.Context) health.Cluster
	Cluster(context.Context) (node.ClusterStatus, error)
	Topic(ctx context.Context, topic string) ([]node.ReplicaStatus, error)
	Throttled(context.Context) ([]node.Throttled, error)
	Trends(ctx context.Context, coordinator metadata.NodeID, of []lagtrend.Group) []lagtrend.Series
}

// Options are what a console is made with.
type Options struct {
	Node Node
	// Brokers are where clients that need not say who they are connect to (host:port); empty if there
	// is no such listener: then only what the node itself tells is shown.
	Brokers []string
	// Door is where clients log in by a password; nil: nowhere.
	Door    *Door
	Gate    *httpauth.Gate   // says who asks, and who may know how the cluster is
	Schemas *schema.Registry // decodes messages; nil: none is decoded
	Logger  *slog.Logger     // nil: nothing is logged
	Version string           // of the build
	// Access returns who may do what as of now; nil: everybody everything.
	Access func() authz.Authorizer
	// PageTime is what a page may take; 0: pageTime.
	PageTime time.Duration
}

// Console answers the requests below Path. All methods are safe for any goroutine.
type Console struct {
	options Options
	mux     *http.ServeMux
	reading chan struct{} // a place for each page that may read records at a time
	opening chan struct{} // a place for each batch that may be inflated at a time

	trends   lagtrend.Keeper // of groups that somebody looks at
	redrives redrive.Jobs

	secret [32]byte // of this run: keys of visitors are made with it

	mu       sync.Mutex
	visitors map[visitorKey]*visitor
	closed   bool
}

// Path is below which the console answers.
const Path = "/console/"

// pageTime bounds what a page may take: a node that is dead is asked in vain for a while.
const pageTime = 15 * time.Second

// readers is how many pages read records at the same time: each holds some megabytes of them.
const readers = 4

//go:embed pages
var files embed.FS

// New makes a console. It connects to the cluster once somebody looks.
func New(o Options) *Console {
	if o.Gate == nil {
		o.Gate = httpauth.New(httpauth.Options{})
	}
	if o.Access == nil {
		o.Access = func() authz.Authorizer { return authz.Open{} }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.PageTime = cmp.Or(o.PageTime, pageTime)
	c := &Console{options: o, mux: http.NewServeMux(), reading: make(chan struct{}, readers), opening: make(chan struct{}, 1), visitors: map[visitorKey]*visitor{}}
	rand.Read(c.secret[:]) // never fails
	c.routes()
	return c
}

func (c *Console) routes() {
	c.mux.HandleFunc("GET "+Path+"{$}", c.page("cluster", c.clusterPage))
	c.mux.HandleFunc("GET "+Path+"topics", c.page("topics", c.topicsPage))
	c.mux.HandleFunc("GET "+Path+"topics/{topic}", c.page("topic", c.topicPage))
	c.mux.HandleFunc("GET "+Path+"topics/{topic}/messages", c.page("messages", c.messagesPage))
	c.mux.HandleFunc("GET "+Path+"topics/{topic}/{partition}", c.page("partition", c.partitionPage))
	c.mux.HandleFunc("GET "+Path+"topics/{topic}/{partition}/{offset}", c.page("message", c.messagePage))
	c.mux.HandleFunc("GET "+Path+"topics/{topic}/{partition}/{offset}/{part}", c.download)
	c.mux.HandleFunc("GET "+Path+"groups", c.page("groups", c.groupsPage))
	// the name of a group may be anything, and is no part of the path
	c.mux.HandleFunc("GET "+Path+"group", c.page("group", c.groupPage))
	c.mux.HandleFunc("GET "+Path+"transactions", c.page("transactions", c.transactionsPage))
	c.mux.HandleFunc("GET "+Path+"access", c.page("access", c.accessPage))
	c.mux.HandleFunc("GET "+Path+"quotas", c.page("quotas", c.quotasPage))
	c.mux.HandleFunc("GET "+Path+"nodes/{node}", c.page("node", c.nodePage))
	c.mux.HandleFunc("GET "+Path+"login", c.login)
	for _, form := range []struct {
		path, name string
		page       func(context.Context, *http.Request) (*view, error)
		do         func(context.Context, *http.Request) (string, error)
	}{
		{"new-topic", "new-topic", c.newTopicPage, c.createTopic},
		{"topics/{topic}/new", "new-message", c.newMessagePage, c.produce},
		{"topics/{topic}/{partition}/{offset}/redrive", "redrive", c.redrivePage, c.redrive},
		{"group/reset", "reset", c.resetPage, c.reset},
		{"group/letters", "letters", c.lettersPage, c.redriveLetters},
		{"group/redrive", "redriving", c.redrivingPage, c.redriveAll},
	} {
		c.mux.HandleFunc("GET "+Path+form.path, c.page(form.name, form.page))
		c.mux.HandleFunc("POST "+Path+form.path, c.change(form.name, form.page, form.do))
	}
	c.mux.HandleFunc("GET "+Path+"style.css", asset("style.css", "text/css; charset=utf-8"))
	c.mux.HandleFunc("GET "+Path+"script.js", asset("script.js", "text/javascript; charset=utf-8"))
	c.mux.HandleFunc("GET "+Path+"icon.svg", asset("icon.svg", "image/svg+xml"))
	c.mux.HandleFunc("GET "+Path, c.page("cluster", func(context.Context, *http.Request) (*view, error) {
		return nil, notFound("there is no such page")
	}))
}

// policy lets a page use what the console itself serves, and nothing else; no page can be shown
// inside another one.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	// by no-referrer a browser would hide from the console itself where its forms come from
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store") // records are nobody else's business
	c.mux.ServeHTTP(w, r)
}

// EndJobs stops what visitors have begun, and lets none begin more. It is for while the cluster can
// still be told how far they have come.
func (c *Console) EndJobs() { c.redrives.Close() }

// Close ends the console's connections to the cluster.
func (c *Console) Close() {
	c.EndJobs()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.options.Schemas != nil {
		c.options.Schemas.Close()
	}
	for key, v := range c.visitors {
		v.end()
		delete(c.visitors, key)
	}
}

func asset(name, kind string) http.HandlerFunc {
	content, err := files.ReadFile("pages/" + name)
	if err != nil {
		panic(err) // it is embedded
	}
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", kind)
		w.Header().Set("Cache-Control", "max-age=300")
		_, _ = w.Write(content) // the client went away
	}
}
