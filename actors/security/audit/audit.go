// Package audit writes down who was allowed to do what, and who was not: a line for a decision, in
// the form of OCSF's API activity (event.go), to a file of its own (file.go).
//
// What is refused is always written, what is allowed only of operations that were chosen. Nobody
// waits for the file. What comes too fast is left out and counted, of each client apart: who is
// refused again and again hides nobody else.
package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
)

// How many lines there are at most in a second, of all clients and of one.
const (
	mostLines   = 2000
	mostOfOne   = 50
	mostWaiting = 4096 // for the file
)

// Options are what a Log is opened with.
type Options struct {
	File    string            // is appended to; one that was moved away is made anew
	Allowed []authz.Operation // that are written though they were allowed; authz.All: every one
	Node    int32
	Version string // of the build
	Logger  *slog.Logger
}

// Decision is what is written.
type Decision struct {
	Client    authz.Client
	ClientID  string // what the client calls itself; may be empty
	Service   string // Kafka or HTTP
	API       string // what was asked for
	Operation authz.Operation
	Resource  authz.Resource
	Allowed   bool
}

// Log writes decisions down. A nil Log writes nothing. All methods are safe for any goroutine.
type Log struct {
	options Options
	allowed [1 << 7]bool // by operation
	lines   chan []byte
	ended   chan struct{}
	err     error // of the file's end; set before ended is closed

	mu      sync.Mutex
	closed  bool
	second  int64
	written int
	of      map[netip.Prefix]int // lines in this second
	leftOut int                  // since the last line
}

// Open opens a log, or tells why it cannot be written.
func Open(o Options) (*Log, error) {
	f, err := openFile(o.File)
	if err != nil {
		return nil, fmt.Errorf("audit.log: %w", err)
	}
	l := &Log{options: o, lines: make(chan []byte, mostWaiting), ended: make(chan struct{})}
	for _, op := range o.Allowed {
		l.allowed[op] = true
	}
	go func() {
		defer close(l.ended)
		l.err = f.writeAll(l.lines, o.Logger)
	}()
	return l, nil
}

// Wants reports whether a decision over an operation is to be written. It costs next to nothing.
func (l *Log) Wants(o authz.Operation, allowed bool) bool {
	return l != nil && (!allowed || l.allowed[authz.All] || l.allowed[o])
}

// Note writes a decision down if it is wanted.
func (l *Log) Note(d Decision) {
	if !l.Wants(d.Operation, d.Allowed) {
		return
	}
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || !l.room(preauth.Network(d.Client.Host), now.Unix()) {
		l.leftOut++
		return
	}
	line, err := json.Marshal(l.event(d, now))
	if err != nil { // there is nothing in it that has no JSON
		return
	}
	select {
	case l.lines <- append(line, '\n'):
		l.leftOut = 0
	default: // the disk is slower than that
		l.leftOut++
	}
}

// room reports whether there may be another line of a client in a second, which is then counted.
// The caller holds mu.
func (l *Log) room(from netip.Prefix, second int64) bool {
	if second != l.second || l.of == nil {
		l.second, l.written, l.of = second, 0, make(map[netip.Prefix]int)
	}
	if l.written >= mostLines || l.of[from] >= mostOfOne {
		return false
	}
	l.written++
	l.of[from]++
	return true
}

// Close ends the log once what was noted is written.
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
	<-l.ended
	return l.err
}

// ParseOperations reads Kafka's names of operations with commas between; "all" is every one.
func ParseOperations(list string) (all []authz.Operation, err error) {
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		o, known := authz.OperationNamed(name)
		if !known {
			return nil, errors.New("there is no operation " + name + ": all, or those of ACLs, such as Write, Alter, AlterConfigs")
		}
		all = append(all, o)
	}
	return all, nil
}
