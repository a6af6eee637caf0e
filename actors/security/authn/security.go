package authn

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Options are what the security of a node is made of.
type Options struct {
	Listeners []string          // by name
	Settings  map[string]string // Kafka's broker settings that were given
	Users     Users             // who can log in by SCRAM; nil: nobody
	HTTPS     bool              // HTTP is encrypted, and needs a certificate
	Links     Identity          // by which peers know the node; nil: they ask for none
	Logger    *slog.Logger
	Now       func() time.Time // default: the process's clock
}

// Users are the credentials for SCRAM. Safe for any goroutine.
type Users interface {
	// Credential returns that of a user; false if there is none.
	Credential(s sasl.Scram, user string) (sasl.Credential, bool)
	// Decoys are for users that there are not; nil if there never were any.
	Decoys() *sasl.Decoys
	// Token returns a delegation token; false if there is none.
	Token(id string) (metadata.Token, bool)
}

// Identity is a certificate with its key that somebody else looks after.
type Identity interface{ Get() *certs.Identity }

// nobody are no users.
type nobody struct{}

func (nobody) Credential(sasl.Scram, string) (sasl.Credential, bool) { return sasl.Credential{}, false }
func (nobody) Decoys() *sasl.Decoys                                  { return nil }
func (nobody) Token(string) (metadata.Token, bool)                   { return metadata.Token{}, false }

// Security is how clients of a node prove who they are. All methods are safe for any goroutine; a
// nil Security has no listener that asks for anything.
type Security struct {
	options   Options
	settings  configdef.Values // parsed options.Settings
	listeners map[string]*Listener
	web       *Web
	sources   []*certs.Source
	looked    []filewatch.Looker
	tokens    []*keySet // of issuers that are asked over the network
	attempts  attempts
	ownDecoys *sasl.Decoys // of this run
	delegated *delegated

	mu       sync.Mutex
	outcomes map[Outcome]uint64
}

// New makes the security of a node, or tells all that is wrong with the settings.
func New(o Options) (*Security, error) {
	if o.Now == nil {
		o.Now = actors.Goroutines{}.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Users == nil {
		o.Users = nobody{}
	}
	s := &Security{options: o, listeners: make(map[string]*Listener), outcomes: make(map[Outcome]uint64), ownDecoys: sasl.NewDecoys(NewSecret(), nil)}
	var err error
	if s.settings, err = configdef.ParseBroker(o.Settings); err != nil {
		return nil, err
	}
	s.delegated = &delegated{users: o.Users, key: s.settings[configdef.TokenSecret].Text(), now: o.Now, decoys: s.ownDecoys}
	for _, name := range o.Listeners {
		l, err := s.listener(name)
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", name, err)
		}
		s.listeners[name] = l
	}
	if err := s.openWeb(o.HTTPS); err != nil {
		return nil, fmt.Errorf("HTTP: %w", err)
	}
	return s, nil
}

// Listener returns how clients of a listener prove who they are; nil if they need not.
func (s *Security) Listener(name string) *Listener {
	if s == nil || s.listeners[name] == nil || s.listeners[name].Protocol == Plaintext {
		return nil
	}
	return s.listeners[name]
}

// Watch keeps certificates, users and keys of issuers in step with where they come from, until ctx
// ends.
func (s *Security) Watch(ctx context.Context, r actors.Runtime) {
	all := []func(){func() { filewatch.Watch(ctx, r, s.options.Logger, s.looked, nil) }}
	for _, k := range s.tokens {
		all = append(all, func() { k.refresh(ctx, r, s.options.Logger) })
	}
	actors.RunConcurrently(r, all...)
}

// Outcome is how a client's try to prove who it is ended.
type Outcome struct {
	Listener  string
	Mechanism string // of SASL, or TLS
	Result    string // ok or refused
}

// Expiry is when a certificate ends.
type Expiry struct {
	What     string
	NotAfter time.Time
}

// Reading is what was counted since the node started, and what its certificates say.
type Reading struct {
	Outcomes     map[Outcome]uint64
	Certificates []Expiry
}

// Read returns the newest Reading.
func (s *Security) Read() (r Reading) {
	if s == nil {
		return r
	}
	for _, c := range s.sources {
		r.ends(c.What(), c.Get())
	}
	if links := s.options.Links; links != nil {
		r.ends("peer.tls", links.Get())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Outcomes = make(map[Outcome]uint64, len(s.outcomes))
	for o, n := range s.outcomes {
		r.Outcomes[o] = n
	}
	return r
}

// ends notes when a certificate ends.
func (r *Reading) ends(what string, i *certs.Identity) {
	if !i.NotAfter.IsZero() {
		r.Certificates = append(r.Certificates, Expiry{what, i.NotAfter})
	}
}

func (s *Security) count(o Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outcomes[o]++
}
