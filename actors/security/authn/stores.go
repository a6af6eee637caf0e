package authn

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// listenerStores holds the key store and trust store of a TLS listener. It follows changes of both
// the files and the dynamic settings.
type listenerStores struct {
	listener string
	security *Security
	options  certs.ServerOptions
	current  atomic.Pointer[loadedStores]
	// suspended is set while a new trust store cannot be loaded. The previous store may contain
	// revoked CAs, so handshakes fail.
	suspended atomic.Bool

	mu    sync.Mutex // serializes Reload
	saved *savedStores
}

type loadedStores struct {
	settings certs.Stores
	source   *certs.Source
	config   *tls.Config
}

// newListenerStores loads the stores in the startup configuration. If they are unusable, it loads
// the stores that replaced them before the restart.
func newListenerStores(l *Listener, o certs.ServerOptions) (*listenerStores, error) {
	s := &listenerStores{listener: l.Name, security: l.security, options: o}
	var savedErr error
	s.saved, savedErr = openSavedStores(l.security.options.DataDir, l.Name)

	loaded, staticErr := s.load(s.resolve(nil))
	if staticErr != nil {
		if len(s.saved.settings) == 0 {
			return nil, errors.Join(staticErr, savedErr)
		}
		if loaded, savedErr = s.loadDynamic(s.resolve(s.saved.settings)); savedErr != nil {
			return nil, errors.Join(staticErr, fmt.Errorf("dynamic settings: %w", savedErr))
		}
		l.security.options.Logger.Warn("the configured keystore or truststore is unusable; using its dynamic replacement",
			"listener", l.Name, "error", staticErr)
	}

	s.current.Store(loaded)
	return s, nil
}

// resolve returns the store settings after applying the dynamic settings.
func (s *listenerStores) resolve(dynamic map[string]string) certs.Stores {
	in := s.security.settingsOf(s.listener)
	in.all = maps.Clone(in.all)
	maps.Copy(in.all, configdef.StoredValues(configdef.Broker, dynamic))
	return in.stores()
}

func (s *listenerStores) load(settings certs.Stores) (*loadedStores, error) {
	source, err := certs.Open(s.Name(), settings)
	if err != nil {
		return nil, err
	}
	config, err := certs.ServerConfig(source, s.options)
	return &loadedStores{settings: settings, source: source, config: config}, err
}

// maxStoreFiles limits the files in a listener's dynamic settings.
const maxStoreFiles = 16

// loadDynamic is like load for paths that a client chose. It excludes devices, pipes and most of
// /proc, from which a read might never end.
func (s *listenerStores) loadDynamic(settings certs.Stores) (*loadedStores, error) {
	paths := filewatch.Files(settings.Keys.Location + "," + settings.Trust.Location)
	if len(paths) > maxStoreFiles {
		return nil, fmt.Errorf("got %d store files, maximum is %d", len(paths), maxStoreFiles)
	}

	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() == 0) {
			return nil, fmt.Errorf("%s is empty or not a regular file", path)
		}
	}

	return s.load(settings)
}

// Name implements filewatch.Reloader.
func (s *listenerStores) Name() string { return "the certificate of listener " + s.listener }

// Get implements Identity.
func (s *listenerStores) Get() *certs.Identity { return s.current.Load().source.Get() }

var errStoresSuspended = errors.New("the listener rejects connections until its new trust store is loaded")

// Reload implements filewatch.Reloader.
func (s *listenerStores) Reload() (changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	var dynamic map[string]string
	if get := s.security.options.DynamicSettings; get != nil {
		dynamic = get()
	}

	current := s.current.Load()
	want := s.resolve(dynamic)
	if want != current.settings {
		var next *loadedStores
		if next, err = s.loadDynamic(want); err == nil {
			s.current.Store(next)
			current = next
			changed = true
		}
	}

	s.suspended.Store(want.Trust != current.settings.Trust)
	if s.suspended.Load() {
		return false, fmt.Errorf("%w; %w", err, errStoresSuspended)
	}

	// Only settings that loaded are saved, because the next start may depend on them.
	if err == nil {
		err = s.saved.update(dynamic)
	}

	reloaded, reloadErr := current.source.Reload()
	return changed || reloaded, errors.Join(err, reloadErr)
}

func (s *listenerStores) configForClient(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if s.suspended.Load() {
		return nil, errStoresSuspended
	}
	return s.current.Load().config.GetConfigForClient(hello)
}

// CheckListeners returns an error if a listener rejects all connections or all OAuth tokens.
func (s *Security) CheckListeners() error {
	for _, stores := range s.sources {
		if stores.suspended.Load() {
			return fmt.Errorf("listener %s: %w", stores.listener, errStoresSuspended)
		}
	}
	return s.checkKeys()
}

// CheckCertificateHost returns an error if the listener's current certificate is not valid for its
// advertised host. That does not prevent loading it, because the previous certificate may be
// expiring or compromised, and because clients need not verify host names.
func (s *Security) CheckCertificateHost(listener, host string) error {
	for _, stores := range s.sources {
		if stores.listener == listener && stores.Get().Leaf().VerifyHostname(host) != nil {
			return fmt.Errorf("%s lacks the advertised host %s in its subject alternative names", stores.Name(), host)
		}
	}
	return nil
}

// ReloadStores applies changed store files and dynamic settings without waiting for Watch.
func (s *Security) ReloadStores() {
	for _, stores := range s.sources {
		filewatch.ReloadAndLog(s.options.Logger, stores, nil)
	}
}

// CheckStores returns an error unless a Kafka listener can use the stores that result from the
// given dynamic settings. The error is safe to send to a client: the cause of a failed load is only
// logged.
func (s *Security) CheckStores(listener string, dynamic map[string]string) error {
	at := slices.IndexFunc(s.sources, func(l *listenerStores) bool {
		return strings.EqualFold(l.listener, listener) && s.listeners[l.listener] != nil
	})
	if at < 0 {
		return ErrNoTLSListener
	}

	stores := s.sources[at]
	next, err := stores.loadDynamic(stores.resolve(dynamic))
	if err == nil {
		err = next.source.Get().CheckCanReplace(stores.Get(), s.options.Now())
	}
	if err != nil {
		s.options.Logger.Warn("rejected keystore or truststore update", "listener", stores.listener, "error", err)
		return errors.New("the keystore or truststore is unusable; the broker's log contains the cause")
	}

	return checkNames(s.settingsOf(listener), stores.Get().Leaf(), next.source.Get().Leaf())
}

// ErrNoTLSListener is returned by CheckStores for a listener that has no stores.
var ErrNoTLSListener = errors.New("the broker has no such Kafka listener with TLS")

// checkNames rejects a certificate that clients might not accept in place of the current one
// (KIP-978).
func checkNames(in listenerSettings, current, next *x509.Certificate) error {
	if !in.value("ssl.allow.dn.changes").Bool() && !strings.EqualFold(current.Subject.String(), next.Subject.String()) {
		return errors.New("the certificate has a different distinguished name, which requires ssl.allow.dn.changes")
	}

	names := alternativeNames(next)
	isMissing := func(name string) bool { return !slices.Contains(names, name) }
	if !in.value("ssl.allow.san.changes").Bool() && slices.ContainsFunc(alternativeNames(current), isMissing) {
		return errors.New("the certificate omits a subject alternative name, which requires ssl.allow.san.changes")
	}
	return nil
}

func alternativeNames(c *x509.Certificate) []string {
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		names = append(names, "IP:"+ip.String())
	}
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return names
}
