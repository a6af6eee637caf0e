package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"embed"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/client/redrive"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/monitoring/lagtrend"
	"github.com/troupe-mq/troupe/actors/monitoring/tracebuffer"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/actors/web/internal/promapi"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Node provides the node and cluster state that the Kafka API does not expose.
type Node interface {
	Self() metadata.NodeID
	Health(context.Context) clusterhealth.Cluster
	LeaderlessPartitions(topic string) []int32
	Cluster(context.Context) (node.ClusterStatus, error)
	Topic(ctx context.Context, topic string) ([]node.ReplicaStatus, error)
	History(context.Context, history.Query) (reports []history.Report, missing []metadata.NodeID)
	Traces(ctx context.Context, q tracebuffer.Query, allows func(topic string) bool) tracebuffer.Report
	Throttled(context.Context) ([]node.Throttled, error)
	Trends(ctx context.Context, coordinator metadata.NodeID, groups []lagtrend.Group) []lagtrend.Series
}

// Options configures a Console.
type Options struct {
	Node    Node
	Mirrors mirror.Admin   // may be nil
	Backups backup.Service // may be nil
	// Brokers lists the host:port addresses of unauthenticated Kafka listeners. If it is empty,
	// anonymous users can see only the state that Node provides.
	Brokers []string
	// LocalAddresses maps the advertised addresses of those listeners to the addresses that the
	// console dials instead. A port mapping can make a node's advertised address unreachable from the
	// node.
	LocalAddresses map[string]string
	// SASLListener is the Kafka listener for password logins, or nil.
	SASLListener *SASLListener
	Gate         *httpauth.Gate       // authenticates requests and authorizes access to cluster state
	Schemas      recordcodec.Registry // external registry; if nil, records use Registry
	Registry     OpenRegistry         // nil if the built-in registry is disabled
	Logger       *slog.Logger         // nil disables logging
	Version      string               // build version
	// Access returns the current authorizer. If nil, all operations are allowed.
	Access func() authz.Authorizer
	// TopicDefault returns the value of a known topic setting for topics that do not override it.
	// DescribeConfigs omits defaults that derive from another unit, such as log.retention.hours. It
	// may be nil.
	TopicDefault func(name string) string
	// CheckOperation returns the error with which brokers would reject an operation on a topic,
	// regardless of permissions. It may be nil.
	CheckOperation func(topic string, op metadata.TopicOperation) error
	// IsDown reports whether the node that advertises a host:port address has failed. It may be nil.
	IsDown func(address string) bool
	// Prometheus is the base URL of the server that the dashboards query. It may be nil.
	Prometheus *url.URL
	// ClusterID returns the ID that labels the cluster's metrics. It is required with Prometheus.
	ClusterID func() string
	// RetainsTraces makes a record page search the trace buffers for the write of its record.
	RetainsTraces bool
	// PageTimeout limits the time to serve a page. Zero selects defaultPageTimeout.
	PageTimeout time.Duration
	// PageMemoryBytes limits the estimated memory for the Kafka responses of one request. Values below
	// minPageMemoryBytes are raised to it.
	PageMemoryBytes int64
}

// Console is the HTTP handler for Path. Its methods are safe for concurrent use.
type Console struct {
	options      Options
	mux          *httplimit.Mux
	redriveSlots chan struct{} // semaphore for batch decompression by redrives
	views        viewLimiter

	trends lagtrend.History // lag history of recently viewed groups

	histories nodeHistories

	prometheus *promapi.Client // nil if not configured

	groupSamples groupSampleCache
	redrives     redrive.Jobs

	secret      [32]byte      // random HMAC key for form tokens and session keys
	formSerial  atomic.Uint64 // serial number of the latest form token
	submissions submissionLog

	mu       sync.Mutex
	sessions map[sessionKey]*session
	uses     uint64 // number of session uses, which orders sessions for eviction
	closed   bool
}

// Path is the console's URL prefix.
const Path = "/console/"

// defaultPageTimeout allows for the time spent on requests to a failed node.
const defaultPageTimeout = 15 * time.Second

//go:embed pages
var files embed.FS

// New returns a console. It connects to the cluster on first use.
func New(o Options) *Console {
	if o.Gate == nil {
		o.Gate = httpauth.New(httpauth.Options{})
	}
	if o.Access == nil {
		o.Access = func() authz.Authorizer { return authz.AllowAll{} }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.PageTimeout = cmp.Or(o.PageTimeout, defaultPageTimeout)
	o.PageMemoryBytes = max(o.PageMemoryBytes, minPageMemoryBytes)

	c := &Console{
		options:      o,
		mux:          new(httplimit.Mux),
		redriveSlots: make(chan struct{}, 1),
		sessions:     map[sessionKey]*session{},
	}
	if o.Prometheus != nil {
		c.prometheus = promapi.New(o.Prometheus, o.Logger)
	}

	rand.Read(c.secret[:]) // never fails
	c.registerRoutes()
	return c
}

// Routes returns the http.ServeMux patterns of all pages, forms and assets.
func Routes() []string { return New(Options{}).mux.Patterns() }

func (c *Console) registerRoutes() {
	c.handle("GET "+Path+"{$}", c.pageHandler("cluster", c.clusterPage))
	c.handle("GET "+Path+"dashboards", c.limitViews(c.pageHandler("dashboard", c.dashboardPage)))
	c.handle("GET "+Path+"dashboards/{name}", c.limitViews(c.pageHandler("dashboard", c.dashboardPage)))
	c.handle("GET "+Path+"topics", c.pageHandler("topics", c.topicsPage))
	c.handle("GET "+Path+"topics/{topic}", c.pageHandler("topic", c.topicPage))
	c.handle("GET "+Path+"topics/{topic}/messages", c.limitViews(c.pageHandler("messages", c.messagesPage)))
	c.handle("GET "+Path+"topics/{topic}/{partition}", c.pageHandler("partition", c.partitionPage))
	c.handle("GET "+Path+"topics/{topic}/{partition}/{offset}",
		c.limitViews(c.pageHandler("message", c.messagePage)))
	c.handle("GET "+Path+"topics/{topic}/{partition}/{offset}/{part}", c.limitViews(c.handleDownload))
	c.handle("GET "+Path+"groups", c.pageHandler("groups", c.groupsPage))
	// Group IDs can contain any character, so they are passed as a query parameter.
	c.handle("GET "+Path+"group", c.pageHandler("group", c.groupPage))
	c.handle("GET "+Path+"clients", c.pageHandler("clients", c.clientsPage))
	c.handle("GET "+Path+"schemas", c.pageHandler("schemas", c.schemasPage))
	c.handle("GET "+Path+"subject", c.limitViews(c.pageHandler("subject", c.subjectPage)))
	c.handle("GET "+Path+"transactions", c.pageHandler("transactions", c.transactionsPage))
	c.handle("GET "+Path+"access", c.pageHandler("access", c.accessPage))
	c.handle("GET "+Path+"quotas", c.pageHandler("quotas", c.quotasPage))
	c.handle("GET "+Path+"mirrors", c.pageHandler("mirrors", c.mirrorsPage))
	c.handle("GET "+Path+"nodes/{node}", c.pageHandler("node", c.nodePage))
	c.handle("GET "+Path+"login", c.handleLogin)
	c.handle("GET "+Path+"logout", c.pageHandler("form", c.logoutPage))
	c.handle("POST "+Path+"logout", c.handleLogout)
	c.handle("GET "+Path+"events", c.pageHandler("events", c.eventsPage))
	c.handle("GET "+Path+"traces", c.limitViews(c.pageHandler("traces", c.tracesPage)))
	c.handle("GET "+Path+"traces/{id}", c.limitViews(c.pageHandler("trace", c.tracePage)))
	c.handle("GET "+Path+"backups", c.pageHandler("backups", c.backupsPage))

	for _, a := range adminActions {
		c.registerAdminAction(a)
	}

	for _, form := range []struct {
		path, name string
		page       func(context.Context, *http.Request) (*pageData, error)
		submit     submitFunc
		limited    bool // see limitViews
	}{
		{"new-topic", "new-topic", c.newTopicPage, c.createTopic, false},
		{"topics/{topic}/new", "new-message", c.newMessagePage, c.produceRecord, true},
		{"topics/{topic}/{partition}/{offset}/redrive", "redrive", c.redrivePage, c.redriveOne, true},
		{"topics/{topic}/{partition}/{offset}/resend", "resend", c.resendPage, c.resendRecord, true},
		{"subject/check", "check-schema", c.checkSchemaPage, nil, true},
		{"subject/register", "check-schema", c.checkSchemaPage, c.registerSchema, true},
		{"topics/{topic}/delete-records", "delete-records", c.deleteRecordsPage, c.deleteRecords, true},
		{"group/reset", "reset", c.resetPage, c.applyOffsetReset, false},
		{"group/letters", "dead-letters", c.deadLettersPage, c.redriveSelected, true},
		{"group/redrive", "redrive-job", c.redriveJobPage, c.startOrStopRedriveJob, false},
	} {
		get, post := c.pageHandler(form.name, form.page), c.formHandler(form.name, form.page, form.submit)
		if form.limited {
			get, post = c.limitViews(get), c.limitViews(post)
		}
		c.handle("GET "+Path+form.path, get)
		c.handle("POST "+Path+form.path, post)
	}

	c.mux.HandleFunc("GET "+Path+"style.css", assetHandler("style.css", "text/css; charset=utf-8"))
	c.mux.HandleFunc("GET "+Path+"script.js", assetHandler("script.js", "text/javascript; charset=utf-8"))
	c.mux.HandleFunc("GET "+Path+"icon.svg", assetHandler("icon.svg", "image/svg+xml"))

	c.handle("GET "+Path, c.pageHandler("cluster", func(context.Context, *http.Request) (*pageData, error) {
		return nil, notFound("page not found")
	}))
}

// contentSecurityPolicy allows only same-origin resources and forbids framing.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	// With no-referrer, browsers would hide the origin of the console's own forms.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store") // pages may contain confidential records
	c.mux.ServeHTTP(w, r)
}

// StopJobs stops running redrive jobs and rejects new ones. Call it while the cluster is still
// available, so that jobs can commit their progress.
func (c *Console) StopJobs() { c.redrives.Close() }

// Close stops all jobs and closes the console's connections. A running request closes its
// connections when it ends.
func (c *Console) Close() {
	c.StopJobs()
	if c.prometheus != nil {
		c.prometheus.Close()
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for key, v := range c.sessions {
		v.close()
		delete(c.sessions, key)
	}
}

func assetHandler(name, contentType string) http.HandlerFunc {
	content, err := files.ReadFile("pages/" + name)
	if err != nil {
		panic(err) // embedded files are always readable
	}

	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.Header().Set("Cache-Control", "max-age=300")
		_, _ = w.Write(content) // fails only if the client disconnected
	}
}
