// Package audit logs authorization decisions and administrative changes to a dedicated file, one
// OCSF API Activity event per line.
//
// Denials are always logged, and allowed requests only for the configured operations. Logging never
// blocks on the file. Events above the rate limits are dropped and counted. Each client address has
// its own limit, so repeated denials cannot hide another client's events.
package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/logthrottle"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Rate limits for all clients together and for each client address.
const (
	maxEventsPerSecond       = 2000
	maxClientEventsPerSecond = 50
	maxQueuedEvents          = 4096 // events waiting to be written
)

// Numbers of routine changes per minute that skip the rate limits. An administrator changes many
// resources a few times each, whereas an application repeats its change.
const (
	maxExemptPerResource  = 5      // for each principal
	maxExemptPerPrincipal = 10_000 // bounds an application with more resources than a Keyed can track
)

// closeTimeout is the maximum time that a blocked file can delay Close.
const closeTimeout = 2 * time.Second

// Options configures a Log.
type Options struct {
	File    string            // opened for appending, and recreated after rotation
	Allowed []authz.Operation // operations logged even when allowed; authz.All selects all
	Node    int32
	Version string // build version
	Logger  *slog.Logger
	Fatal   func(error) // receives any panic of the writer goroutine
}

// Settings returns the values that nodes compare, so that a node that logs less is noticed.
func (o Options) Settings() configdef.Values {
	operations := o.Allowed
	if slices.Contains(operations, authz.All) {
		operations = []authz.Operation{authz.All}
	}

	var names []string
	for _, op := range operations {
		names = append(names, op.String())
	}
	return configdef.AuditValues(o.File != "", names)
}

// Decision is the result of one authorization check.
type Decision struct {
	Client    authz.Client
	ClientID  string // self-reported; may be empty
	Service   string // Kafka or HTTP
	API       string // name of the requested API
	Operation authz.Operation
	Resource  authz.Resource
	Allowed   bool
	// Change is set for the additional event that follows an administrative change. It replaces
	// Resource.
	Change *Change
	// IsExempt skips the rate limits, which would omit part of a large administrative change. See
	// also Change.IsRoutine.
	IsExempt bool
}

// Change describes an administrative change.
type Change struct {
	Event     string // name of the node log's event, such as topic.deleted
	Resources []authz.Resource
	Settings  []configdef.Change
	// Parameters holds the values of each parameter of an admin API request.
	Parameters    map[string][]string
	IsUnconfirmed bool // the change was submitted, and may have been committed
	// IsRoutine means that applications make the same change, so its exemption from the rate limits
	// ends if the principal repeats it on the first resource.
	IsRoutine bool
}

// Log is an audit log. It is safe for concurrent use, and a nil Log discards all decisions.
type Log struct {
	options Options
	allowed [1 << 7]bool // by operation
	lines   chan []byte
	done    chan struct{}
	err     error // error from closing the file; set before done is closed

	totalDropped atomic.Uint64

	exemptByResource, exemptByPrincipal logthrottle.Keyed // count routine changes

	mu             sync.Mutex
	closed         bool
	second         int64
	written        int
	eventsBySource map[netip.Prefix]int // events in the current second
	dropped        int                  // events dropped since the last queued event
}

// Open opens the audit file and starts the writer goroutine.
func Open(o Options) (*Log, error) {
	f, err := openFile(o.File)
	if err != nil {
		return nil, fmt.Errorf("audit.log: %w", err)
	}

	l := &Log{options: o, lines: make(chan []byte, maxQueuedEvents), done: make(chan struct{})}
	for _, op := range o.Allowed {
		l.allowed[op] = true
	}

	panics.Go("audit log", o.Fatal, func() {
		defer close(l.done)
		l.err = f.writeAll(l.lines, o.Logger, &l.totalDropped)
	})
	return l, nil
}

// ShouldRecord reports whether a decision with this operation and result is logged. It is cheap
// enough for hot paths.
func (l *Log) ShouldRecord(o authz.Operation, allowed bool) bool {
	return l != nil && (!allowed || l.allowed[authz.All] || l.allowed[o])
}

// Record queues d for writing, subject to ShouldRecord and the rate limits.
func (l *Log) Record(d Decision) {
	if !l.ShouldRecord(d.Operation, d.Allowed) {
		return
	}

	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()

	isAdmitted := l.claimExemption(d, now) || l.allowEvent(preauth.SourcePrefix(d.Client.Host), now.Unix())
	if l.closed || !isAdmitted {
		l.dropped++
		l.totalDropped.Add(1)
		return
	}

	line, err := json.Marshal(l.newEvent(d, now))
	if err != nil { // unreachable: all fields are encodable
		return
	}

	// A request never waits for the file. All nodes often share one log collector, whose failure
	// would otherwise stop the cluster.
	select {
	case l.lines <- append(line, '\n'):
		l.dropped = 0
	default: // the queue is full
		l.dropped++
		l.totalDropped.Add(1)
	}
}

// Dropped returns the number of events lost to the rate limits, a full queue or write errors.
func (l *Log) Dropped() uint64 {
	if l == nil {
		return 0
	}
	return l.totalDropped.Load()
}

// claimExemption reports whether d skips the rate limits, and counts it if it is a routine change.
func (l *Log) claimExemption(d Decision, now time.Time) bool {
	if !d.IsExempt || d.Change == nil || !d.Change.IsRoutine {
		return d.IsExempt
	}

	key := [2]any{d.Client.Principal, d.Change.Resources[0]}
	ok, _ := l.exemptByResource.AllowN(now, key, time.Minute, maxExemptPerResource)
	if ok {
		ok, _ = l.exemptByPrincipal.AllowN(now, d.Client.Principal, time.Minute, maxExemptPerPrincipal)
	}
	return ok
}

// allowEvent reports whether an event is within the rate limits for the given Unix second, and
// counts it if so. The caller must hold l.mu.
func (l *Log) allowEvent(from netip.Prefix, second int64) bool {
	if second != l.second || l.eventsBySource == nil {
		l.second = second
		l.written = 0
		l.eventsBySource = make(map[netip.Prefix]int)
	}

	if l.written >= maxEventsPerSecond || l.eventsBySource[from] >= maxClientEventsPerSecond {
		return false
	}

	l.written++
	l.eventsBySource[from]++
	return true
}

// Close writes all queued events and closes the file. It fails if that exceeds closeTimeout.
func (l *Log) Close() error {
	if l == nil {
		return nil
	}

	l.mu.Lock()
	if !l.closed {
		l.closed = true
		close(l.lines)
	}
	l.mu.Unlock()

	select {
	case <-l.done:
		return l.err
	case <-time.After(closeTimeout):
		return fmt.Errorf("close audit log %s: writes did not finish within %s, so the last events may be missing",
			l.options.File, closeTimeout)
	}
}

// ParseOperations parses a comma-separated list of Kafka ACL operation names, including "all".
func ParseOperations(list string) (all []authz.Operation, err error) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if name == "" {
			continue
		}

		o, known := authz.ParseOperation(name)
		if !known {
			return nil, errors.New("unknown operation " + name +
				": use all or an ACL operation such as Write, Alter or AlterConfigs")
		}
		all = append(all, o)
	}
	return all, nil
}
